/** A semaphore with a first-in, first-out queue. */
export class Permits {
  readonly #max: number
  readonly #waiting: (() => void)[] = []
  #next = 0
  #taken = 0

  constructor(max: number) {
    this.#max = max
  }

  get waiting(): number {
    return this.#waiting.length - this.#next
  }

  /** Runs `work` once a permit is free. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#taken < this.#max) this.#taken++
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await work()
    } finally {
      this.#handOn()
    }
  }

  /** Passes the permit directly to the oldest waiter, so newcomers cannot take it. */
  #handOn(): void {
    const first = this.#waiting[this.#next]
    if (first === undefined) {
      this.#taken--
      return
    }
    this.#next++
    // Remove served waiters in bulk, because `shift` moves the whole array.
    if (this.#next * 2 >= this.#waiting.length) {
      this.#waiting.splice(0, this.#next)
      this.#next = 0
    }
    first()
  }
}
