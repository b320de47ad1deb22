export interface Sample {
  readonly at: number
  readonly value: number
}

/**
 * Evenly spaced recorded values, repeated endlessly.
 *
 * A recording of up to six days is padded to whole days. A longer recording is padded to whole weeks, so that weekdays
 * stay aligned. The padding copies the value from a week earlier, or else from a day earlier. A value that is still
 * missing, as in a gap within the recording, repeats the previous value.
 */
export class TimeSeries {
  readonly #firstMs: number
  readonly #stepMs: number
  readonly #values: Float64Array

  /** Takes at least one sample, in any order. If several samples fall in one `stepMs` interval, the first is used. */
  constructor(samples: readonly Sample[], stepMs: number) {
    const times = samples.map((sample) => sample.at)
    // Start at a whole step, so that a lookup of a sample's hour returns that sample.
    this.#firstMs = Math.floor(least(times) / stepMs) * stepMs
    this.#stepMs = stepMs
    const days = Math.floor((most(times) - this.#firstMs) / DAY_MS) + 1
    const periodMs = (days < 7 ? days : 7 * Math.ceil(days / 7)) * DAY_MS
    this.#values = new Float64Array(periodMs / stepMs).fill(NaN)
    for (const { at, value } of samples) {
      const place = this.#placeOf(at)
      if (Number.isNaN(this.#values[place])) this.#values[place] = value
    }
    this.#fillGaps(this.#placeOf(most(times)))
  }

  at(ms: number): number {
    return this.#values[this.#placeOf(ms)] ?? 0
  }

  get mean(): number {
    return this.#values.reduce((sum, value) => sum + value, 0) / this.#values.length
  }

  map(change: (value: number, at: number) => number): TimeSeries {
    const samples = [...this.#values].map((value, place) => {
      const at = this.#firstMs + place * this.#stepMs
      return { at, value: change(value, at) }
    })
    return new TimeSeries(samples, this.#stepMs)
  }

  get length(): number {
    return this.#values.length
  }

  get firstMidnightMs(): number {
    return Math.ceil(this.#firstMs / DAY_MS) * DAY_MS
  }

  #placeOf(ms: number): number {
    const steps = Math.floor((ms - this.#firstMs) / this.#stepMs)
    const length = this.#values.length
    return ((steps % length) + length) % length
  }

  /** Fills the intervals that have no sample. The first interval always has one. */
  #fillGaps(last: number): void {
    for (let place = 1; place < this.#values.length; place++) {
      if (!Number.isNaN(this.#values[place])) continue
      const before = (ms: number): number | undefined => this.#values[place - ms / this.#stepMs]
      const repeated = place > last ? (before(WEEK_MS) ?? before(DAY_MS)) : undefined
      this.#values[place] = repeated ?? before(this.#stepMs) ?? 0
    }
  }
}

// Avoids `Math.min(...times)`, which could overflow the stack.
function least(times: readonly number[]): number {
  return times.reduce((a, b) => Math.min(a, b), Infinity)
}

function most(times: readonly number[]): number {
  return times.reduce((a, b) => Math.max(a, b), -Infinity)
}

const DAY_MS = 86_400_000
const WEEK_MS = 7 * DAY_MS
