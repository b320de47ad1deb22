import { expect, it } from 'vitest'
import { TakeoverGate } from './takeover.ts'

it.each([
  { runningSince: 0, leadingSince: 80_000, isDue: true },
  { runningSince: 0, leadingSince: 80_001, isDue: false },
  { runningSince: 40_000, leadingSince: 40_000, isDue: true },
  { runningSince: 40_001, leadingSince: 40_001, isDue: false },
  { runningSince: 0, leadingSince: Infinity, isDue: false },
])(
  'TakeoverGate.isDue is true only after the cluster has run for pruneAfterMs and this node has been leader for 20 s: %j',
  ({ runningSince, leadingSince, isDue }) => {
    const takeover = new TakeoverGate()
    for (const at of [runningSince, 100_000]) takeover.recordClusterStart(at)
    for (const at of [leadingSince, 100_000]) takeover.recordLeadership(at)

    expect(takeover.isDue(100_000, 60_000)).toBe(isDue)
  },
)

it("Takeover.replied returns true only once, when the last member replies to the leader's current roll call", () => {
  const takeover = new TakeoverGate()
  takeover.startRollCall(2, ['b', 'c'])
  const replies = [
    ['b', 2],
    ['c', 1],
    ['b', 2],
    ['c', 2],
    ['c', 2],
  ] as const

  expect(
    replies.map(([member, round]) => takeover.rollCallReplyReceived(member, round)).map(Number),
  ).toEqual([0, 0, 0, 1, 0])
})

it("Takeover.stop ignores later replies to the leader's roll call, and makes isDue false again", () => {
  const takeover = new TakeoverGate()
  takeover.recordClusterStart(0)
  takeover.recordLeadership(0)
  takeover.startRollCall(1, ['b'])
  takeover.stop()

  expect([takeover.rollCallReplyReceived('b', 1), takeover.isDue(100_000, 1)]).toEqual([
    false,
    false,
  ])
})
