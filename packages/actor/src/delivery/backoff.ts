/** A delay that doubles up to a maximum. */
export class Backoff {
  readonly #minMs: number
  readonly #maxMs: number
  #nextMs: number

  constructor(minMs: number, maxMs: number) {
    this.#minMs = minMs
    this.#maxMs = maxMs
    this.#nextMs = minMs
  }

  get currentMs(): number {
    return this.#nextMs
  }

  get hasGrown(): boolean {
    return this.#nextMs > this.#minMs
  }

  grow(): void {
    this.#nextMs = Math.min(this.#nextMs * 2, this.#maxMs)
  }

  reset(): void {
    this.#nextMs = this.#minMs
  }
}
