export interface Random {
  /** Returns a number in [0, 1). */
  next(): number
  /** Returns an integer in [0, bound). */
  below(bound: number): number
}

/**
 * A seeded generator with the same output on every machine: Chris Doty-Humphrey's "small fast counting" design, whose
 * counter prevents short cycles. Do not use it for secrets.
 */
export class SeededRandom implements Random {
  #a: number
  #b: number
  #c = 0
  #counter = 1

  constructor(seed: number) {
    this.#a = seed | 0
    this.#b = Math.floor(seed / 2 ** 32) | 0
    // Discard the first outputs, which are similar for nearby seeds.
    for (let i = 0; i < 12; i++) this.next()
  }

  next(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0
    this.#counter = (this.#counter + 1) | 0
    this.#a = this.#b ^ (this.#b >>> 9)
    this.#b = (this.#c + (this.#c << 3)) | 0
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0
    return (sum >>> 0) / 2 ** 32
  }

  below(bound: number): number {
    return Math.floor(this.next() * bound)
  }
}
