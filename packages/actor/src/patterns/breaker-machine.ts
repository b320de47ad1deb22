/** A breaker admits all calls (`Closed`), none (`Open`), or one trial (`HalfOpen`). */
export type BreakerState = 'Closed' | 'Open' | 'HalfOpen'

export interface BreakerLimits {
  /** The number of consecutive failures that opens the breaker. */
  readonly maxFailures: number
  /** How long the breaker initially stays open. */
  readonly resetTimeoutMs: number
  /** Multiplies the reset timeout after each failed trial. 1 disables backoff. */
  readonly backoffFactor: number
  /** The maximum reset timeout, before jitter. */
  readonly maxResetTimeoutMs: number
  /** The maximum added jitter, as a fraction of the timeout. */
  readonly randomFactor: number
}

/**
 * The circuit breaker's state machine. After `maxFailures` consecutive failures it opens, and rejects calls until the
 * reset timeout. It is then half open, and admits one trial: success closes it, and failure reopens it, for longer if
 * backoff is set.
 *
 * A permit is valid until the next state change, after which its call's outcome is ignored. Source: Nygard, Release It!
 */
export class BreakerMachine {
  readonly #limits: BreakerLimits
  #state: BreakerState = 'Closed'
  /** Counts state changes, and serves as the current permit. */
  #stateChangeCount = 0
  #failures = 0
  /** The trial of a half open breaker is under way. */
  #isTrialRunning = false
  #timesOpened = 0
  #openUntil = 0

  constructor(limits: BreakerLimits) {
    this.#limits = limits
  }

  /** Returns the state. An open breaker past its reset timeout is half open, even before the trial. */
  stateAt(now: number): BreakerState {
    return this.#state === 'Open' && now >= this.#openUntil ? 'HalfOpen' : this.#state
  }

  /** The number of consecutive failures. */
  get failures(): number {
    return this.#failures
  }

  /** How often the breaker has opened since it was last closed. */
  get timesOpened(): number {
    return this.#timesOpened
  }

  /** Returns how many milliseconds the breaker stays open, or 0. */
  remainingMs(now: number): number {
    return this.#state === 'Open' ? Math.max(0, this.#openUntil - now) : 0
  }

  /** Returns a permit for one call, or undefined to reject it. */
  acquirePermit(now: number): number | undefined {
    this.halfOpenIfDue(now)
    if (this.#state === 'Open' || this.#isTrialRunning) return undefined
    this.#isTrialRunning = this.#state === 'HalfOpen'
    return this.#stateChangeCount
  }

  /** Enters `HalfOpen` if the reset timeout has passed. Returns whether the state changed. */
  halfOpenIfDue(now: number): boolean {
    if (this.#state !== 'Open' || now < this.#openUntil) return false
    this.#become('HalfOpen')
    return true
  }

  /** The permit for callers that report an outcome without calling `acquirePermit`. */
  get currentPermit(): number {
    return this.#stateChangeCount
  }

  onSuccess(permit: number): void {
    if (permit !== this.#stateChangeCount || this.#state === 'Open') return
    this.#failures = 0
    if (this.#state === 'Closed') return
    this.#timesOpened = 0
    this.#become('Closed')
  }

  /** Records a failure. `chance` is random, in [0, 1). */
  onFailure(permit: number, now: number, chance: number): void {
    if (permit !== this.#stateChangeCount || this.#state === 'Open') return
    this.#failures++
    if (this.#state === 'Closed' && this.#failures < this.#limits.maxFailures) return
    const { resetTimeoutMs, backoffFactor, maxResetTimeoutMs, randomFactor } = this.#limits
    const grown = resetTimeoutMs * backoffFactor ** this.#timesOpened++
    this.#openUntil = now + Math.min(grown, maxResetTimeoutMs) * (1 + randomFactor * chance)
    this.#become('Open')
  }

  #become(state: BreakerState): void {
    this.#state = state
    this.#isTrialRunning = false
    this.#stateChangeCount++
  }
}
