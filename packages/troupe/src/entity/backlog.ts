/**
 * Distinguishes an overloaded queue from a burst, or from a long queue that meets its deadlines. Pure. Times are
 * monotonic.
 *
 * The backlog is *standing* when calls have had to wait for the last two seconds, and new calls arrived in that time.
 * Without new calls, dropping late ones would help no caller.
 *
 * A standing backlog starts *shedding* when a queued call is dropped. It then refuses new calls that would wait too
 * long, and stays standing even if the queue empties. Shedding ends after two seconds without a drop or refusal.
 *
 * The backlog is *growing* after three periods in which clearly more calls arrived than ran. A period lasts at least a
 * second. A single burst, or a fixed number of callers awaiting replies, does not cause growth.
 */
export class Backlog {
  /** When calls began having to wait, or Infinity if they currently do not. */
  #since = Infinity
  #lastArrivalAt = 0
  #lastStartAt = 0
  #lastShedAt = -Infinity
  /**
   * `#runs` counts the calls run during the backlog, and `#runMs` sums the time between their starts. Both decay over
   * time.
   */
  #runs = 0
  #runMs = 0
  #periodStartedAt = 0
  #periodArrivals = 0
  #periodRuns = 0
  /**
   * Counts periods in which the queue grew. A period without growth only halves the count, so one lull does not end an
   * overload.
   */
  #growth = 0

  get isGrowing(): boolean {
    return this.#growth >= GROWING_PERIODS
  }

  /** Records an arrival. A batch of sends does not count toward growth, either when it arrives or when it runs. */
  arrived(now: number, isBatch: boolean = false): void {
    this.#lastArrivalAt = now
    if (!isBatch) this.#periodArrivals++
  }

  started(arrivedAt: number, now: number, runs: boolean): void {
    const hasWaited = now - arrivedAt >= WAIT_MS_MIN
    // If this call arrived after the previous call started, the queue was empty in between.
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

  /** Counts a call toward throughput without measuring its wait. */
  ran(): void {
    this.#runs++
    this.#periodRuns++
  }

  isStanding(now: number): boolean {
    return now - this.#since >= STANDING_MS && now - this.#lastArrivalAt < STANDING_MS
  }

  /** Checks whether sustained overload has delayed the call that arrived at `arrivedAt`. */
  delays(arrivedAt: number, now: number): boolean {
    const continues = arrivedAt <= this.#lastStartAt || this.isShedding(now)
    return this.isStanding(now) && now - arrivedAt >= WAIT_MS_MIN && continues
  }

  /**
   * Returns whether to refuse a new call with `leftMs` remaining. True if the backlog is shedding and the queued
   * `calls` would use most of that time.
   */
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

/** Returns how much of a call's remaining time to reserve for its write and reply. */
export function marginOf(leftMs: number): number {
  return Math.min(Math.max(leftMs, 0) / 8, 250)
}

/** The shortest wait that indicates a backlog. */
export const WAIT_MS_MIN = 50
const STANDING_MS = 2_000
const RATE_MS = 4_000
const PERIOD_MS = 1_000
const PERIOD_RUNS = 4
const GROWING_PERIODS = 3
