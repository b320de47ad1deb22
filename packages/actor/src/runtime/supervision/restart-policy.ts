import { type FailureLogLevel, SupervisorStrategy } from '../../api/supervision.ts'
import { backoffMs } from '../../base/backoff.ts'

/** A supervisor's action, and the failure's log level. */
export type Decision = { readonly logLevel: FailureLogLevel } & (
  | { readonly type: 'Resume' }
  | { readonly type: 'Stop' }
  | { readonly type: 'Restart'; readonly delayMs: number; readonly stopChildren: boolean }
)

interface DefaultStrategy {
  /** Marks the strategy as not chosen by the user, so tests report each failure, and `RestartPace` controls the backoff. */
  readonly isDefault: true
  /** Whether it restarts an actor whose own supervisor has given up. */
  readonly takesOver: boolean
}

/** The strategy of an app's `actor()`. */
export const DEFAULT_RESTART: SupervisorStrategy & DefaultStrategy = {
  ...SupervisorStrategy.restartWithBackoff({ minMs: 100, maxMs: 5_000 }),
  isDefault: true,
  takesOver: true,
}

/** The strategy of a pool's routees. One whose own supervisor gives up stops, so that the pool's parent learns of it. */
export const ROUTEE_RESTART: typeof DEFAULT_RESTART = { ...DEFAULT_RESTART, takesOver: false }

/**
 * Decides whether a failed actor resumes, restarts or stops, from its strategy and recent failures.
 *
 * Time and randomness are arguments. Each supervisor of each actor has its own instance, so siblings never share a
 * restart limit.
 */
export class RestartPolicy {
  readonly #strategy: SupervisorStrategy & Partial<DefaultStrategy>
  #restarts = 0
  #windowEndsAt = 0
  #lastRestartAt = 0
  #failedLoads = 0
  #loadFailedAt = 0

  constructor(strategy: SupervisorStrategy) {
    this.#strategy = strategy
  }

  /** Whether the runtime has added the strategy, as it does for an `actor()` and a routee. */
  get isDefaultStrategy(): boolean {
    return this.#strategy.isDefault === true
  }

  get takesOver(): boolean {
    return this.#strategy.takesOver === true
  }

  /** Whether the strategy restarts with backoff and without limit. */
  get hasUnlimitedBackoff(): boolean {
    return this.#strategy.type === 'Backoff' && this.#strategy.limit === undefined
  }

  get alwaysStops(): boolean {
    return this.#strategy.type === 'Stop'
  }

  get logLevel(): FailureLogLevel {
    return this.#strategy.logLevel ?? 'error'
  }

  /** Resets the restart count, because the actor has handled a message since its restart. */
  resetRestartCount(): void {
    this.#restarts = 0
  }

  /**
   * Returns the pause before a stored actor loads again. A failed load consumes no message, so unlimited immediate
   * restarts would be a busy loop. The first 100 in a row have no pause, because a test's clock may be stopped. In an
   * outage only ten have none, because the store's circuit breaker then needs time to pass anyway.
   */
  delayAfterFailedLoad(now: number, isOutage: boolean): number {
    if (now - this.#loadFailedAt > 1_000) this.#failedLoads = 0
    this.#loadFailedAt = now
    return this.#strategy.type === 'Restart' &&
      this.#strategy.limit === undefined &&
      ++this.#failedLoads > (isOutage ? 10 : 100)
      ? 100
      : 0
  }

  /** Resets the count of failed loads, because the actor has started since the last one. */
  resetFailedLoads(): void {
    this.#failedLoads = 0
  }

  /** Returns whether the user chose this outcome: false for the default strategy, or one that has given up. */
  isChosenByUser({ type }: Decision): boolean {
    return !this.isDefaultStrategy && (type !== 'Stop' || this.alwaysStops)
  }

  /** Returns whether `strategy` has the same settings as this instance's. */
  hasSameStrategy(strategy: SupervisorStrategy): boolean {
    return JSON.stringify(this.#strategy) === JSON.stringify(strategy)
  }

  /**
   * Decides on a failure. If the actor was still `starting`, it cannot resume, and unlimited immediate restarts would
   * loop forever, so both strategies stop it. Limited and delayed restarts still apply.
   */
  decide(now: number, random: number, starting: boolean): Decision {
    const strategy = this.#strategy
    const { logLevel } = this
    const stop: Decision = { type: 'Stop', logLevel }
    switch (strategy.type) {
      case 'Resume':
        return starting ? stop : { type: 'Resume', logLevel }
      case 'Stop':
        return stop
      case 'Restart': {
        if (starting && strategy.limit === undefined) return stop
        if (this.#restarts === 0 || now >= this.#windowEndsAt) {
          this.#restarts = 0
          this.#windowEndsAt = now + (strategy.withinMs ?? Infinity)
        }
        if (this.#restarts >= (strategy.limit ?? Infinity)) return stop
        this.#restarts++
        return {
          type: 'Restart',
          logLevel,
          delayMs: 0,
          stopChildren: strategy.stopChildren ?? true,
        }
      }
      case 'Backoff': {
        const { minMs, maxMs } = strategy
        const quietMs = strategy.resetAfterMs ?? (minMs + maxMs) / 2
        if (this.#restarts > 0 && now - this.#lastRestartAt >= quietMs) this.#restarts = 0
        if (this.#restarts >= (strategy.limit ?? Infinity)) return stop
        const pauseMs = backoffMs(strategy, this.#restarts, random)
        this.#restarts++
        this.#lastRestartAt = now + pauseMs
        const { criticalAfter = Infinity, criticalLogLevel = 'error' } = strategy
        return {
          type: 'Restart',
          logLevel: this.#restarts >= criticalAfter ? criticalLogLevel : logLevel,
          delayMs: pauseMs,
          stopChildren: strategy.stopChildren ?? true,
        }
      }
      default:
        return strategy satisfies never
    }
  }
}
