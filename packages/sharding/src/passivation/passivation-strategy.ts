import { type HasWork, preferIdle, RecencyList, type Slot } from './recency-list.ts'

/** Chooses the entities to passivate when a node exceeds `entitiesMax`. */
export interface PassivationStrategy {
  /** Adds a started entity. If that exceeds the limit, removes and returns the entity to passivate. */
  add(slot: Slot, hasWork?: HasWork): Slot | undefined
  /** Records a message to a running entity. */
  use(slot: Slot): void
  /** Removes an entity that stops without being chosen by `add`. */
  remove(slot: Slot): void
}

/** Prefers to passivate the least recently used entity. A scan over all ids displaces even frequently used ones. */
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
 * Prefers to passivate the most recently used entity, other than the new one. This suits cycles through more entities
 * than fit, where the one just used is needed last.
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
 * Passivates an entity with the fewest messages since it started, preferably the least recently used. Counts never
 * decay, so formerly popular entities linger.
 *
 * Invariant: while there are entities, `#lowest` is their smallest message count.
 */
export class LeastFrequentlyUsed implements PassivationStrategy {
  readonly #max: number
  /** The entities grouped by message count. No list is empty. */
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
    // This scan never runs during `add`, where the new entity already has the lowest count.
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
