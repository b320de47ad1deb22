import { expect, it } from 'vitest'
import { simulateOverload } from './app-overload.ts'

it('an overloaded app loses no confirmed call, applies none twice and applies no refused call, under bursts and faults', async () => {
  const reached = await simulateOverload({ seeds: 6 })
  // One seed alone need not reach every situation.
  if ((process.env['TROUPE_SEED'] ?? process.env['TROUPE_REPLAY']) !== undefined) return
  const situations = [
    'confirmed',
    'OVERLOADED',
    'evictions',
    'postponed sends',
    'shed: budget',
    'shed: deadline',
    'shed: hangup',
  ]

  expect(situations.filter((name) => !reached[name])).toEqual([])
})
