/** A token bucket whose capacity is two seconds' worth of tokens, and which can go into debt. Pure. */
export class Allowance {
  /** Tokens per second. */
  readonly #rate: number
  /** The time at which the bucket will be full again. */
  #fullAt: number

  constructor(rate: number, now: number) {
    this.#rate = rate
    this.#fullAt = now
  }

  /** Takes `cost` tokens, even if too few are left. Returns false while the bucket is in debt. */
  spend(cost: number, now: number): boolean {
    this.#fullAt = Math.max(this.#fullAt, now) + (cost * 1_000) / this.#rate
    return this.#fullAt - now <= BURST_MS
  }

  isFull(now: number): boolean {
    return this.#fullAt <= now
  }
}

const BURST_MS = 2_000
