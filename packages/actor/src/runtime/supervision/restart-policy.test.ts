import { describe, expect, it } from 'vitest'
import { SupervisorStrategy } from '../../api/supervision.ts'
import { RestartPolicy } from './restart-policy.ts'

const at = (decision: RestartPolicy, now: number, random = 0) => decision.decide(now, random, false)

describe('RestartPolicy', () => {
  it('resumes or stops a failed actor according to the strategy', () => {
    expect(at(new RestartPolicy(SupervisorStrategy.resume), 0)).toEqual({
      type: 'Resume',
      logLevel: 'error',
    })
    expect(at(new RestartPolicy(SupervisorStrategy.stop), 0)).toEqual({
      type: 'Stop',
      logLevel: 'error',
    })
  })

  it('stops an actor that fails during startup if the strategy is `resume`, or `restart` without a limit', () => {
    for (const strategy of [SupervisorStrategy.resume, SupervisorStrategy.restart()]) {
      expect(new RestartPolicy(strategy).decide(0, 0, true)).toEqual({
        type: 'Stop',
        logLevel: 'error',
      })
    }
  })

  it('restarts an actor that fails during startup if restarts are limited or use backoff', () => {
    const limited = new RestartPolicy(SupervisorStrategy.restart({ limit: 1 }))
    const delayed = new RestartPolicy(
      SupervisorStrategy.restartWithBackoff({ minMs: 100, maxMs: 1_000 }),
    )

    expect(limited.decide(0, 0, true).type).toBe('Restart')
    expect(limited.decide(0, 0, true).type).toBe('Stop')
    expect(delayed.decide(0, 0, true)).toEqual({
      type: 'Restart',
      logLevel: 'error',
      delayMs: 100,
      stopChildren: true,
    })
  })
})

describe('RestartPolicy with a restart limit', () => {
  const fresh = () => new RestartPolicy(SupervisorStrategy.restart({ limit: 3, withinMs: 1_000 }))

  it('restarts three times and stops at the fourth failure when the limit is 3', () => {
    const decision = fresh()

    const types = [0, 1, 2, 3].map((now) => at(decision, now).type)

    expect(types).toEqual(['Restart', 'Restart', 'Restart', 'Stop'])
  })

  it('resets the failure count once withinMs has passed since the first failure', () => {
    const decision = fresh()
    for (const now of [0, 500, 999]) at(decision, now)

    expect(at(decision, 1_000).type).toBe('Restart')
    expect(at(decision, 1_001).type).toBe('Restart')
    expect(at(decision, 1_002).type).toBe('Restart')
    expect(at(decision, 1_003).type).toBe('Stop')
  })

  it('never resets the failure count if withinMs is not set', () => {
    const decision = new RestartPolicy(SupervisorStrategy.restart({ limit: 1 }))

    expect(at(decision, 0).type).toBe('Restart')
    expect(at(decision, 1e12).type).toBe('Stop')
  })
})

describe('RestartPolicy with backoff', () => {
  const strategy = SupervisorStrategy.restartWithBackoff({
    minMs: 100,
    maxMs: 1_000,
    randomFactor: 0.5,
    resetAfterMs: 5_000,
  })

  it('doubles the restart delay up to maxMs', () => {
    const decision = new RestartPolicy(strategy)

    const pauses = [0, 1, 2, 3, 4, 5].map((now) => at(decision, now))

    expect(pauses.map((each) => (each.type === 'Restart' ? each.delayMs : -1))).toEqual([
      100, 200, 400, 800, 1_000, 1_000,
    ])
  })

  it('adds jitter to the restart delay according to randomFactor', () => {
    expect(at(new RestartPolicy(strategy), 0, 0.5)).toMatchObject({ delayMs: 125 })
    expect(at(new RestartPolicy(strategy), 0, 0.999)).toMatchObject({
      delayMs: expect.closeTo(149.95),
    })
  })

  it('resets the restart delay to minMs once the restarted actor has run for resetAfterMs without a failure', () => {
    const decision = new RestartPolicy(strategy)
    at(decision, 0)

    expect(at(decision, 5_099)).toMatchObject({ delayMs: 200 })
    expect(at(decision, 5_299 + 5_000)).toMatchObject({ delayMs: 100 })
  })

  it('stops the actor once consecutive restarts have reached the limit', () => {
    const decision = new RestartPolicy(
      SupervisorStrategy.restartWithBackoff({ minMs: 1, maxMs: 1, limit: 2 }),
    )

    expect([0, 0, 0].map((now) => at(decision, now).type)).toEqual(['Restart', 'Restart', 'Stop'])
  })
})

describe('SupervisorStrategy', () => {
  it.each([
    [() => SupervisorStrategy.restart({ withinMs: 5 }), 'withinMs needs a limit'],
    [() => SupervisorStrategy.restart({ limit: -1 }), 'limit must be at least 0'],
    [() => SupervisorStrategy.restartWithBackoff({ minMs: 0, maxMs: 1 }), 'minMs must be at least'],
    [
      () => SupervisorStrategy.restartWithBackoff({ minMs: 10, maxMs: 5 }),
      'maxMs must be at least 10',
    ],
    // Calls that no compiler has seen.
    [
      () => SupervisorStrategy.restartWithBackoff({ min: 3 } as never),
      'there is no setting min; did you mean minMs?',
    ],
    [
      () => SupervisorStrategy.restartWithBackoff({ minMs: 3 } as never),
      'maxMs must be at least 3',
    ],
    [() => SupervisorStrategy.restart({ limt: 3 } as never), 'did you mean limit?'],
  ])('rejects invalid options (case %#)', (create, text) => {
    expect(create).toThrow(text)
  })
})
