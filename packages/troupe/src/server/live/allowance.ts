/** A token bucket that holds two seconds of its rate, and can go into debt. Pure. */
export class Allowance {
  /** For each second. */
  readonly #rate: number
  /** When all that was spent is paid off. */
  #fullAt: number

  constructor(rate: number, now: number) {
    this.#rate = rate
    this.#fullAt = now
  }

  /** False while it is in debt. */
  spend(cost: number, now: number): boolean {
    this.#fullAt = Math.max(this.#fullAt, now) + (cost * 1_000) / this.#rate
    return this.#fullAt - now <= BURST_MS
  }

  isFull(now: number): boolean {
    return this.#fullAt <= now
  }
}

const BURST_MS = 2_000
