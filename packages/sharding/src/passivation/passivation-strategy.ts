import { type HasWork, findIdleVictim, RecencyList, type LruEntry } from './recency-list.ts'

/** Chooses the entities to passivate when a node exceeds `entitiesMax`. */
export interface PassivationStrategy {
  /** Adds a started entity. If that exceeds the limit, removes and returns the entity to passivate. */
  add(entry: LruEntry, hasWork?: HasWork): LruEntry | undefined
  /** Records a message to a running entity. */
  touch(entry: LruEntry): void
  /** Removes an entity that stops without being chosen by `add`. */
  remove(entry: LruEntry): void
}

/** Prefers to passivate the least recently used entity. A scan over all ids displaces even frequently used ones. */
export class LeastRecentlyUsed implements PassivationStrategy {
  readonly #entitiesMax: number
  readonly #byRecency = new RecencyList()

  constructor(max: number) {
    this.#entitiesMax = max
  }

  add(entry: LruEntry, hasWork?: HasWork): LruEntry | undefined {
    this.#byRecency.moveToNewest(entry)
    if (this.#byRecency.size <= this.#entitiesMax) return undefined
    const victim = findIdleVictim(this.#byRecency.oldest, 'newer', entry, hasWork)
    if (victim !== undefined) this.#byRecency.remove(victim)
    return victim
  }

  touch(entry: LruEntry): void {
    this.#byRecency.moveToNewest(entry)
  }

  remove(entry: LruEntry): void {
    this.#byRecency.remove(entry)
  }
}

/**
 * Prefers to passivate the most recently used entity, other than the new one. This suits cycles through more entities
 * than fit, where the one just used is needed last.
 */
export class MostRecentlyUsed implements PassivationStrategy {
  readonly #entitiesMax: number
  readonly #byRecency = new RecencyList()

  constructor(max: number) {
    this.#entitiesMax = max
  }

  add(entry: LruEntry, hasWork?: HasWork): LruEntry | undefined {
    const last = findIdleVictim(this.#byRecency.newest, 'older', entry, hasWork)
    this.#byRecency.moveToNewest(entry)
    if (this.#byRecency.size <= this.#entitiesMax || last === undefined) return undefined
    this.#byRecency.remove(last)
    return last
  }

  touch(entry: LruEntry): void {
    this.#byRecency.moveToNewest(entry)
  }

  remove(entry: LruEntry): void {
    this.#byRecency.remove(entry)
  }
}

/**
 * Passivates an entity with the fewest messages since it started, preferably the least recently used. Counts never
 * decay, so formerly popular entities linger.
 *
 * Invariant: while there are entities, `#fewestUses` is their smallest message count.
 */
export class LeastFrequentlyUsed implements PassivationStrategy {
  readonly #entitiesMax: number
  /** The entities grouped by message count. No list is empty. */
  readonly #listsByUses = new Map<number, RecencyList>()
  #fewestUses = 1
  #size = 0

  constructor(max: number) {
    this.#entitiesMax = max
  }

  add(entry: LruEntry, hasWork?: HasWork): LruEntry | undefined {
    const first =
      this.#size < this.#entitiesMax ? undefined : this.#listsByUses.get(this.#fewestUses)?.oldest
    const victim = findIdleVictim(first, 'newer', entry, hasWork)
    this.#moveToList(entry, 1)
    this.#fewestUses = 1
    this.#size++
    if (victim !== undefined) this.remove(victim)
    return victim
  }

  touch(entry: LruEntry): void {
    const uses = entry.list?.useCount ?? 0
    this.#moveToList(entry, uses + 1)
    if (this.#dropListIfEmpty(uses) && this.#fewestUses === uses) this.#fewestUses = uses + 1
  }

  remove(entry: LruEntry): void {
    const uses = entry.list?.useCount ?? 0
    entry.list?.remove(entry)
    this.#size--
    // This scan never runs during `add`, where the new entity already has the lowest count.
    if (this.#dropListIfEmpty(uses) && this.#fewestUses === uses) {
      this.#fewestUses = Math.min(...this.#listsByUses.keys())
    }
  }

  #moveToList(entry: LruEntry, uses: number): void {
    let rank = this.#listsByUses.get(uses)
    if (rank === undefined) this.#listsByUses.set(uses, (rank = new RecencyList(uses)))
    rank.moveToNewest(entry)
  }

  #dropListIfEmpty(uses: number): boolean {
    return this.#listsByUses.get(uses)?.size === 0 && this.#listsByUses.delete(uses)
  }
}
