import { describe, expect, it } from 'vitest'
import { Expiry } from './expiry.ts'
import { UNREPORTED_MS_MAX } from './use-reports.ts'

it('Expiry.sweep drops the last-use times of keys that no longer exist, 20,000 per call, until none is left', () => {
  const expiry = new Expiry({ 'visit-*': 1_000 }, () => undefined)
  for (let i = 0; i < 50_000; i++) expiry.markUsed(`visit-${i}`, 0)
  const leftAfterSweep = (): number => (expiry.sweep(1_000), [...expiry.idleKeys(1_000)].length)

  expect([...expiry.idleKeys(999)]).toEqual([])
  expect([leftAfterSweep(), leftAfterSweep(), leftAfterSweep()]).toEqual([30_000, 10_000, 0])
  expiry.markUsed('visit-again', 0)
  expect(leftAfterSweep()).toBe(0)
})

describe('Expiry after a crash', () => {
  const PERIOD = 600_000
  const LONGEST = 2.5 * PERIOD + UNREPORTED_MS_MAX

  function expiryWith(usedAt: number, crashedAt: number, mayBeStored: boolean = false): Expiry {
    const expiry = new Expiry(
      { '*': PERIOD },
      () => undefined,
      () => mayBeStored,
    )
    expiry.markUsed('visit', usedAt)
    expiry.markCrashed(crashedAt)
    return expiry
  }

  it.each([
    ['a period after its use, if the crash came first', 100, 0, false, 100 + PERIOD],
    ['a period after the crash', 0, PERIOD, false, 2 * PERIOD],
    ['a bounded time after its last known use', 0, LONGEST - 5, false, LONGEST],
    ['a period after the crash, if it may be stored', 0, LONGEST, true, LONGEST + PERIOD],
    ['a period after the crash, if no use is known', -Infinity, LONGEST, false, LONGEST + PERIOD],
  ])('finds a key idle %s', (_, usedAt, crashedAt, mayBeStored, idleAt) => {
    const expiry = expiryWith(usedAt, crashedAt, mayBeStored)

    expect([idleAt - 1, idleAt].map((now) => [...expiry.idleKeys(now)])).toEqual([[], ['visit']])
  })

  it('passes the crash on as a use of every key to a reader that does not know crashes', () => {
    const kindsFor = (knowsCrashes: boolean): string[] =>
      Array.from(expiryWith(0, 5).lastUseFacts(knowsCrashes), ({ kind }) => kind)

    expect(kindsFor(true)).toEqual(['Crashed', 'Used'])
    expect(kindsFor(false)).toEqual(['AllUsed', 'Used'])
  })
})
