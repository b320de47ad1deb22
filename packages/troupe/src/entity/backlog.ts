/**
 * Tells a queue that does not keep up from one that works off a burst, or is long but meets its deadlines. Pure. Times
 * are monotonic.
 *
 * The backlog is *standing* when every call that started in the last two seconds had to wait, and further calls have
 * arrived in them. Without such calls, dropping a late one would help no caller.
 *
 * It is *shedding* from the first dropped call until it has shed none for two seconds. Only then does it act on
 * estimates, and it goes on standing, because a queue that shedding has emptied has not caught up.
 *
 * It is *growing* when more calls have arrived than have run in each of three periods of at least a second. A fixed
 * number of callers that wait for their replies, or one burst, can make it stand but not grow.
 */
export class Backlog {
  /** The first of the consecutive starts that had to wait. */
  #since = Infinity
  #lastArrivalAt = 0
  #lastStartAt = 0
  #lastShedAt = -Infinity
  /** The recent calls that ran during the backlog, and the time that they took. Both fade at the same rate. */
  #runs = 0
  #runMs = 0
  #periodStartedAt = 0
  #periodArrivals = 0
  #periodRuns = 0
  /** The periods in which it grew. Any other period halves this, so that one lull does not end a long overload. */
  #growth = 0

  get isGrowing(): boolean {
    return this.#growth >= GROWING_PERIODS
  }

  /** A batch of sends is not reported to `started`. */
  arrived(now: number, isBatch: boolean = false): void {
    this.#lastArrivalAt = now
    if (!isBatch) this.#periodArrivals++
  }

  /** A call has left the queue, to run or to be dropped. */
  started(arrivedAt: number, now: number, runs: boolean): void {
    const hasWaited = now - arrivedAt >= WAIT_MS_MIN
    // If it arrived after the previous start, the queue was empty in between.
    const continues = hasWaited && this.#since < Infinity && arrivedAt <= this.#lastStartAt
    if (continues || this.isShedding(now)) {
      const gapMs = now - Math.max(this.#lastStartAt, arrivedAt)
      const weight = Math.exp(-gapMs / RATE_MS)
      this.#runs = this.#runs * weight + Number(runs)
      this.#runMs = this.#runMs * weight + gapMs
      if (!runs) this.#lastShedAt = now
      else if (++this.#periodRuns >= PERIOD_RUNS && now - this.#periodStartedAt >= PERIOD_MS)
        this.#endPeriod(now)
    } else {
      this.#since = hasWaited ? now : Infinity
      this.#runs = this.#runMs = this.#growth = this.#periodArrivals = this.#periodRuns = 0
      this.#periodStartedAt = now
    }
    this.#lastStartAt = now
  }

  /** A call has run that adds to the rate, but whose wait says nothing about this queue. */
  ran(): void {
    this.#runs++
    this.#periodRuns++
  }

  isStanding(now: number): boolean {
    return now - this.#since >= STANDING_MS && now - this.#lastArrivalAt < STANDING_MS
  }

  /** Whether the call that arrived at this time has waited in a standing backlog. */
  delays(arrivedAt: number, now: number): boolean {
    const continues = arrivedAt <= this.#lastStartAt || this.isShedding(now)
    return this.isStanding(now) && now - arrivedAt >= WAIT_MS_MIN && continues
  }

  /** Whether to refuse a new call with this much time left, rather than let it wait behind this many. */
  refuses(calls: number, leftMs: number, now: number): boolean {
    if (calls === 0 || !this.isShedding(now)) return false
    const waitMs = (calls * this.#runMs) / Math.max(this.#runs, 1)
    if (waitMs + 3 * marginOf(leftMs) < leftMs) return false
    this.#lastShedAt = now
    this.arrived(now)
    return true
  }

  isShedding(now: number): boolean {
    return now - this.#lastShedAt < STANDING_MS && this.isStanding(now)
  }

  #endPeriod(now: number): void {
    const hasGrown = this.#periodArrivals - this.#periodRuns >= Math.max(this.#periodRuns / 20, 2)
    this.#growth = hasGrown ? Math.min(this.#growth + 1, 2 * GROWING_PERIODS) : this.#growth >> 1
    this.#periodArrivals = this.#periodRuns = 0
    this.#periodStartedAt = now
  }
}

/** What a write and the way to the client may take under load. */
export function marginOf(leftMs: number): number {
  return Math.min(Math.max(leftMs, 0) / 8, 250)
}

/** A shorter wait is no sign of a backlog. */
export const WAIT_MS_MIN = 50
const STANDING_MS = 2_000
const RATE_MS = 4_000
const PERIOD_MS = 1_000
const PERIOD_RUNS = 4
const GROWING_PERIODS = 3
