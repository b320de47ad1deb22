/** Decides when a campaign's tick stores its state, and holds what has to wait for that write. */
export class WriteSchedule {
  readonly #phaseMs: number
  /** The first tick writes, to publish what the previous owner has left. */
  #dueAt = -Infinity
  #startedAt = 0
  readonly #waiting: (() => void)[] = []

  /** Campaigns with different values of `phase` write at different times, so that no request waits for all of them. */
  constructor(phase: number) {
    this.#phaseMs = phase % REPORT_MS
  }

  /** The next tick writes, and then calls `then`. */
  soon(then?: () => void): void {
    this.#dueAt = -Infinity
    if (then !== undefined) this.#waiting.push(then)
  }

  /** Spend is in the journal too, so it may wait for up to five seconds after the last write. */
  later(): void {
    const waitMs = LATER_MS - ((this.#startedAt + this.#phaseMs) % LATER_MS)
    this.#dueAt = Math.min(this.#dueAt, this.#startedAt + waitMs)
  }

  isDue(now: number): boolean {
    return now >= this.#dueAt
  }

  /** Whether a write at this time is the first of its ten seconds. Only that one sends charges to the report. */
  isReportDue(now: number): boolean {
    const periodOf = (at: number): number => Math.floor((at + this.#phaseMs) / REPORT_MS)
    return periodOf(now) !== periodOf(this.#startedAt)
  }

  /** Notes that a write begins. Returns what has to be called after it. */
  start(now: number): (() => void)[] {
    this.#dueAt = Infinity
    this.#startedAt = now
    return this.#waiting.splice(0)
  }
}

const LATER_MS = 5_000
/** A batch updates each of its rows once, so larger batches cost the store less. */
const REPORT_MS = 2 * LATER_MS
