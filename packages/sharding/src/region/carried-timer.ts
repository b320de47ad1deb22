import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '@troupe/actor'
import { type ActorCell, type ActorTimer, singleTimers, stopAfterMailbox } from '@troupe/actor/spi'
import { registerWireValue } from '@troupe/cluster/spi'

/** A single timer on its way to the next incarnation of its entity. It travels in place of a message. */
export class CarriedTimer {
  readonly key: string
  readonly message: unknown
  readonly #clock: Clock
  readonly #dueAt: number

  constructor(key: string, message: unknown, remainingMs: number, clock: Clock) {
    this.key = key
    this.message = message
    this.#clock = clock
    this.#dueAt = clock.monotonicMs() + remainingMs
  }

  get remainingMs(): number {
    return Math.max(0, this.#dueAt - this.#clock.monotonicMs())
  }
}

/** Timers that an earlier incarnation started. */
export const inheritedTimers: WeakSet<ActorTimer> = new WeakSet()

/**
 * Starts `timers` in an entity after its setup, unless it has started one with the same key or message. An
 * entity that is loading its state through `pipeToSelf` gets `loadMs` to replace them.
 */
export function resumeTimers(
  cell: ActorCell,
  timers: readonly CarriedTimer[],
  loadMs: number,
): void {
  // A stop that is always postponed runs this in the entity's turn.
  const keeps = (): boolean => {
    const own = singleTimers(cell)
    const delayMinMs = (cell.extras?.pendingPipes ?? 0) > 0 ? loadMs : 0
    for (const { key, message, remainingMs } of timers) {
      if (cell.timers.isTimerActive(key)) continue
      if (own.some((timer) => isDeepStrictEqual(timer.message, message))) continue
      cell.timers.startSingleTimer(key, message, Math.max(remainingMs, delayMinMs))
    }
    for (const timer of singleTimers(cell)) if (!own.includes(timer)) inheritedTimers.add(timer)
    return true
  }
  stopAfterMailbox(cell, { keeps })
}

// The remaining time is sent, so clock skew has no effect.
registerWireValue<CarriedTimer>({
  name: 'CarriedTimer',
  Class: CarriedTimer,
  write: ({ key, message, remainingMs }) => [key, message, remainingMs],
  read: (data, system) => {
    const [key, message, ms] = Array.isArray(data) ? (data as readonly unknown[]) : []
    if (typeof key !== 'string' || typeof ms !== 'number' || !Number.isFinite(ms)) {
      throw new TypeError('malformed entity timer')
    }
    return new CarriedTimer(key, message, ms, system.platform.clock)
  },
})
