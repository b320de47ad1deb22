/**
 * Estimates the recent frequency of any number of items in fixed memory. Each item increments four shared counters, of
 * which the lowest has the fewest collisions. All counters are periodically halved, so that old popularity fades.
 * Source: count-min sketch (Cormode, Muthukrishnan, 2005) with the ageing of TinyLFU (Einziger, Friedman, Manes, 2017).
 */
export class FrequencySketch {
  readonly #counters: Uint8Array
  readonly #mask: number
  readonly #sampleSize: number
  #samplesSeen = 0

  /** `capacity` is the number of distinct items to estimate accurately. */
  constructor(capacity: number) {
    const width = 2 ** Math.ceil(Math.log2(Math.max(capacity * WIDTH, 16)))
    this.#counters = new Uint8Array(width)
    this.#mask = width - 1
    this.#sampleSize = capacity * SAMPLES
  }

  /** Counts one occurrence. `hash` must be well distributed over 32 bits. */
  increment(hash: number): void {
    for (let row = 0; row < ROWS; row++) {
      const at = this.#counterIndex(hash, row)
      const count = this.#counters[at] ?? 0
      if (count < COUNT_MAX) this.#counters[at] = count + 1
    }
    if (++this.#samplesSeen < this.#sampleSize) return
    this.#samplesSeen >>>= 1
    for (let at = 0; at <= this.#mask; at++) this.#counters[at] = (this.#counters[at] ?? 0) >>> 1
  }

  /** Estimates the hash's frequency, from 0 to 15. Collisions can only raise it. */
  estimate(hash: number): number {
    let lowest = COUNT_MAX
    for (let row = 0; row < ROWS; row++) {
      lowest = Math.min(lowest, this.#counters[this.#counterIndex(hash, row)] ?? 0)
    }
    return lowest
  }

  #counterIndex(hash: number, row: number): number {
    const mixed = Math.imul(hash ^ (hash >>> 15), SEEDS[row] ?? 1)
    return (mixed ^ (mixed >>> 16)) & this.#mask
  }
}

const ROWS = 4
const COUNT_MAX = 15
/** Counters per unit of `capacity`. */
const WIDTH = 8
/** The counters are halved when the occurrences reach `capacity` times this. */
const SAMPLES = 10
const SEEDS: readonly number[] = [0x9e3779b1, 0x85ebca77, 0xc2b2ae3d, 0x27d4eb2f]
