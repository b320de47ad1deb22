import { expect, it } from 'vitest'
import { HOUR, START } from '../machines.test-support.ts'
import { afterFailure, Attempts, backoffMs } from './attempts.ts'

/** The next owner, after the node has ended during a stored attempt. */
function crashIn(attempts: Attempts, callId: string, isReload = false): Attempts {
  attempts.begin(callId)
  return new Attempts(attempts.write(START), isReload, START)
}

const fresh = (): Attempts => new Attempts({}, false, START)
const pauseOf = (attempts: Attempts): number =>
  (attempts.postponed('w', START)?.notBefore ?? START) - START

it('the retry backoff doubles from 1 second to at most 5 minutes, and jitter shortens each delay by up to a quarter', () => {
  expect([1, 2, 9, 10, 5_000].map((failures) => backoffMs(failures, 0))).toEqual([
    1_000, 2_000, 256_000, 300_000, 300_000,
  ])
  expect(afterFailure({ dueAt: 0, failures: 1 }, 'e'.repeat(999), START, 1)).toEqual({
    dueAt: START + 1_500,
    failures: 2,
    lastError: 'e'.repeat(300),
  })
})

it('Attempts postpones a reminder or send for longer after each further node crash during its execution, up to six hours', () => {
  let attempts = fresh()
  const pauses = Array.from(
    { length: 8 },
    () => pauseOf((attempts = crashIn(attempts, 'w'))) / 1_000,
  )

  expect(pauses).toEqual([0, 10, 50, 250, 1_250, 6_250, 21_600, 21_600])
  expect(attempts.postponed('w', START + 6 * HOUR)).toBeUndefined()
  attempts.begin('w')
  attempts.end('w', true)
  expect([attempts.write(START), attempts.lastExpiry(START)]).toEqual([{}, -Infinity])
})

it('Attempts.mustRunAlone becomes true for a reminder or send that was running during two node crashes', () => {
  const once = crashIn(fresh(), 'w')
  expect([once.mustRunAlone('w'), crashIn(once, 'w').mustRunAlone('w')]).toEqual([false, true])
})

it("Attempts does not count an unfinished attempt as a crash when the entity's actor only reloads its stored record", () => {
  expect(crashIn(fresh(), 'w', true).mustStore('w', false, false)).toBe(false)
})

it('Attempts.mustStore requires a write before each overdue attempt after a crash, but otherwise only before the first', () => {
  const stores = (attempts: Attempts, callId: string): boolean[] => [
    attempts.mustStore(callId, false, true),
    attempts.mustStore(callId, true, true),
    attempts.mustStore(callId, true, false),
  ]

  expect(stores(fresh(), 'w')).toEqual([false, true, false])
  expect(stores(crashIn(fresh(), 'w'), 'other')).toEqual([false, true, true])
  expect(stores(crashIn(fresh(), 'w'), 'w')).toEqual([true, true, true])
})

it('Attempts counts a crash only once if the crash guard reports it repeatedly, even across a failover', () => {
  const attempts = fresh()
  attempts.blamed('w', 7, START)
  attempts.blamed('w', 7, START + HOUR)
  const next = crashIn(attempts, 'w')
  next.blamed('w', 7, START + HOUR)

  expect([pauseOf(attempts), pauseOf(next)]).toEqual([250_000, 1_250_000])
})

it('Attempts remembers the last 64 reminders or sends that were running during a crash', () => {
  let attempts = fresh()
  for (let i = 0; i < 70; i++) attempts = crashIn(attempts, `w${i}`)
  const end = attempts.lastExpiry(START)

  expect([
    attempts.mustStore('w5', false, false),
    attempts.mustStore('w6', false, false),
    end,
  ]).toEqual([false, true, START + 24 * HOUR])
  expect(attempts.write(end).suspects).toHaveLength(64)
  expect(attempts.write(end + 1)).toEqual({})
})
