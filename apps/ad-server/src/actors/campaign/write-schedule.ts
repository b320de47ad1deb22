/** Decides when a campaign stores its state, and holds callbacks waiting for that write. */
export class WriteSchedule {
  readonly #phaseMs: number
  /**
   * When the next write is due. The first write is due at once, because the other nodes need the `CampaignRecord` that
   * each write publishes.
   */
  #dueAt = -Infinity
  #startedAt = 0
  readonly #waiting: (() => void)[] = []

  /**
   * `phase` is a time offset that staggers different campaigns' writes, so that a request does not wait behind a burst
   * of writes.
   */
  constructor(phase: number) {
    this.#phaseMs = phase % REPORT_MS
  }

  /** Schedules a write for the next tick, and calls `then` after that write. */
  soon(then?: () => void): void {
    this.#dueAt = -Infinity
    if (then !== undefined) this.#waiting.push(then)
  }

  /**
   * Makes a write due at most five seconds after the previous write. Storing the spend can wait that long, because the
   * spend journal also records it.
   */
  later(): void {
    const waitMs = LATER_MS - ((this.#startedAt + this.#phaseMs) % LATER_MS)
    this.#dueAt = Math.min(this.#dueAt, this.#startedAt + waitMs)
  }

  isDue(now: number): boolean {
    return now >= this.#dueAt
  }

  /**
   * Returns whether a new `REPORT_MS` period has begun since the last write. Charges are usually sent to the report
   * entity once per period.
   */
  isReportDue(now: number): boolean {
    const periodOf = (at: number): number => Math.floor((at + this.#phaseMs) / REPORT_MS)
    return periodOf(now) !== periodOf(this.#startedAt)
  }

  start(now: number): (() => void)[] {
    this.#dueAt = Infinity
    this.#startedAt = now
    return this.#waiting.splice(0)
  }
}

const LATER_MS = 5_000
/**
 * The usual interval between batches of charges sent to the report entity. A batch updates each report row once, so
 * fewer batches mean fewer writes.
 */
const REPORT_MS = 2 * LATER_MS
