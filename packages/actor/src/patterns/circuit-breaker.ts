import type { ActorSystem } from '../api/actor-system.ts'
import { ActorError, catchIfPromise } from '../base/errors.ts'
import { type EventKind, eventKind } from '../api/event-stream.ts'
import { type BreakerLimits, BreakerMachine } from './breaker-machine.ts'
import { timerTask, type TimerTask } from '../platform/platform.ts'

/** When a circuit breaker opens, and for how long. */
export interface CircuitBreakerSettings {
  /** The number of consecutive failures that opens the breaker, >= 1. */
  readonly maxFailures: number
  /** How long a call may take, in milliseconds, > 0; a longer one is a failure. */
  readonly callTimeoutMs: number
  /** How long the breaker stays open before a trial call, in milliseconds, > 0. */
  readonly resetTimeoutMs: number
  /** Multiplies the reset timeout after each failed trial, >= 1. Default 1: no backoff. */
  readonly backoffFactor?: number
  /** The maximum reset timeout after backoff, in milliseconds. Default: an hour, or `resetTimeoutMs` if longer. */
  readonly maxResetTimeoutMs?: number
  /** The maximum jitter, as a fraction of the reset timeout, which spreads out callers' retries. Default 0. */
  readonly randomFactor?: number
  /** Whether an error counts as a failure of the service. Default: every error. Others count as success. */
  readonly isFailure?: (error: unknown) => boolean
  /** Whether another call has reported this same failure, so that it does not count again. @internal */
  readonly isRepeat?: (error: unknown) => boolean
}

/** A circuit breaker admits all calls (`Closed`), none (`Open`), or one trial call (`HalfOpen`). */
export type CircuitState = 'Closed' | 'Open' | 'HalfOpen'

/** The argument of the function passed to `CircuitBreaker.call`. */
export interface CircuitCall {
  /** Aborts when the call times out. Pass it to the awaited operation. It is created on first access. */
  readonly signal: AbortSignal
}

/** A circuit breaker's counters. */
export interface CircuitBreakerMetrics {
  /** Calls that succeeded, or threw an error for which `isFailure` is false. */
  readonly succeeded: number
  /** Calls that failed, excluding timeouts. */
  readonly failed: number
  /** Calls that took longer than `callTimeoutMs`. */
  readonly timedOut: number
  /** Calls rejected with CIRCUIT_OPEN. */
  readonly refused: number
  /** How often the breaker has opened. */
  readonly opened: number
}

/** A circuit breaker has changed its state. */
export type CircuitBreakerEvent =
  | {
      readonly type: 'CircuitOpened'
      readonly name: string
      /** How many calls in a row had failed. */
      readonly failures: number
      /** How long the breaker stays open, in milliseconds. */
      readonly resetMs: number
    }
  | { readonly type: 'CircuitHalfOpened'; readonly name: string }
  | { readonly type: 'CircuitClosed'; readonly name: string }

/** The event kind for circuit breakers' state changes on `system.eventStream`. */
export const CircuitBreakerEvents: EventKind<CircuitBreakerEvent> = eventKind('CircuitBreaker')

/**
 * Guards calls to an unreliable service. After `maxFailures` consecutive failures, further calls fail immediately
 * (CIRCUIT_OPEN), so callers do not wait and the service can recover. After `resetTimeoutMs`, one trial call is
 * admitted, and its success closes the breaker.
 *
 * Create one per service and share it, inside or outside actors. In an actor, receive the outcome with
 * `context.pipeToSelf(breaker.call(…), …)`.
 */
export class CircuitBreaker {
  /** The breaker's name in events, logs and metrics. */
  readonly name: string
  readonly #system: ActorSystem
  readonly #machine: BreakerMachine
  readonly #callTimeoutMs: number
  readonly #isFailure: (error: unknown) => boolean
  readonly #isDuplicateFailure: (error: unknown) => boolean
  readonly #counts = { succeeded: 0, failed: 0, timedOut: 0, refused: 0, opened: 0 }

  /** Creates a closed breaker. Throws INVALID_SETTING if a setting is out of range. */
  constructor(system: ActorSystem, name: string, settings: CircuitBreakerSettings) {
    this.name = name
    this.#system = system
    this.#machine = new BreakerMachine(limitsOf(name, settings))
    this.#callTimeoutMs = settings.callTimeoutMs
    this.#isFailure = settings.isFailure ?? (() => true)
    this.#isDuplicateFailure = settings.isRepeat ?? (() => false)
  }

  /** The current state, which applies to the next call. */
  get state(): CircuitState {
    return this.#machine.stateAt(this.#now())
  }

  /** How much longer the breaker stays open, in milliseconds, or 0. */
  get remainingMs(): number {
    return this.#machine.remainingMs(this.#now())
  }

