import { describe, expect, it } from 'vitest'
import { LeaseKeeper } from './lease-keeper.ts'

const yes = (): boolean => true
const TIMEOUT_MS = 5_000
const RELEASE_MS = 40_000
const newKeeper = (): LeaseKeeper => new LeaseKeeper(TIMEOUT_MS, RELEASE_MS)

describe('LeaseKeeper', () => {
  it('requests the lease immediately if there is no delay, and only once', () => {
    const keeper = newKeeper()

    expect(keeper.wanted(0, 0, yes)).toBe('Acquire')
    expect(keeper.wanted(1_000, 0, yes)).toBe('Wait')
  })

  it('waits for the given delay before it requests the lease', () => {
    const keeper = newKeeper()

    expect(keeper.wanted(0, 2_000, yes)).toBe('Wait')
    expect(keeper.wanted(1_999, 2_000, yes)).toBe('Wait')
    expect(keeper.wanted(2_000, 2_000, yes)).toBe('Acquire')
  })

  it('returns Held if the lease was acquired and Refused if it was denied', () => {
    for (const [isHeld, step] of [
      [true, 'Held'],
      [false, 'Refused'],
    ] as const) {
      const keeper = newKeeper()
      keeper.wanted(0, 0, yes)
      keeper.answered(keeper.question, isHeld)

      expect(keeper.wanted(10, 0, yes)).toBe(step)
    }
  })

  it('treats a lease request that times out as refused, and releases a lease that is granted late', () => {
    const keeper = newKeeper()
    keeper.wanted(0, 0, yes)

    expect(keeper.wanted(TIMEOUT_MS - 1, 0, yes)).toBe('Wait')
    expect(keeper.wanted(TIMEOUT_MS, 0, yes)).toBe('Refused')
    expect(keeper.answered(keeper.question, true)).toBe(true)
    expect(keeper.wanted(TIMEOUT_MS, 0, yes)).toBe('Refused')
  })

  it('requests the lease again if it acquired the lease and then lost it', () => {
    const keeper = newKeeper()
    keeper.wanted(0, 0, yes)
    keeper.answered(keeper.question, true)

    expect(keeper.wanted(10, 0, () => false)).toBe('Acquire')
  })

  it('requests a previously refused lease again at the next partition', () => {
    const keeper = newKeeper()
    keeper.wanted(0, 0, yes)
    keeper.answered(keeper.question, false)
    keeper.unused(1_000, false)

    expect(keeper.wanted(2_000, 0, yes)).toBe('Acquire')
  })

  it('releases a lease that is granted late to an abandoned request, and keeps waiting for the current request', () => {
    const keeper = newKeeper()
    keeper.wanted(0, 0, yes)
    const first = keeper.question
    keeper.unused(TIMEOUT_MS, false)
    keeper.wanted(TIMEOUT_MS, 0, yes)

    expect(keeper.answered(first, true)).toBe(true)
    expect(keeper.wanted(TIMEOUT_MS + 1, 0, yes)).toBe('Wait')
  })

  it('releases the lease once, after all members have been reachable for the release delay', () => {
    const keeper = newKeeper()
    keeper.wanted(0, 0, yes)
    keeper.answered(keeper.question, true)

    expect(keeper.unused(1_000, false)).toBe(false)
    expect(keeper.unused(2_000, true)).toBe(false)
    expect(keeper.unused(30_000, false)).toBe(false)
    expect(keeper.unused(31_000, true)).toBe(false)
    expect(keeper.unused(30_999 + RELEASE_MS, true)).toBe(false)
    expect(keeper.unused(31_000 + RELEASE_MS, true)).toBe(true)
    expect(keeper.unused(99_000 + RELEASE_MS, true)).toBe(false)
  })
})
