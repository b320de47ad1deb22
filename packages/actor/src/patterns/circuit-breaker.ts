import type { ActorSystem } from '../actor-system.ts'
import { ActorError, onRejection } from '../errors.ts'
import { type EventKind, eventKind } from '../event-stream.ts'
import { type BreakerLimits, BreakerMachine } from '../fault-tolerance/breaker-machine.ts'
import { timerTask, type TimerTask } from '../platform.ts'

/** When a circuit breaker opens, and for how long. */
export interface CircuitBreakerSettings {
  /** Failures in a row that open it, >= 1. */
  readonly maxFailures: number
  /** How long a call may take, in milliseconds, > 0; a longer one is a failure. */
  readonly callTimeoutMs: number
  /** How long it stays open before a call is tried, in milliseconds, > 0. */
  readonly resetTimeoutMs: number
  /** Multiplies that time whenever the tried call fails as well, >= 1. Default 1: always the same. */
  readonly backoffFactor?: number
  /** The longest time that backing off leads to, in milliseconds. Default: an hour. */
  readonly maxResetTimeoutMs?: number
  /** Adds up to this share of the time at random, so that many callers do not return at once. Default 0. */
  readonly randomFactor?: number
  /** Whether an error counts as a failure of the service. Default: every error. Others count as success. */
  readonly isFailure?: (error: unknown) => boolean
  /** Whether another call has reported this same failure, so that it does not count again. @internal */
  readonly isRepeat?: (error: unknown) => boolean
}

/** What a circuit breaker does with calls: all pass; none; a single one to see how it goes. */
export type CircuitState = 'Closed' | 'Open' | 'HalfOpen'

/** What a call through a circuit breaker is given. */
export interface CircuitCall {
  /** Aborted when the time of the call is up: hand it to what the call waits for. Costs nothing until it is read. */
  readonly signal: AbortSignal
}

/** What a circuit breaker has counted. */
export interface CircuitBreakerMetrics {
  /** Calls that ended well, or with an error that is no failure of the service. */
  readonly succeeded: number
  /** Calls that failed, without those that took too long. */
  readonly failed: number
  /** Calls that took longer than `callTimeoutMs`. */
  readonly timedOut: number
  /** Calls that were not let through. */
  readonly refused: number
  /** How often it has opened. */
  readonly opened: number
}

/** A circuit breaker has changed its state. */
export type CircuitBreakerEvent =
  | {
      readonly type: 'CircuitOpened'
      readonly name: string
      /** How many calls in a row had failed. */
      readonly failures: number
      /** For how long it is open, in milliseconds. */
      readonly resetMs: number
    }
  | { readonly type: 'CircuitHalfOpened'; readonly name: string }
  | { readonly type: 'CircuitClosed'; readonly name: string }

/** Every change of every circuit breaker, on `system.eventStream`. */
export const CircuitBreakerEvents: EventKind<CircuitBreakerEvent> = eventKind('CircuitBreaker')

/**
 * Stands before a service that may fail: when it does so `maxFailures` times in a row, further calls
 * are refused at once (CIRCUIT_OPEN) instead of waiting for it and keeping it from recovering. After
 * `resetTimeoutMs` a single call is tried; if it succeeds everything passes again.
 *
 * Make one per service and share it. It may be used inside and outside of actors; in an actor bring
 * the outcome back with `context.pipeToSelf(breaker.call(…), …)`.
 */
export class CircuitBreaker {
  /** In events, logs and metrics. */
  readonly name: string
  readonly #system: ActorSystem
  readonly #machine: BreakerMachine
  readonly #callTimeoutMs: number
  readonly #isFailure: (error: unknown) => boolean
  readonly #isRepeat: (error: unknown) => boolean
  readonly #counts = { succeeded: 0, failed: 0, timedOut: 0, refused: 0, opened: 0 }

  /** INVALID_SETTING when a setting is out of range. */
  constructor(system: ActorSystem, name: string, settings: CircuitBreakerSettings) {
    this.name = name
    this.#system = system
    this.#machine = new BreakerMachine(limitsOf(name, settings))
    this.#callTimeoutMs = settings.callTimeoutMs
    this.#isFailure = settings.isFailure ?? (() => true)
    this.#isRepeat = settings.isRepeat ?? (() => false)
  }

  /** What it does with the next call. */
  get state(): CircuitState {
    return this.#machine.stateAt(this.#now())
  }

  /** How long calls are refused from now on, in milliseconds; 0 unless it is open. */
  get remainingMs(): number {
    return this.#machine.remainingMs(this.#now())
  }