  /** The breaker's counters since its creation. */
  get metrics(): CircuitBreakerMetrics {
    return { ...this.#counts }
  }

  /**
   * Runs `work` and resolves with its result. Rejects with CIRCUIT_OPEN if the breaker refuses the call, with
   * CIRCUIT_CALL_TIMED_OUT after `callTimeoutMs`, or with the error of `work`. A timeout aborts the call's `signal`,
   * and any later outcome is ignored.
   */
  call<T>(work: (call: CircuitCall) => Promise<T> | T): Promise<T> {
    const now = this.#now()
    this.#halfOpenIfDue(now)
    const permit = this.#machine.acquirePermit(now)
    if (permit === undefined) {
      this.#counts.refused++
      return Promise.reject(this.#circuitOpenError())
    }
    return this.#run(permit, work)
  }

  /** Counts a success that `call` did not see, like a reply that came as a message. */
  succeed(): void {
    this.#halfOpenIfDue()
    this.#counts.succeeded++
    this.#recordOutcome(this.#machine.currentPermit, true)
  }

  /** Counts a failure that `call` did not see. */
  fail(): void {
    this.#halfOpenIfDue()
    this.#counts.failed++
    this.#recordOutcome(this.#machine.currentPermit, false)
  }

  #halfOpenIfDue(now: number = this.#now()): void {
    if (!this.#machine.halfOpenIfDue(now)) return
    this.#report({ type: 'CircuitHalfOpened', name: this.name })
  }

  #run<T>(permit: number, work: (call: CircuitCall) => Promise<T> | T): Promise<T> {
    const { timers } = this.#system.platform
    return new Promise((resolve, reject) => {
      // Create the signal lazily, because it costs more than the rest of the call.
      let controller: AbortController | undefined
      const call = new CallWithLazySignal(() => {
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
        this.#recordOutcome(permit, false)
        lateError = this.#callTimedOutError()
        controller?.abort(lateError)
        reject(lateError)
      })
      timers.start(timeout, this.#callTimeoutMs)
      const onValue = (value: T): void => {
        if (!end()) return
        this.#counts.succeeded++
        this.#recordOutcome(permit, true)
        resolve(value)
      }
      const onError = (error: unknown): void => {
        if (!end()) return
        const isFailure = this.#countsAsFailure(error)
        if (isFailure) this.#counts.failed++
        else this.#counts.succeeded++
        if (!this.#isDuplicateFailure(error) || this.state !== 'Closed')
          this.#recordOutcome(permit, !isFailure)
        reject(error)
      }
      try {
        Promise.resolve(work(call)).then(onValue, onError)
      } catch (error) {
        onError(error)
      }
    })
  }

  /** Applies `isFailure`. If that throws, the error counts as a failure. */
  #countsAsFailure(error: unknown): boolean {
    try {
      return catchIfPromise(this.#isFailure(error), () => {})
    } catch {
      return true
    }
  }

  #recordOutcome(permit: number, isSuccess: boolean): void {
    const machine = this.#machine
    const before = machine.currentPermit
    if (isSuccess) machine.onSuccess(permit)
    else machine.onFailure(permit, this.#now(), this.#system.platform.random.next())
    if (machine.currentPermit === before) return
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
      // Warn on the first opening only, not after each failed trial.
      const level = this.#machine.timesOpened === 1 ? 'warn' : 'debug'
      log[level]({ circuit, failures: event.failures, resetMs: event.resetMs }, 'circuit opened')
    } else if (type === 'CircuitClosed') log.info({ circuit }, 'circuit closed')
    else log.debug({ circuit }, 'circuit half open')
    eventStream.publish(CircuitBreakerEvents, event)
  }

  #now(): number {
    return this.#system.platform.clock.monotonicMs()
  }

  #circuitOpenError(): ActorError {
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

  #callTimedOutError(): ActorError {
    return new ActorError(
      'CIRCUIT_CALL_TIMED_OUT',
      `a call through the circuit ${this.name} took longer than ${this.#callTimeoutMs} ms`,
    )
  }
}

/**
 * Exposes `signal` as a lazy own property, so that it survives spreading. The getter is shared, because one per
 * instance doubles a call's cost.
 */
class CallWithLazySignal implements CircuitCall {
  static readonly #signalDescriptor: PropertyDescriptor = {
    enumerable: true,
    get(this: CallWithLazySignal) {
      return this.#signal()
    },
  }
  declare readonly signal: AbortSignal
  readonly #signal: () => AbortSignal

  constructor(signal: () => AbortSignal) {
    this.#signal = signal
    Object.defineProperty(this, 'signal', CallWithLazySignal.#signalDescriptor)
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
  check('callTimeoutMs', isPositiveDuration(callTimeoutMs), '> 0 ms', callTimeoutMs)
  check('resetTimeoutMs', isPositiveDuration(resetTimeoutMs), '> 0 ms', resetTimeoutMs)
  check('backoffFactor', backoffFactor >= 1, '>= 1', backoffFactor)
  const isLonger = maxResetTimeoutMs >= resetTimeoutMs
  check('maxResetTimeoutMs', isLonger, '>= resetTimeoutMs', maxResetTimeoutMs)
  check('randomFactor', randomFactor >= 0, '>= 0', randomFactor)
  return { maxFailures, resetTimeoutMs, backoffFactor, maxResetTimeoutMs, randomFactor }
}

function isPositiveDuration(ms: number): boolean {
  return ms > 0 && Number.isFinite(ms)
}

const HOUR_MS = 3_600_000
