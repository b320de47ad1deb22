import { expect, it } from 'vitest'
import { AdRing } from './ad-ring.ts'

it.each([1, 2])(
  'AdRing runs an afterDecisions() callback only after the current ad decision has ended (beginDecision() calls: %i)',
  (begun) => {
    const ring = new AdRing(4)
    const events: unknown[] = []
    const drain = () => ring.drain((...ad) => events.push(ad))
    for (let i = 0; i < begun; i++) ring.beginDecision()

    ring.afterDecisions(() => events.push('closed'))
    drain()
    ring.push(1, 2, 3, 4)
    ring.endDecision()
    drain()

    expect(events).toEqual([[1, 2, 3, 4], 'closed'])
  },
)
