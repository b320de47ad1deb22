/** An inclusive range of integers. */
export interface Range {
  readonly from: number
  readonly to: number
}

/**
 * One replica's known sequence numbers, stored as sorted, non-adjacent ranges of positive integers. There is a single
 * range unless some numbers are still missing.
 */
export class DotRanges {
  #ranges: { from: number; to: number }[] = []

  get ranges(): readonly Range[] {
    return this.#ranges
  }

  /** The largest number, or 0 if empty. */
  get max(): number {
    return this.#ranges.at(-1)?.to ?? 0
  }

  has(number: number): boolean {
    const range = this.#ranges[this.#indexOf(number)]
    return range !== undefined && range.from <= number
  }

  /** Returns whether the set contains the entire range. */
  covers(from: number, to: number): boolean {
    const range = this.#ranges[this.#indexOf(from)]
    return range !== undefined && range.from <= from && range.to >= to
  }

  /** Adds the number after the largest one, or after `used` if that is larger, and returns it. */
  next(used: number = 0): number {
    const last = this.#ranges.at(-1)
    if (last !== undefined && last.to >= used) return ++last.to
    this.#ranges.push({ from: used + 1, to: used + 1 })
    return used + 1
  }

  add(from: number, to: number): void {
    const ranges = this.#ranges
    const last = ranges.at(-1)
    if (last !== undefined && last.to + 1 === from) {
      last.to = to
      return
    }
    // Merge all ranges that overlap or touch the new one.
    const first = this.#indexOf(from - 1)
    let end = first
    let joined = { from, to }
    for (
      let range = ranges[end];
      range !== undefined && range.from <= to + 1;
      range = ranges[end]
    ) {
      joined = { from: Math.min(joined.from, range.from), to: Math.max(joined.to, range.to) }
      end++
    }
    ranges.splice(first, end - first, joined)
  }

  /** Adds sorted ranges in bulk, because adding them individually can take quadratic time. */
  addAll(added: readonly Range[]): void {
    if (added.length < MANY) {
      for (const { from, to } of added) this.add(from, to)
      return
    }
    const all = [...this.#ranges, ...added].sort((a, b) => a.from - b.from)
    this.#ranges = []
    for (const { from, to } of all) {
      const last = this.#ranges.at(-1)
      if (last === undefined || last.to + 1 < from) this.#ranges.push({ from, to })
      else if (last.to < to) last.to = to
    }
  }

  /** Returns the ranges minus the numbers in `without`, which must be ascending. */
  except(without: readonly number[]): Range[] {
    const left: Range[] = []
    let next = 0
    for (const range of this.#ranges) {
      let { from } = range
      for (; next < without.length && (without[next] as number) <= range.to; next++) {
        const hole = without[next] as number
        if (hole < from) continue
        if (hole > from) left.push({ from, to: hole - 1 })
        from = hole + 1
      }
      if (from <= range.to) left.push({ from, to: range.to })
    }
    return left
  }

  /** Returns the index of the first range ending at or after `number`. */
  #indexOf(number: number): number {
    const ranges = this.#ranges
    let low = 0
    let high = ranges.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((ranges[middle] as Range).to < number) low = middle + 1
      else high = middle
    }
    return low
  }
}

const MANY = 16
