import { describe, expect, it } from 'vitest'
import { LeaseKeeper } from './lease-keeper.ts'

const yes = (): boolean => true
const TIMEOUT_MS = 5_000
const RELEASE_MS = 40_000
const newKeeper = (): LeaseKeeper => new LeaseKeeper(TIMEOUT_MS, RELEASE_MS)

describe('LeaseKeeper', () => {
  it('requests the lease immediately if there is no delay, and only once', () => {
    const keeper = newKeeper()

    expect(keeper.nextStep(0, 0, yes)).toBe('Acquire')
    expect(keeper.nextStep(1_000, 0, yes)).toBe('Wait')
  })

  it('waits for the given delay before it requests the lease', () => {
    const keeper = newKeeper()

    expect(keeper.nextStep(0, 2_000, yes)).toBe('Wait')
    expect(keeper.nextStep(1_999, 2_000, yes)).toBe('Wait')
    expect(keeper.nextStep(2_000, 2_000, yes)).toBe('Acquire')
  })

  it('returns Held if the lease was acquired and Refused if it was denied', () => {
    for (const [isHeld, step] of [
      [true, 'Held'],
      [false, 'Refused'],
    ] as const) {
      const keeper = newKeeper()
      keeper.nextStep(0, 0, yes)
      keeper.onAcquireReply(keeper.latestRequestId, isHeld)

      expect(keeper.nextStep(10, 0, yes)).toBe(step)
    }
  })

  it('treats a lease request that times out as refused, and releases a lease that is granted late', () => {
    const keeper = newKeeper()
    keeper.nextStep(0, 0, yes)

    expect(keeper.nextStep(TIMEOUT_MS - 1, 0, yes)).toBe('Wait')
    expect(keeper.nextStep(TIMEOUT_MS, 0, yes)).toBe('Refused')
    expect(keeper.onAcquireReply(keeper.latestRequestId, true)).toBe(true)
    expect(keeper.nextStep(TIMEOUT_MS, 0, yes)).toBe('Refused')
  })

  it('requests the lease again if it acquired the lease and then lost it', () => {
    const keeper = newKeeper()
    keeper.nextStep(0, 0, yes)
    keeper.onAcquireReply(keeper.latestRequestId, true)

    expect(keeper.nextStep(10, 0, () => false)).toBe('Acquire')
  })

  it('requests a previously refused lease again at the next partition', () => {
    const keeper = newKeeper()
    keeper.nextStep(0, 0, yes)
    keeper.onAcquireReply(keeper.latestRequestId, false)
    keeper.onLeaseNotNeeded(1_000, false)

    expect(keeper.nextStep(2_000, 0, yes)).toBe('Acquire')
  })

  it('releases a lease that is granted late to an abandoned request, and keeps waiting for the current request', () => {
    const keeper = newKeeper()
    keeper.nextStep(0, 0, yes)
    const first = keeper.latestRequestId
    keeper.onLeaseNotNeeded(TIMEOUT_MS, false)
    keeper.nextStep(TIMEOUT_MS, 0, yes)

    expect(keeper.onAcquireReply(first, true)).toBe(true)
    expect(keeper.nextStep(TIMEOUT_MS + 1, 0, yes)).toBe('Wait')
  })

  it('releases the lease once, after all members have been reachable for the release delay', () => {
    const keeper = newKeeper()
    keeper.nextStep(0, 0, yes)
    keeper.onAcquireReply(keeper.latestRequestId, true)

    expect(keeper.onLeaseNotNeeded(1_000, false)).toBe(false)
    expect(keeper.onLeaseNotNeeded(2_000, true)).toBe(false)
    expect(keeper.onLeaseNotNeeded(30_000, false)).toBe(false)
    expect(keeper.onLeaseNotNeeded(31_000, true)).toBe(false)
    expect(keeper.onLeaseNotNeeded(30_999 + RELEASE_MS, true)).toBe(false)
    expect(keeper.onLeaseNotNeeded(31_000 + RELEASE_MS, true)).toBe(true)
    expect(keeper.onLeaseNotNeeded(99_000 + RELEASE_MS, true)).toBe(false)
  })
})
