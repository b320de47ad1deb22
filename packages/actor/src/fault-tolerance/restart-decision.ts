import type { FailureLogLevel, SupervisorStrategy } from '../supervision.ts'
import { backoffMs } from './backoff.ts'

/** What to do, and how loudly to say so. */
export type Decision = { readonly logLevel: FailureLogLevel } & (
  | { readonly type: 'Resume' }
  | { readonly type: 'Stop' }
  | { readonly type: 'Restart'; readonly delayMs: number; readonly stopChildren: boolean }
)

/**
 * Decides what becomes of an actor that failed, from its strategy and how often it failed lately.
 *
 * Pure: time and chance come in as arguments. One instance per supervised layer of one actor, so
 * that the budget of restarts is the actor's own and never shared with its siblings.
 */
export class RestartDecision {
  readonly #strategy: SupervisorStrategy
  #restarts = 0
  #windowEndsAt = 0
  #lastRestartAt = 0

  constructor(strategy: SupervisorStrategy) {
    this.#strategy = strategy
  }

  /** Whether the runtime has added the strategy, as it does for an `actor()`. */
  get isDefault(): boolean {
    return 'isDefault' in this.#strategy
  }

  /** Whether it restarts after pauses, and never gives up. */
  get isPatient(): boolean {
    return this.#strategy.type === 'Backoff' && this.#strategy.limit === undefined
  }

  /** The actor has handled a message since its restart, so its next failure is not one in a row. */
  recovered(): void {
    this.#restarts = 0
  }

  /** False for the default strategy, and for one that has given up. */
  isChosen({ type }: Decision): boolean {
    return !this.isDefault && (type !== 'Stop' || this.#strategy.type === 'Stop')
  }

  /** True when it was made for the same strategy, or for one with the same settings. */
  isFor(strategy: SupervisorStrategy): boolean {
    return JSON.stringify(this.#strategy) === JSON.stringify(strategy)
  }

  /**
   * `starting`: the failure came before the actor was running. Resuming has nothing to resume then,
   * and an unlimited restart would loop for ever, so both stop; limited and delayed restarts try on.
   */
  failed(now: number, random: number, starting: boolean): Decision {
    const strategy = this.#strategy
    const { logLevel = 'error' } = strategy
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
