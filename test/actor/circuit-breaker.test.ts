import {
  Behaviors,
  CircuitBreaker,
  type CircuitBreakerEvent,
  CircuitBreakerEvents,
  type CircuitBreakerSettings,
  type CircuitCall,
} from '@troupe/actor'
import { ActorTestKit, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

const ok = (): Promise<string> => Promise.resolve('ok')
const broken = (): Promise<string> => Promise.reject(new Error('out of order'))
const never = (): Promise<string> => new Promise(() => {})

function fixture(settings: Partial<CircuitBreakerSettings> = {}) {
  const kit = ActorTestKit.create()
  const breaker = new CircuitBreaker(kit.system, 'payments', {
    maxFailures: 2,
    callTimeoutMs: 500,
    resetTimeoutMs: 10_000,
    ...settings,
  })
  const events = kit.createProbe<CircuitBreakerEvent>()
  kit.system.eventStream.subscribe(CircuitBreakerEvents, events.ref)
  /** What became of a call: its value, or the code or text of its error. */
  const outcomeOf = async (work: (call: CircuitCall) => Promise<string> | string) => {
    try {
      return await breaker.call(work)
    } catch (error) {
      return (error as { code?: string }).code ?? (error as Error).message
    }
  }
  const open = async (): Promise<void> => {
    await outcomeOf(broken)
    await outcomeOf(broken)
  }
  return { kit, breaker, events, outcomeOf, open, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('a closed circuit breaker', () => {
  it('runs calls, returns their results or errors, and counts them', async () => {
    await using f = fixture()

    expect(await f.outcomeOf(ok)).toBe('ok')
    expect(await f.outcomeOf(() => 'at once')).toBe('at once')
    expect(await f.outcomeOf(broken)).toBe('out of order')
    expect(f.breaker.state).toBe('Closed')
    expect(f.breaker.metrics).toEqual({
      succeeded: 2,
      failed: 1,
      timedOut: 0,
      refused: 0,
      opened: 0,
    })
  })

  it('opens after maxFailures consecutive failures, and publishes and logs the change', async () => {
    await using f = fixture()

    await f.outcomeOf(broken)
    await f.outcomeOf(ok)
    await f.outcomeOf(broken)
    expect(f.breaker.state).toBe('Closed')
    await f.outcomeOf(broken)

    expect(f.breaker.state).toBe('Open')
    await f.events.expectMessage({
      type: 'CircuitOpened',
      name: 'payments',
      failures: 2,
      resetMs: 10_000,
    })
    expect(f.kit.logs.withPhrase('circuit opened')[0]).toMatchObject({
      level: 'warn',
      fields: { circuit: 'payments', failures: 2, resetMs: 10_000 },
    })
  })

  it('counts a call that throws synchronously as a failure', async () => {
    await using f = fixture({ maxFailures: 1 })

    const outcome = await f.outcomeOf(() => {
      throw new Error('no socket')
    })

    expect(outcome).toBe('no socket')
    expect(f.breaker.state).toBe('Open')
  })

  it('aborts a call that exceeds callTimeoutMs, counts it as a failure, and ignores its late result', async () => {
    await using f = fixture({ maxFailures: 1 })
    let finish: (value: string) => void = () => {}
    let signal: AbortSignal | undefined
    const outcome = f.outcomeOf((call) => {
      signal = call.signal
      return new Promise<string>((resolve) => (finish = resolve))
    })

    await f.kit.clock.advance('499ms')
    expect(signal?.aborted).toBe(false)
    await f.kit.clock.advance('1ms')

    expect(await outcome).toBe('CIRCUIT_CALL_TIMED_OUT')
    expect(signal?.reason).toMatchObject({
      message: 'a call through the circuit payments took longer than 500 ms',
    })
    finish('late')
    await f.kit.settle()
    expect(f.breaker.state).toBe('Open')
    expect(f.breaker.metrics).toMatchObject({ succeeded: 0, failed: 0, timedOut: 1, opened: 1 })
  })

  it('gives a call an already aborted AbortSignal if the call first reads `signal` after its timeout', async () => {
    await using f = fixture()
    let work: CircuitCall | undefined
    const outcome = f.outcomeOf((call) => {
      work = call
      return never()
    })

    await f.kit.clock.advance('500ms')
    await outcome

    expect(work?.signal.aborted).toBe(true)
  })

  it('leaves no timer running after a call', async () => {
    const platform = manualPlatform()
    await using kit = ActorTestKit.create({ platform })
    const breaker = new CircuitBreaker(kit.system, 'payments', {
      maxFailures: 5,
      callTimeoutMs: 500,
      resetTimeoutMs: 1_000,
    })
    const running = (): number => platform.timers.running().length
    const before = running()

    const call = breaker.call(ok)
    expect(running()).toBe(before + 1)
    await call
    await breaker.call(broken).catch(() => {})

    expect(running()).toBe(before)
  })

  it('does not count an error for which isFailure returns false', async () => {
    await using f = fixture({
      maxFailures: 1,
      isFailure: (error) => (error as Error).message !== 'not found',
    })

    expect(await f.outcomeOf(() => Promise.reject(new Error('not found')))).toBe('not found')
    expect(f.breaker.state).toBe('Closed')
    await f.outcomeOf(broken)
    expect(f.breaker.state).toBe('Open')
  })

  it('counts an error as a failure if isFailure itself throws', async () => {
    await using f = fixture({
      maxFailures: 1,
      isFailure: () => {
        throw new Error('no idea')
      },
    })

    expect(await f.outcomeOf(broken)).toBe('out of order')
    expect(f.breaker.state).toBe('Open')
  })

  it('counts outcomes that are reported manually with succeed() and fail()', async () => {
    await using f = fixture()

    f.breaker.fail()
    f.breaker.succeed()
    f.breaker.fail()
    expect(f.breaker.state).toBe('Closed')
    f.breaker.fail()

    expect(f.breaker.state).toBe('Open')
    await f.kit.clock.advance('10s')
    f.breaker.fail()
    expect(f.breaker.state).toBe('Open')
    await f.kit.clock.advance('10s')
    f.breaker.succeed()
    expect(f.breaker.state).toBe('Closed')
  })
})

describe('an open circuit breaker', () => {
  it('rejects calls without running them, and reports the time until calls are allowed again', async () => {
    await using f = fixture()
    await f.open()
    await f.kit.clock.advance('1s')
    let calls = 0

    const refused = f.breaker.call(() => calls++)

    await expect(refused).rejects.toMatchObject({
      code: 'CIRCUIT_OPEN',
      message:
        'the circuit payments is open after 2 failures in a row; calls pass again in 9000 ms',
    })
    expect(calls).toBe(0)
    expect(f.breaker.remainingMs).toBe(9_000)
    expect(f.breaker.metrics.refused).toBe(1)
  })

  it('becomes half-open when the reset timeout ends', async () => {
    await using f = fixture()
    await f.open()

    await f.kit.clock.advance('9999ms')
    expect(f.breaker.state).toBe('Open')
    await f.kit.clock.advance('1ms')

    expect(f.breaker.state).toBe('HalfOpen')
  })

  it('stays open when a call that began before it opened succeeds', async () => {
    await using f = fixture()
    let finish: (value: string) => void = () => {}
    const early = f.outcomeOf(() => new Promise<string>((resolve) => (finish = resolve)))
    await f.open()

    finish('ok')

    expect(await early).toBe('ok')
    expect(f.breaker.state).toBe('Open')
  })
})

describe('a half-open circuit breaker', () => {
  it('logs no further warning when repeated trial calls fail', async () => {
    await using f = fixture()
    await f.open()
    for (let i = 0; i < 5; i++) {
      await f.kit.clock.advance('10s')
      await f.outcomeOf(broken)
    }

    expect(f.breaker.metrics.opened).toBe(6)
    const warnings = f.kit.logs.records.filter(({ level }) => level === 'warn')
    expect(warnings.map(({ phrase }) => phrase)).toEqual(['circuit opened'])
  })

  it('allows a single trial call, and closes when that call succeeds', async () => {
    await using f = fixture()
    await f.open()
    await f.kit.clock.advance('10s')
    let finish: (value: string) => void = () => {}

    const trial = f.outcomeOf(() => new Promise<string>((resolve) => (finish = resolve)))
    await expect(f.breaker.call(ok)).rejects.toThrow('a trial call is in progress')
    finish('ok')

    expect(await trial).toBe('ok')
    expect(f.breaker.state).toBe('Closed')
    expect(await f.outcomeOf(ok)).toBe('ok')
    const types = (await f.events.receiveMessages(3)).map(({ type }) => type)
    expect(types).toEqual(['CircuitOpened', 'CircuitHalfOpened', 'CircuitClosed'])
  })

  it.each([
    ['fails', broken],
    ['takes too long', never],
  ])('opens again when the trial call %s', async (_, work) => {
    await using f = fixture()
    await f.open()
    await f.kit.clock.advance('10s')

    const trial = f.outcomeOf(work)
    await f.kit.clock.advance('500ms')
    await trial

    expect(f.breaker.state).toBe('Open')
    expect(f.breaker.metrics.opened).toBe(2)
  })

  it('backs off the reset timeout with jitter after each failed trial, up to maxResetTimeoutMs', async () => {
    await using f = fixture({ backoffFactor: 2, maxResetTimeoutMs: 30_000, randomFactor: 0.1 })
    await f.open()
    for (let i = 0; i < 3; i++) {
      await f.kit.clock.advance(`${Math.ceil(f.breaker.remainingMs)}ms`)
      await f.outcomeOf(broken)
    }

    const pauses = (await f.events.receiveMessages(7)).flatMap((event) =>
      event.type === 'CircuitOpened' ? [event.resetMs] : [],
    )
    ;[10_000, 20_000, 30_000, 30_000].forEach((least, index) => {
      expect(pauses[index]).toBeGreaterThanOrEqual(least)
      expect(pauses[index]).toBeLessThan(least * 1.1)
    })
    expect(new Set(pauses.map((pause) => pause % 10_000)).size).toBe(4)
  })
})

describe('CircuitBreaker', () => {
  it('can deliver the result of a call to an actor through pipeToSelf', async () => {
    await using f = fixture()
    const probe = f.kit.createProbe<string>()
    f.kit.spawn(
      Behaviors.setup<string>((context) => {
        context.pipeToSelf(
          f.breaker.call(ok),
          (value) => value,
          () => 'failed',
        )
        return Behaviors.receive((message) => {
          probe.ref.tell(message)
          return Behaviors.same
        })
      }),
    )

    await probe.expectMessage('ok')
  })

  it.each<[Partial<CircuitBreakerSettings>, string]>([
    [{ maxFailures: 0 }, 'maxFailures of the circuit payments must be a whole number >= 1, got 0'],
    [{ callTimeoutMs: 0 }, 'callTimeoutMs of the circuit payments must be > 0 ms, got 0'],
    [{ resetTimeoutMs: Infinity }, 'resetTimeoutMs of the circuit payments must be > 0 ms'],
    [{ backoffFactor: 0.5 }, 'backoffFactor of the circuit payments must be >= 1, got 0.5'],
    [{ maxResetTimeoutMs: 5 }, 'maxResetTimeoutMs of the circuit payments must be >= reset'],
    [{ randomFactor: Number.NaN }, 'randomFactor of the circuit payments must be >= 0, got NaN'],
  ])('rejects an invalid setting: %j', async (settings, sentence) => {
    await using kit = ActorTestKit.create()

    const make = (): CircuitBreaker =>
      new CircuitBreaker(kit.system, 'payments', {
        maxFailures: 2,
        callTimeoutMs: 500,
        resetTimeoutMs: 1_000,
        ...settings,
      })

    expect(make).toThrow(
      expect.objectContaining({
        code: 'INVALID_SETTING',
        message: expect.stringContaining(sentence),
      }),
    )
  })
})
