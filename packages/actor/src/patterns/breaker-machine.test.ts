import { describe, expect, it } from 'vitest'
import { BreakerMachine } from './breaker-machine.ts'

const limits = {
  maxFailures: 3,
  resetTimeoutMs: 1_000,
  backoffFactor: 1,
  maxResetTimeoutMs: 60_000,
  randomFactor: 0,
}

/** A breaker that has opened at `now`. */
function opened(now = 0, changes: Partial<typeof limits> = {}): BreakerMachine {
  const machine = new BreakerMachine({ ...limits, ...changes })
  for (let i = 0; i < limits.maxFailures; i++) machine.onFailure(machine.currentPermit, now, 0)
  return machine
}

function permitOf(machine: BreakerMachine, now: number): number {
  const permit = machine.acquirePermit(now)
  if (permit === undefined) throw new Error('refused')
  return permit
}

describe('BreakerMachine', () => {
  it('permits calls until maxFailures consecutive failures, and then opens', () => {
    const machine = new BreakerMachine(limits)
    machine.onFailure(permitOf(machine, 0), 0, 0)
    machine.onFailure(permitOf(machine, 0), 0, 0)
    expect(machine.stateAt(0)).toBe('Closed')
    machine.onFailure(permitOf(machine, 0), 0, 0)

    expect(machine.stateAt(0)).toBe('Open')
    expect(machine.acquirePermit(0)).toBeUndefined()
    expect(machine.failures).toBe(3)
  })

  it('resets the failure count after a success', () => {
    const machine = new BreakerMachine(limits)
    for (let i = 0; i < 10; i++) {
      machine.onFailure(machine.currentPermit, 0, 0)
      machine.onFailure(machine.currentPermit, 0, 0)
      machine.onSuccess(machine.currentPermit)
    }

    expect(machine.stateAt(0)).toBe('Closed')
  })

  it('reports the remaining open time, and becomes half-open exactly when the reset timeout ends', () => {
    const machine = opened(500)

    expect(machine.remainingMs(600)).toBe(900)
    expect(machine.stateAt(1_499)).toBe('Open')
    expect(machine.acquirePermit(1_499)).toBeUndefined()
    expect(machine.stateAt(1_500)).toBe('HalfOpen')
    expect(machine.remainingMs(1_500)).toBe(0)
  })

  it('permits a single trial call while half-open, and closes when the trial succeeds', () => {
    const machine = opened()
    const trial = permitOf(machine, 1_000)
    expect(machine.acquirePermit(1_000)).toBeUndefined()
    expect(machine.acquirePermit(9_000)).toBeUndefined()

    machine.onSuccess(trial)

    expect(machine.stateAt(1_000)).toBe('Closed')
    expect(machine.acquirePermit(1_000)).toBeDefined()
    expect(machine.failures).toBe(0)
  })

  it('opens again when the trial call fails', () => {
    const machine = opened()

    machine.onFailure(permitOf(machine, 1_000), 1_200, 0)

    expect(machine.stateAt(2_199)).toBe('Open')
    expect(machine.stateAt(2_200)).toBe('HalfOpen')
  })

  it('lengthens the reset timeout after each failed trial call, up to maxResetTimeoutMs, and restores it on closing', () => {
    const machine = opened(0, { backoffFactor: 2, maxResetTimeoutMs: 5_000 })
    const pauses = [machine.remainingMs(0)]
    let now = 0
    for (let i = 0; i < 4; i++) {
      now += machine.remainingMs(now)
      machine.onFailure(permitOf(machine, now), now, 0)
      pauses.push(machine.remainingMs(now))
    }
    expect(pauses).toEqual([1_000, 2_000, 4_000, 5_000, 5_000])

    now += 5_000
    machine.onSuccess(permitOf(machine, now))
    for (let i = 0; i < 3; i++) machine.onFailure(permitOf(machine, now), now, 0)
    expect(machine.remainingMs(now)).toBe(1_000)
  })

  it('adds jitter to the reset timeout according to randomFactor', () => {
    const machine = new BreakerMachine({ ...limits, maxFailures: 1, randomFactor: 0.5 })

    machine.onFailure(machine.currentPermit, 0, 0.5)

    expect(machine.remainingMs(0)).toBe(1_250)
  })

  it('ignores the outcome of a call that began before the last state change', () => {
    const machine = new BreakerMachine(limits)
    const early = [permitOf(machine, 0), permitOf(machine, 0)]
    for (let i = 0; i < 3; i++) machine.onFailure(machine.currentPermit, 0, 0)

    // Neither does an old success close what is open or half open, nor an old failure open it again.
    for (const permit of early) machine.onSuccess(permit)
    expect(machine.stateAt(0)).toBe('Open')
    const trial = permitOf(machine, 1_000)
    for (const permit of early) machine.onSuccess(permit)
    expect(machine.acquirePermit(1_000)).toBeUndefined()
    for (const permit of early) machine.onFailure(permit, 1_000, 0)
    expect(machine.stateAt(1_000)).toBe('HalfOpen')
    machine.onSuccess(trial)
    for (let i = 0; i < 3; i++) machine.onFailure(trial, 1_000, 0)
    expect(machine.stateAt(1_000)).toBe('Closed')
  })

  it('permits at most one call in each half-open period, over a random sequence of calls and outcomes', () => {
    let seed = 7
    const next = (bound: number): number => (seed = (seed * 48_271) % 2_147_483_647) % bound
    const machine = new BreakerMachine({ ...limits, backoffFactor: 1.5 })
    const permits: number[] = []
    let passed = 0
    for (let now = 0; now < 200_000; now += next(400)) {
      const before = machine.stateAt(now)
      if (next(2) === 0) {
        const permit = machine.acquirePermit(now)
        if (permit === undefined) expect(before).not.toBe('Closed')
        else permits.push(permit)
        if (before !== 'Closed' && permit !== undefined) passed++
      } else if (permits.length > 0) {
        const [permit = 0] = permits.splice(next(permits.length), 1)
        if (next(4) === 0) machine.onSuccess(permit)
        else machine.onFailure(permit, now, 0)
      }
      const after = machine.stateAt(now)
      if (after !== 'HalfOpen' || before === 'Open') passed = 0
      expect(passed).toBeLessThanOrEqual(1)
    }
  })
})
