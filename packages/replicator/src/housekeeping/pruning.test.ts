import { expect, it, vi } from 'vitest'
import { Pruning, replicasByType } from './pruning.ts'

const COUNTER = '["GCounter","old"]'
const SET = '["ORSet","old"]'

function activeIn(...types: string[]) {
  return new Map(
    ['GCounter', 'ORSet'].map((type) => [type, new Set(types.includes(type) ? ['old'] : [])]),
  )
}

function departed(waitedMs: number): Pruning {
  const pruning = new Pruning(300, () => {})
  pruning.replicaDeparted('old', waitedMs)
  return pruning
}

it('Pruning waits pruneAfterMs before it prunes a departed replica, including the time that other members have already waited', () => {
  const pruning = departed(200)
  pruning.replicaDeparted('old')
  pruning.addElapsedTime(99)
  pruning.applyScanResult(activeIn(), 0)
  expect([pruning.hasWork, pruning.remnants, pruning.isInactiveSince(SET, 0)]).toEqual([
    false,
    [],
    false,
  ])
  pruning.addElapsedTime(1)
  pruning.applyScanResult(activeIn(), 0)

  expect(replicasByType(pruning.remnants)).toEqual(activeIn('GCounter', 'ORSet'))
})

it('Pruning tracks per CRDT type since when a departed replica is inactive, and resets that time if the replica is active again', () => {
  const pruning = departed(300)
  pruning.applyScanResult(activeIn('ORSet'), 10)
  pruning.applyScanResult(activeIn('ORSet'), 20)
  expect([COUNTER, SET].map((each) => pruning.isInactiveSince(each, 10))).toEqual([true, false])
  pruning.applyScanResult(activeIn('GCounter'), 30)
  pruning.applyScanResult(activeIn(), 40)

  expect([COUNTER, SET].map((each) => pruning.isInactiveSince(each, 30))).toEqual([false, true])
})

it('Pruning has nothing left to prune when the only replica recorded as departed joins as a member', () => {
  const pruning = departed(300)
  pruning.memberJoined('old')

  expect(pruning.hasWork).toBe(false)
})

it('Pruning forgets the oldest departed replica, and reports doing so, when it tracks more than 10,000 departed replicas', () => {
  const dropped = vi.fn<() => void>()
  const pruning = new Pruning(300, dropped)
  for (let i = 0; i <= 10_000; i++) pruning.replicaDeparted(`node-${i}`)

  expect(dropped).toHaveBeenCalledOnce()
  expect([...pruning.facts(0)][0]).toMatchObject({ name: 'node-1' })
})

it('Pruning keeps the ids in resettable counters from shortly before the takeover of a crashed replica, until its copy has returned or is too old', () => {
  const NESTED = '["ORMap<PNCounterMap>","old"]'
  const pruning = new Pruning(300, () => {})
  const kept = (since: number) =>
    [NESTED, COUNTER].map((remnant) => pruning.mayBeCountedTwice(remnant, since))
  for (const remnant of [NESTED, COUNTER]) pruning.trackRemnant(remnant, 0)
  pruning.replicaDeparted('leader')
  pruning.deferUntilCopyRestored('leader', 50)
  expect(kept(49)).toEqual([false, false])

  pruning.addElapsedTime(150)
  expect(kept(49)).toEqual([true, false])
  expect(kept(50)).toEqual([false, false])

  pruning.copyRestored('leader', 200)
  expect(kept(49)).toEqual([false, false])
})
