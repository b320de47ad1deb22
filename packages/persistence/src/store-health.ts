import { ActorError, type ActorSystem, type CircuitBreaker, type TimerTask } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { markReported, timerTask } from '@troupe/actor/spi'
import type { PersistenceStore } from './store.ts'

/** Whether the store can be used now. */
export interface PersistenceHealth {
  /** False until the store is first reached, while health checks fail, and while its circuit breaker rejects calls. */
  readonly isHealthy: boolean
  /** The last failure's message, if unhealthy. */
  readonly reason?: string
}

/**
 * Tracks a store's availability, even while idle, with periodic checks that never overlap.
 *
 * The store counts as failing once a check fails or the circuit breaker opens. One actor's failed call may concern only
 * that actor. A successful call restores health if the breaker is closed.
 */
export class StoreHealth {
  readonly #system: ActorSystem
  readonly #store: PersistenceStore
  readonly #breaker: CircuitBreaker
  #wasReached = false
  #isFailing = false
  /** The failed calls since the store became unavailable. */
  #failures = 0
  #lastFailure: unknown = 'it was not reached yet'

  constructor(system: ActorSystem, store: PersistenceStore, breaker: CircuitBreaker) {
    this.#system = system
    this.#store = store
    this.#breaker = breaker
  }

  /** Whether any call has ever succeeded. */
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
    // Actors waiting for the same connection share this error, and need not log it again.
    markReported(this.#lastFailure, 'Restarts')
  }

  succeeded(): void {
    this.#wasReached = true
    // Ignore a success that was already in flight when the breaker opened.
    if (!this.#isFailing || this.#breaker.state !== 'Closed') return
    this.#isFailing = false
    this.#system.log.info({ store: this.#store.name }, 'store available again')
  }

  failed(error: unknown): void {
    const wasTried = !(error instanceof ActorError && error.code === 'CIRCUIT_OPEN')
    if (wasTried) this.#lastFailure = error
    if (this.#breaker.state !== 'Closed') this.#fails()
    // Limit logging, because an unsupervised entity starts and fails again for every message.
    if (this.#isFailing) markReported(error, ++this.#failures > LOGGED_MAX ? 'All' : 'Restarts')
  }
}

/** How many failures per outage may be logged by the actors that they stop. */
const LOGGED_MAX = 10
