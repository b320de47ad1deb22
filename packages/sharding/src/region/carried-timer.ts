import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '@troupe/actor'
import { type ActorTimer, singleTimers, RuntimeEntry, stopAfterMailbox } from '@troupe/actor/spi'
import { registerWireValue } from '@troupe/cluster/spi'
import type { EntityCell } from './entity-cell.ts'

/** A pending one-shot timer, routed like a message to its entity's next incarnation. */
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
 * Starts `timers` in an entity after its setup and recovery, unless it has started one with the same key or
 * message. An entity that is loading its state through `pipeToSelf` gets `loadMs` to replace them.
 */
export function resumeTimers(
  cell: EntityCell,
  timers: readonly CarriedTimer[],
  loadMs: number,
): void {
  // To run in the entity's turn, this poses as a stop marker's callback. Returning true cancels the stop.
  const withholds = (): boolean => {
    const own = singleTimers(cell)
    const delayMinMs = (cell.extras?.pendingPipes ?? 0) > 0 ? loadMs : 0
    for (const { key, message, remainingMs } of timers) {
      if (cell.timers.isTimerActive(key)) continue
      const isSame = (timer: ActorTimer): boolean =>
        !inheritedTimers.has(timer) && isDeepStrictEqual(timer.message, message)
      if (own.some(isSame)) continue
      cell.timers.startSingleTimer(key, message, Math.max(remainingMs, delayMinMs))
    }
    for (const timer of singleTimers(cell)) if (!own.includes(timer)) inheritedTimers.add(timer)
    return true
  }
  // Queue the timers' start after the signal that makes a persistent entity recover, but before its commands.
  const afterSetup = (): boolean => {
    const entries = cell.takeMailbox()
    cell.putBack(entries.filter((entry) => !isSignal(entry)))
    cell.requeueWithheld(new RuntimeEntry('Stop', { withholds }))
    cell.putBack(entries.filter(isSignal))
    return true
  }
  stopAfterMailbox(cell, { withholds: afterSetup })
}

function isSignal(entry: unknown): boolean {
  return entry instanceof RuntimeEntry && entry.type === 'Signal'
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
