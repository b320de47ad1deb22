/**
 * Computes how many page views are due, from the rate and the hour's traffic volume.
 *
 * The rate does not depend on responses (an open-loop load). Waiting for responses would reduce the load on a slow
 * server, and so hide its latency. Views that are more than `LATE_MS` late are skipped, not sent in a burst.
 */
export class DueViews {
  readonly #ratePerMs: number
  readonly #volumeAt: (nowMs: number) => number
  #lastMs: number
  #due = 0
  #skipped = 0

  /**
   * `volumeAt` returns the relative traffic volume at a given time. `rate` is the page views per second when that
   * volume is 1.
   */
  constructor(rate: number, volumeAt: (nowMs: number) => number, nowMs: number) {
    this.#ratePerMs = rate / 1_000
    this.#volumeAt = volumeAt
    this.#lastMs = nowMs
  }

  get skipped(): number {
    return this.#skipped
  }

  take(nowMs: number): number {
    const volume = this.#volumeAt(nowMs)
    const passedMs = nowMs - this.#lastMs
    this.#lastMs = nowMs
    if (passedMs > LATE_MS)
      this.#skipped += Math.floor((passedMs - LATE_MS) * this.#ratePerMs * volume)
    this.#due += Math.min(passedMs, LATE_MS) * this.#ratePerMs * volume
    const whole = Math.floor(this.#due)
    this.#due -= whole
    return whole
  }
}

const LATE_MS = 100