  /** Counted since it was made. */
  get metrics(): CircuitBreakerMetrics {
    return { ...this.#counts }
  }

  /**
   * Runs `work` and resolves with what it brings, unless the breaker is open. Rejects with
   * CIRCUIT_OPEN when the call is refused, with CIRCUIT_CALL_TIMED_OUT when it takes too long, and
   * otherwise with what `work` threw. What `work` brings after its time is ignored; its `signal` is
   * aborted then.
   */
  call<T>(work: (call: CircuitCall) => Promise<T> | T): Promise<T> {
    this.#advance()
    const permit = this.#machine.begin(this.#now())
    if (permit === undefined) {
      this.#counts.refused++
      return Promise.reject(this.#circuitOpen())
    }
    return this.#run(permit, work)
  }

  /** Counts a success that `call` did not see, like a reply that came as a message. */
  succeed(): void {
    this.#advance()
    this.#counts.succeeded++
    this.#settle(this.#machine.current, true)
  }

  /** Counts a failure that `call` did not see. */
  fail(): void {
    this.#advance()
    this.#counts.failed++
    this.#settle(this.#machine.current, false)
  }

  #advance(): void {
    if (!this.#machine.advance(this.#now())) return
    this.#report({ type: 'CircuitHalfOpened', name: this.name })
  }

  #run<T>(permit: number, work: (call: CircuitCall) => Promise<T> | T): Promise<T> {
    const { timers } = this.#system.platform
    return new Promise((resolve, reject) => {
      // Making a signal costs more than everything else here together.
      let controller: AbortController | undefined
      const call = new LazyCall(() => {
        controller ??= new AbortController()
        if (lateError !== undefined) controller.abort(lateError)
        return controller.signal
      })
      let lateError: ActorError | undefined
      let isOpen = true
      const end = (): boolean => {
        if (!isOpen) return false
        isOpen = false
        timers.cancel(timeout)
        return true
      }
      const timeout: TimerTask = timerTask(() => {
        if (!end()) return
        this.#counts.timedOut++
        this.#settle(permit, false)
        lateError = this.#callTimedOut()
        controller?.abort(lateError)
        reject(lateError)
      })
      timers.start(timeout, this.#callTimeoutMs)
      const onValue = (value: T): void => {
        if (!end()) return
        this.#counts.succeeded++
        this.#settle(permit, true)
        resolve(value)
      }
      const onError = (error: unknown): void => {
        if (!end()) return
        const isFailure = this.#judge(error)
        if (isFailure) this.#counts.failed++
        else this.#counts.succeeded++
        if (!this.#isRepeat(error) || this.state !== 'Closed') this.#settle(permit, !isFailure)
        reject(error)
      }
      try {
        Promise.resolve(work(call)).then(onValue, onError)
      } catch (error) {
        onError(error)
      }
    })
  }

  /** A judge that throws has not cleared the error of being a failure. */
  #judge(error: unknown): boolean {
    try {
      return onRejection(this.#isFailure(error), () => {})
    } catch {
      return true
    }
  }

  #settle(permit: number, isSuccess: boolean): void {
    const machine = this.#machine
    const before = machine.current
    if (isSuccess) machine.succeeded(permit)
    else machine.failed(permit, this.#now(), this.#system.platform.random.next())
    if (machine.current === before) return
    const { name } = this
    if (isSuccess) {
      this.#report({ type: 'CircuitClosed', name })
      return
    }
    this.#counts.opened++
    const { failures } = machine
    this.#report({ type: 'CircuitOpened', name, failures, resetMs: this.remainingMs })
  }

  #report(event: CircuitBreakerEvent): void {
    const { log, eventStream } = this.#system
    const { type, name: circuit } = event
    if (type === 'CircuitOpened') {
      // That a trial has failed as well is no news.
      const level = this.#machine.openings === 1 ? 'warn' : 'debug'
      log[level]({ circuit, failures: event.failures, resetMs: event.resetMs }, 'circuit opened')
    } else if (type === 'CircuitClosed') log.info({ circuit }, 'circuit closed')
    else log.debug({ circuit }, 'circuit half open')
    eventStream.publish(CircuitBreakerEvents, event)
  }

  #now(): number {
    return this.#system.platform.clock.monotonicMs()
  }

  #circuitOpen(): ActorError {
    const { remainingMs } = this
    const until =
      remainingMs > 0
        ? `calls pass again in ${Math.ceil(remainingMs)} ms`
        : 'a trial call is in progress'
    return new ActorError(
      'CIRCUIT_OPEN',
      `the circuit ${this.name} is open after ${this.#machine.failures} failures in a row; ${until}`,
    )
  }

  #callTimedOut(): ActorError {
    return new ActorError(
      'CIRCUIT_CALL_TIMED_OUT',
      `a call through the circuit ${this.name} took longer than ${this.#callTimeoutMs} ms`,
    )
  }
}

/** `signal` is an own property, so that it can be spread. One getter for all: one per call doubles its cost. */
class LazyCall implements CircuitCall {
  static readonly #property: PropertyDescriptor = {
    enumerable: true,
    get(this: LazyCall) {
      return this.#signal()
    },
  }
  declare readonly signal: AbortSignal
  readonly #signal: () => AbortSignal

  constructor(signal: () => AbortSignal) {
    this.#signal = signal
    Object.defineProperty(this, 'signal', LazyCall.#property)
  }
}

function limitsOf(name: string, settings: CircuitBreakerSettings): BreakerLimits {
  const {
    maxFailures,
    resetTimeoutMs,
    backoffFactor = 1,
    maxResetTimeoutMs = Math.max(resetTimeoutMs, HOUR_MS),
    randomFactor = 0,
  } = settings
  const check = (setting: string, isFine: boolean, expected: string, value: number): void => {
    if (isFine) return
    throw new ActorError(
      'INVALID_SETTING',
      `${setting} of the circuit ${name} must be ${expected}, got ${value}`,
    )
  }
  const isWhole = Number.isSafeInteger(maxFailures) && maxFailures >= 1
  check('maxFailures', isWhole, 'a whole number >= 1', maxFailures)
  const { callTimeoutMs } = settings
  check('callTimeoutMs', isTime(callTimeoutMs), '> 0 ms', callTimeoutMs)
  check('resetTimeoutMs', isTime(resetTimeoutMs), '> 0 ms', resetTimeoutMs)
  check('backoffFactor', backoffFactor >= 1, '>= 1', backoffFactor)
  const isLonger = maxResetTimeoutMs >= resetTimeoutMs
  check('maxResetTimeoutMs', isLonger, '>= resetTimeoutMs', maxResetTimeoutMs)
  check('randomFactor', randomFactor >= 0, '>= 0', randomFactor)
  return { maxFailures, resetTimeoutMs, backoffFactor, maxResetTimeoutMs, randomFactor }
}

function isTime(ms: number): boolean {
  return ms > 0 && Number.isFinite(ms)
}

const HOUR_MS = 3_600_000
