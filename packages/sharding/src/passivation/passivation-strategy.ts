import { type HasWork, preferIdle, RecencyList, type Slot } from './recency-list.ts'

/** Decides which entities end when more run on a node than should. */
export interface PassivationStrategy {
  /** An entity has started. Returns who has to make room, if there is none left; it counts as removed. */
  add(slot: Slot, hasWork?: HasWork): Slot | undefined
  /** A running entity got a message. */
  use(slot: Slot): void
  /** An entity ends for another reason. */
  remove(slot: Slot): void
}

/** Who got no message for the longest time goes first. One look at everything there is drives out all others. */
export class LeastRecentlyUsed implements PassivationStrategy {
  readonly #max: number
  readonly #running = new RecencyList()

  constructor(max: number) {
    this.#max = max
  }

  add(slot: Slot, hasWork?: HasWork): Slot | undefined {
    this.#running.use(slot)
    if (this.#running.size <= this.#max) return undefined
    const loser = preferIdle(this.#running.oldest, 'newer', slot, hasWork)
    if (loser !== undefined) this.#running.remove(loser)
    return loser
  }

  use(slot: Slot): void {
    this.#running.use(slot)
  }

  remove(slot: Slot): void {
    this.#running.remove(slot)
  }
}

/**
 * Who got a message last goes first, but for the one that has just started. For rounds through more entities
 * than there is room for: whose turn was a moment ago is needed again after all others.
 */
export class MostRecentlyUsed implements PassivationStrategy {
  readonly #max: number
  readonly #running = new RecencyList()

  constructor(max: number) {
    this.#max = max
  }

  add(slot: Slot, hasWork?: HasWork): Slot | undefined {
    const last = preferIdle(this.#running.newest, 'older', slot, hasWork)
    this.#running.use(slot)
    if (this.#running.size <= this.#max || last === undefined) return undefined
    this.#running.remove(last)
    return last
  }

  use(slot: Slot): void {
    this.#running.use(slot)
  }

  remove(slot: Slot): void {
    this.#running.remove(slot)
  }
}

/**
 * Who got the fewest messages since it started goes first; among equals, who got the last one the longest
 * ago. Who was popular once stays long after that has passed.
 *
 * Invariant: `#lowest` is the smallest number of messages that any entity got, while there are any.
 */
export class LeastFrequentlyUsed implements PassivationStrategy {
  readonly #max: number
  /** By number of messages; none of them is empty. */
  readonly #ranks = new Map<number, RecencyList>()
  #lowest = 1
  #size = 0

  constructor(max: number) {
    this.#max = max
  }

  add(slot: Slot, hasWork?: HasWork): Slot | undefined {
    const first = this.#size < this.#max ? undefined : this.#ranks.get(this.#lowest)?.oldest
    const loser = preferIdle(first, 'newer', slot, hasWork)
    this.#put(slot, 1)
    this.#lowest = 1
    this.#size++
    if (loser !== undefined) this.remove(loser)
    return loser
  }

  use(slot: Slot): void {
    const uses = slot.list?.rank ?? 0
    this.#put(slot, uses + 1)
    if (this.#dropIfEmpty(uses) && this.#lowest === uses) this.#lowest = uses + 1
  }

  remove(slot: Slot): void {
    const uses = slot.list?.rank ?? 0
    slot.list?.remove(slot)
    this.#size--
    // Not when somebody makes room: then a newcomer is the lowest already.
    if (this.#dropIfEmpty(uses) && this.#lowest === uses) {
      this.#lowest = Math.min(...this.#ranks.keys())
    }
  }

  #put(slot: Slot, uses: number): void {
    let rank = this.#ranks.get(uses)
    if (rank === undefined) this.#ranks.set(uses, (rank = new RecencyList(uses)))
    rank.use(slot)
  }

  #dropIfEmpty(uses: number): boolean {
    return this.#ranks.get(uses)?.size === 0 && this.#ranks.delete(uses)
  }
}
