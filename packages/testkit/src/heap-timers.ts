import type { Clock, TimerService, TimerTask } from '@troupe/actor'
import { Heap, outOfRange } from '@troupe/actor/spi'

/**
 * Timers for clocks that are moved by hand. Exact to the fraction of a millisecond, and in a fixed
 * order: by deadline, then by when they were started. Nothing fires by itself; whoever moves the
 * clock also fires what has become due.
 *
 * Intuition: a binary heap; the next to fire lies on top. A task's `slot` is its place in the heap,
 * so that cancelling needs no search.
 */
export class HeapTimers implements TimerService {
  readonly #clock: Clock
  readonly #tasks = new Heap<TimerTask>((task, slot) => (task.slot = slot))
  readonly #hear: (task: TimerTask) => void

  /** `clock`: deadlines are counted from its time. `hear`: called with each timer that is started. */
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

  /** When the next timer is due; undefined when none is running. */
  nextDeadlineMs(): number | undefined {
    return this.#tasks.first?.deadlineMs
  }

  /** Takes out the next timer that is due at `nowMs`, for the caller to fire. */
  takeDue(nowMs: number): TimerTask | undefined {
    const next = this.#tasks.first
    if (next === undefined || next.deadlineMs > nowMs) return undefined
    return this.#tasks.removeAt(0)
  }

  /** Fires the next timer, whenever it is due. False when none is running. */
  fireNext(): boolean {
    const next = this.takeDue(Infinity)
    next?.fire()
    return next !== undefined
  }
}
