/** Decides when a campaign's tick stores its state, and holds what has to wait for that write. */
export class WriteSchedule {
  /** The first tick writes, to publish what the previous owner has left. */
  #dueAt = -Infinity
  #startedAt = 0
  readonly #waiting: (() => void)[] = []

  /** The next tick writes, and then calls `then`. */
  soon(then?: () => void): void {
    this.#dueAt = -Infinity
    if (then !== undefined) this.#waiting.push(then)
  }

  /** Spend is in the journal too, so it may wait until five seconds after the last write. */
  later(): void {
    this.#dueAt = Math.min(this.#dueAt, this.#startedAt + LATER_MS)
  }

  isDue(now: number): boolean {
    return now >= this.#dueAt
  }

  /** Notes that a write begins. Returns what has to be called after it. */
  start(now: number): (() => void)[] {
    this.#dueAt = Infinity
    this.#startedAt = now
    return this.#waiting.splice(0)
  }
}

const LATER_MS = 5_000
