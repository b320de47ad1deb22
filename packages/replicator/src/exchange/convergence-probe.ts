/**
 * Measures replication lag with periodic test writes, one at a time. While a member is unreachable, the write is
 * retried on each tick and the lag keeps growing, so recovery shows promptly.
 */
export class ConvergenceProbe {
  /** Makes a small write, and reports whether all members acknowledged it. */
  readonly #write: (done: (isEverywhere: boolean) => void) => void
  readonly #now: () => number
  readonly #intervalMs: number
  #dueAt: number
  #startedAt: number | undefined
  #isWriteInFlight = false
  #lastLagMs: number | undefined

  /** `intervalMs` is the time between the starts of two measurements. */
  constructor(
    write: (done: (isEverywhere: boolean) => void) => void,
    now: () => number,
    intervalMs: number,
  ) {
    this.#write = write
    this.#now = now
    this.#intervalMs = intervalMs
    this.#dueAt = now() + intervalMs
  }

  /** Starts a write if due. Call at least once a second. */
  tick(): void {
    const now = this.#now()
    if (this.#isWriteInFlight || (this.#startedAt === undefined && now < this.#dueAt)) return
    this.#isWriteInFlight = true
    const startedAt = this.#startedAt ?? now
    if (this.#startedAt === undefined) this.#dueAt = now + this.#intervalMs
    this.#startedAt = startedAt
    this.#write((isEverywhere) => {
      this.#isWriteInFlight = false
      if (!isEverywhere) return
      this.#lastLagMs = this.#now() - startedAt
      this.#startedAt = undefined
    })
  }

  /** The last measured lag, or the pending write's age if greater. Undefined before the first write. */
  get lagMs(): number | undefined {
    const ageMs = this.#startedAt === undefined ? undefined : this.#now() - this.#startedAt
    if (this.#lastLagMs === undefined || ageMs === undefined) return this.#lastLagMs ?? ageMs
    return Math.max(this.#lastLagMs, ageMs)
  }
}
