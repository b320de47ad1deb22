import { BACKOFF_MS_MAX } from '../../record/work/attempts.ts'
import { WorkLimit } from '../work/work-limit.ts'
import type { CheckedTask } from '../../api/task-definition.ts'
import type { Moment } from '../../record/work/stored-task.ts'

/**
 * Limits the number of a task's concurrent attempts on one node, and the total size of their entities' states. Does no
 * I/O.
 *
 * Up to `WAITING_MAX` entities wait in memory for a slot. Further entities store a time at which to try again. These
 * times are spaced to match the rate at which slots become free.
 */
export class TaskSlots {
  readonly #limit: WorkLimit
  readonly #concurrency: number
  readonly #bytesMax: number
  #bytes = 0
  /** A moving average of how long a slot is held. */
  #heldMs = 1_000
  #lastTakenAt = 0
  #bookedUntil = 0
  /** When the current backlog began, which is when `book` first postponed an entity. */
  #backlogSince: number | undefined

  constructor(concurrency: number, bytesMax: number) {
    this.#limit = new WorkLimit(concurrency)
    this.#concurrency = concurrency
    this.#bytesMax = bytesMax
  }

  get running(): number {
    return this.#limit.running
  }

  get waiting(): number {
    return this.#limit.waiting
  }

  /** After a successful reservation, call `take` or `giveBack`. */
  tryReserve(): boolean {
    return this.#limit.tryAcquire('')
  }

  /** Queues `grant`, which is called with a reserved slot. Returns false if the queue is full. */
  wait(grant: () => void): boolean {
    if (this.waiting >= WAITING_MAX) return false
    this.#limit.wait('', grant)
    return true
  }

  cancel(grant: () => void): void {
    this.#limit.cancel('', grant)
  }

  giveBack(): void {
    this.#limit.release('')
  }

  /**
   * Occupies a reserved slot for an entity state of size `bytes`. Returns a function that frees the slot, or undefined
   * if other attempts leave too little of `bytesMax`.
   */
  take(bytes: number, now: number): ((now: number) => void) | undefined {
    if (this.#bytes > 0 && this.#bytes + bytes > this.#bytesMax) return undefined
    if (
      this.waiting === 0 &&
      this.running <= Math.ceil(this.#concurrency / 2) &&
      this.#bytes <= this.#bytesMax / 2
    ) {
      this.#backlogSince = undefined
      this.#bookedUntil = 0
    }
    this.#bytes += bytes
    this.#lastTakenAt = now
    return (freedAt) => {
      this.#bytes -= bytes
      this.#heldMs += (freedAt - now - this.#heldMs) / 8
      this.giveBack()
    }
  }

  /**
   * Returns a retry time for an entity that cannot wait in memory for a slot. The delay follows the measured duration
   * of attempts. Process pauses inflate that duration, so the delay has a cap, which grows with the backlog's age.
   */
  book({ now, jitter }: Moment): number {
    const gapMs = Math.max(this.#heldMs, now - this.#lastTakenAt) / this.#concurrency
    const at = Math.max(this.#bookedUntil, now + DEFERRAL_MS_MIN) + gapMs
    const ageMs = now - (this.#backlogSince ??= now)
    const mostMs = Math.min(Math.max(ageMs, HORIZON_MS_MIN), BACKOFF_MS_MAX)
    if (at > now + mostMs) return now + Math.round(mostMs * (1 - jitter / 2))
    return Math.round((this.#bookedUntil = at))
  }
}

export function slotsOf(
  tasks: ReadonlyMap<string, CheckedTask>,
  bytesMax: number,
): ReadonlyMap<string, TaskSlots> {
  return new Map(
    Array.from(tasks, ([name, { concurrency }]) => [name, new TaskSlots(concurrency, bytesMax)]),
  )
}

/**
 * The most entities that may wait in memory for a slot. Waiting is costly, because each entity keeps renewing its task
 * lease.
 */
const WAITING_MAX = 500
const DEFERRAL_MS_MIN = 1_000
const HORIZON_MS_MIN = 10_000
