import {
  ActorError,
  type ActorSystem,
  type CircuitBreaker,
  reasonOf,
  type TimerTask,
} from '@troupe/actor'
import { markReported, timerTask } from '@troupe/actor/spi'
import type { PersistenceStore } from './store.ts'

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

/**
 * Knows whether a store can be used, also while no actor needs it: has a look at it now and then, one at a time.
 *
 * Not reached → healthy ⇄ failing. A single call of an actor that fails changes nothing, for it may be about that
 * actor; any that succeeds shows that the store can be used.
 */
export class StoreHealth {
  readonly #system: ActorSystem
  readonly #store: PersistenceStore
  readonly #breaker: CircuitBreaker
  #wasReached = false
  #isFailing = false
  /** Failures since then. */
  #failures = 0
  #lastFailure: unknown = 'it was not reached yet'

  constructor(system: ActorSystem, store: PersistenceStore, breaker: CircuitBreaker) {
    this.#system = system
    this.#store = store
    this.#breaker = breaker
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

  /** Runs `probe`, a cheap call through the breaker, now and periodically until the system terminates. */
  watch(everyMs: number, probe: () => Promise<unknown>): void {
    const system = this.#system
    const { timers } = system.platform
    const timer: TimerTask = timerTask(
      () =>
        void probe()
          .catch(() => this.#fails())
          .then(() => {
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

  #fails(): void {
    if (this.#isFailing) return
    this.#isFailing = true
    this.#failures = 0
    const reason = reasonOf(this.#lastFailure)
    this.#system.log.error(
      { store: this.#store.name, place: this.#store.place, reason },
      'store unavailable; loads and writes fail until it recovers. Check the reason field',
    )
    // Actors that waited for the same connection have the same error.
    markReported(this.#lastFailure, 'Restarts')
  }

  /** A call has succeeded. */
  succeeded(): void {
    this.#wasReached = true
    // One that was under way when too many others had failed is no sign of anything.
    if (!this.#isFailing || this.#breaker.state !== 'Closed') return
    this.#isFailing = false
    this.#system.log.info({ store: this.#store.name }, 'store available again')
  }

  /** A call has failed. */
  failed(error: unknown): void {
    const wasTried = !(error instanceof ActorError && error.code === 'CIRCUIT_OPEN')
    if (wasTried) this.#lastFailure = error
    if (this.#breaker.state !== 'Closed') this.#fails()
    // Without supervision an entity ends, and begins anew with each message, only to fail again.
    if (this.#isFailing) markReported(error, ++this.#failures > LOGGED_MAX ? 'All' : 'Restarts')
  }
}

/** How many failures, while the store cannot be used, are logged with the actors that they end. */
const LOGGED_MAX = 10
