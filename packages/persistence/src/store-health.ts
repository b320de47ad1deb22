import {
  ActorError,
  type ActorSystem,
  type CircuitBreaker,
  reasonOf,
  type TimerTask,
} from '@troupe/actor'
import { markReported, timerTask } from '@troupe/actor/spi'

/** Whether the store can be used now. */
export interface PersistenceHealth {
  /**
   * False before the store was reached for the first time, while it does not answer when it is looked after, and
   * while calls are refused because too many have failed.
   */
  readonly isHealthy: boolean
  /** Why not: the last failure. */
  readonly reason?: string
}

interface StoreHealthParts {
  readonly system: ActorSystem
  readonly store: { readonly name: string; readonly place?: string | undefined }
  readonly breaker: CircuitBreaker
  /** Asks the store for something small, through the breaker. */
  readonly look: () => Promise<unknown>
  /** How long to wait between two looks, in milliseconds. */
  readonly everyMs: number
}

/**
 * Knows whether a store can be used, also while no actor needs it: has a look at it now and then, one at a time.
 *
 * Not reached → healthy ⇄ failing. A single call of an actor that fails changes nothing, for it may be about that
 * actor; any that succeeds shows that the store can be used.
 */
export class StoreHealth {
  readonly #parts: StoreHealthParts
  #wasReached = false
  #isFailing = false
  /** Failures since then. */
  #failures = 0
  #lastFailure: unknown = 'it was not reached yet'

  constructor(parts: StoreHealthParts) {
    this.#parts = parts
  }

  /** At least once since the start. */
  get wasReached(): boolean {
    return this.#wasReached
  }

  get now(): PersistenceHealth {
    return this.#wasReached && !this.#isFailing
      ? { isHealthy: true }
      : { isHealthy: false, reason: reasonOf(this.#lastFailure) }
  }

  /** Looks now, and again and again until the system has ended. */
  watch(): void {
    const { system, everyMs } = this.#parts
    const { timers } = system.platform
    const timer: TimerTask = timerTask(
      () =>
        void this.#look().then(() => {
          if (!isOver) timers.start(timer, everyMs)
        }),
      'FireOnce',
    )
    let isOver = false
    void system.whenTerminated.then(() => {
      isOver = true
      timers.cancel(timer)
    })
    timer.fire()
  }

  async #look(): Promise<void> {
    try {
      await this.#parts.look()
    } catch {
      this.#fails()
    }
  }

  #fails(): void {
    if (this.#isFailing) return
    this.#isFailing = true
    this.#failures = 0
    const { system, store } = this.#parts
    const reason = reasonOf(this.#lastFailure)
    system.log.error(
      { store: store.name, place: store.place, reason },
      'store unavailable; loads and writes fail until it recovers. Check the reason field',
    )
    // Actors that waited for the same connection have the same error.
    markReported(this.#lastFailure, 'Restarts')
  }

  /** A call has succeeded. */
  succeeded(): void {
    this.#wasReached = true
    // One that was under way when too many others had failed is no sign of anything.
    if (!this.#isFailing || this.#parts.breaker.state !== 'Closed') return
    this.#isFailing = false
    this.#parts.system.log.info({ store: this.#parts.store.name }, 'store available again')
  }

  /** A call has failed. */
  failed(error: unknown): void {
    const wasTried = !(error instanceof ActorError && error.code === 'CIRCUIT_OPEN')
    if (wasTried) this.#lastFailure = error
    if (this.#parts.breaker.state !== 'Closed') this.#fails()
    // Without supervision an entity ends, and begins anew with each message, only to fail again.
    if (this.#isFailing) markReported(error, ++this.#failures > LOGGED_MAX ? 'All' : 'Restarts')
  }
}

/** How many failures, while the store cannot be used, are logged with the actors that they end. */
const LOGGED_MAX = 10
