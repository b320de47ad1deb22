import { BACKOFF_MS_MAX } from '../../record/work/attempts.ts'
import { WorkLimit } from '../work/work-limit.ts'
import type { CheckedTask } from '../../api/task-definition.ts'
import type { Moment } from '../../record/work/stored-task.ts'

/**
 * Bounds the attempts of one task on one node, in number and in the size of their states. Pure.
 *
 * A limited number of entities wait in memory for a slot. Further ones get a time at which to try again, spaced at the
 * rate at which slots become free, and stay in the store until then.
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
  /** Since when entities have been sent away, without the slots running half empty in between. */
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

  /** If true, call `take` or `giveBack`. */
  tryReserve(): boolean {
    return this.#limit.tryAcquire('')
  }

  /** After `tryReserve` has failed. `grant` then holds a reservation. False if too many wait. */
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

  /** Uses a reservation for a state of this size, and returns the function that frees the slot. Undefined if it does not fit. */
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
   * When an entity that cannot wait in memory should try again. A pause of the process distorts the rate, so that time
   * is no further off than the backlog is old.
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

/** Each renews its lease with a write. */
const WAITING_MAX = 500
const DEFERRAL_MS_MIN = 1_000
const HORIZON_MS_MIN = 10_000
