import { expect, it } from 'vitest'
import { ServiceCatchUp } from './catch-up.ts'
import { KnownServices } from './known-services.ts'

const node = (name: string) => ({ address: `${name}:1`, uid: name })
const [a, b, c] = [node('a'), node('b'), node('c')]

it.each([
  ['', false],
  ['b replies, c replies', false],
  ['b replies, services arrive', false],
  ['b replies, c replies, services arrive', true],
  ['b replies, services arrive, c is unreachable', true],
  ['b replies, services arrive, c is removed', true],
])(
  'ServiceCatchUp.isDone is true only once the services of every reachable peer have arrived (events: %s; result: %s)',
  (events, isDone) => {
    const [known, ofB] = [new KnownServices(a), new KnownServices(b)]
    for (const peer of [b, c]) known.onMemberChanged(peer, true)
    ofB.setLocalInstances('jobs', [{ path: '/user/worker', uid: 1 }])
    const catchUp = new ServiceCatchUp([b, c])

    if (events.includes('b replies')) catchUp.onReply(b, ofB.versions())
    if (events.includes('c replies')) catchUp.onReply(c, [])
    if (events.includes('services arrive'))
      for (const each of ofB.deltasMissingFrom([])) known.applyDelta(b, each)
    if (events.includes('c is unreachable')) known.onMemberChanged(c, false)
    if (events.includes('c is removed')) known.onMemberRemoved(c)

    expect(catchUp.isDone(known)).toBe(isDone)
  },
)
