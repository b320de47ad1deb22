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
  readonly #progressBySubscriber = new Map<string, Progress>()
  /** Publications up to this number are forgotten, and do not pass. */
  #forgottenUpTo = 0
  #highestNumber = 0
  #highestAtLastSweep = 0

  get size(): number {
    return this.#progressBySubscriber.size
  }

  acceptIfNew(subscriber: string, number: number): boolean {
    if (number <= this.#forgottenUpTo) return false
    this.#highestNumber = Math.max(this.#highestNumber, number)
    let had = this.#progressBySubscriber.get(subscriber)
    if (had === undefined)
      this.#progressBySubscriber.set(subscriber, (had = { last: 0, gapFrom: 0, gapTo: 0 }))
    if (number > had.last) {
      if (number > had.last + 1) [had.gapFrom, had.gapTo] = [had.last + 1, number]
      had.last = number
    } else if (number >= had.gapFrom && number < had.gapTo) had.gapFrom = number + 1
    else return false
    return true
  }

  /** Forgets the subscribers that have had nothing since the previous sweep. */
  forgetIdleSubscribers(): void {
    this.#forgottenUpTo = this.#highestAtLastSweep
    this.#highestAtLastSweep = this.#highestNumber
    for (const [name, { last }] of this.#progressBySubscriber)
      if (last <= this.#forgottenUpTo) this.#progressBySubscriber.delete(name)
  }
}
