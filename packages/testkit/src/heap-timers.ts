import type { Clock, TimerService, TimerTask } from '@troupe/actor'
import { Heap, outOfRange } from '@troupe/actor/spi'

/**
 * Timers for manual clocks, with sub-millisecond precision, ordered by deadline and then by start. The code that
 * advances the clock must also fire them.
 *
 * A task's `slot` is its index in a binary heap, so cancelling needs no search.
 *
 * @internal
 */
export class HeapTimers implements TimerService {
  readonly #clock: Clock
  readonly #tasks = new Heap<TimerTask>((task, slot) => (task.slot = slot))
  readonly #hear: (task: TimerTask) => void

  /** Computes deadlines from `clock`, and calls `hear` for each started timer. */
  constructor(clock: Clock, hear: (task: TimerTask) => void = () => {}) {
    this.#clock = clock
    this.#hear = hear
  }

  /** How many timers are running. */
  get size(): number {
    return this.#tasks.size
  }

  start(task: TimerTask, delayMs: number): void {
    if (!(delayMs >= 0)) throw outOfRange(`a timer's delay must be >= 0 ms, got ${delayMs}`)
    this.cancel(task)
    task.deadlineMs = this.#clock.monotonicMs() + delayMs
    this.#tasks.push(task, task.deadlineMs)
    this.#hear(task)
  }

  cancel(task: TimerTask): void {
    if (task.slot >= 0) this.#tasks.removeAt(task.slot)
  }

  running(): readonly TimerTask[] {
    return this.#tasks.items()
  }

  /** Returns the earliest deadline, or undefined without timers. */
  nextDeadlineMs(): number | undefined {
    return this.#tasks.first?.deadlineMs
  }

  /** Removes and returns the next timer due by `nowMs`, without firing it. */
  takeDue(nowMs: number): TimerTask | undefined {
    const next = this.#tasks.first
    if (next === undefined || next.deadlineMs > nowMs) return undefined
    return this.#tasks.removeAt(0)
  }

  /** Fires the next timer, even if not yet due. Returns false without timers. */
  fireNext(): boolean {
    const next = this.takeDue(Infinity)
    next?.fire()
    return next !== undefined
  }
}
