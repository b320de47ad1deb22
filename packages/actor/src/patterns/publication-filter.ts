/** The publications that a subscriber has received: all numbers up to `last`, except the range [`gapFrom`, `gapTo`). */
interface Progress {
  last: number
  gapFrom: number
  gapTo: number
}

/**
 * Deduplicates numbered publications per subscriber, because several nodes may report the same subscriber. Each node
 * reports in order, but one with a new subscription can be ahead of the others. It performs no I/O.
 */
export class PublicationFilter {
  readonly #progress = new Map<string, Progress>()
  /** Publications up to this number are forgotten, and do not pass. */
  #floor = 0
  #highest = 0
  #nextFloor = 0

  get size(): number {
    return this.#progress.size
  }

  passes(subscriber: string, number: number): boolean {
    if (number <= this.#floor) return false
    this.#highest = Math.max(this.#highest, number)
    let had = this.#progress.get(subscriber)
    if (had === undefined) this.#progress.set(subscriber, (had = { last: 0, gapFrom: 0, gapTo: 0 }))
    if (number > had.last) {
      if (number > had.last + 1) [had.gapFrom, had.gapTo] = [had.last + 1, number]
      had.last = number
    } else if (number >= had.gapFrom && number < had.gapTo) had.gapFrom = number + 1
    else return false
    return true
  }

  /** Forgets the subscribers that have had nothing since the previous sweep. */
  sweep(): void {
    this.#floor = this.#nextFloor
    this.#nextFloor = this.#highest
    for (const [name, { last }] of this.#progress)
      if (last <= this.#floor) this.#progress.delete(name)
  }
}
