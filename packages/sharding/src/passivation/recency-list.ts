import { hashOf } from '../shard-id.ts'

/** An entity's node in a passivation strategy's linked lists. */
export class LruEntry {
  readonly entityId: string
  /** The hash of `entityId`. */
  readonly hash: number
  /** The list that currently contains this entity. */
  list: RecencyList | undefined
  newer: LruEntry | undefined
  older: LruEntry | undefined

  constructor(entityId: string) {
    this.entityId = entityId
    this.hash = hashOf(entityId)
  }
}

/** A linked list of entities, ordered by last use. All operations take constant time. */
export class RecencyList {
  /**
   * The number of messages that each entity in this list has received. `LeastFrequentlyUsed` keeps one list per count.
   */
  readonly useCount: number
  #newest: LruEntry | undefined
  #oldest: LruEntry | undefined
  #size = 0

  constructor(rank = 0) {
    this.useCount = rank
  }

  get size(): number {
    return this.#size
  }

  /** The most recently used entity. */
  get newest(): LruEntry | undefined {
    return this.#newest
  }

  /** The least recently used entity. */
  get oldest(): LruEntry | undefined {
    return this.#oldest
  }

  /** Makes `entry` this list's newest entry, unlinking it from any list first. */
  moveToNewest(entry: LruEntry): void {
    if (this.#newest === entry) return
    entry.list?.remove(entry)
    entry.list = this
    entry.older = this.#newest
    if (this.#newest === undefined) this.#oldest = entry
    else this.#newest.newer = entry
    this.#newest = entry
    this.#size++
  }

  /** Unlinks `entry`, which must be in this list. */
  remove(entry: LruEntry): void {
    const { newer, older } = entry
    if (newer === undefined) this.#newest = older
    else newer.older = older
    if (older === undefined) this.#oldest = newer
    else older.newer = newer
    entry.list = entry.newer = entry.older = undefined
    this.#size--
  }
}

/** Whether the entity has pending work, so that another should be evicted instead. */
export type HasWork = (entry: LruEntry) => boolean

/**
 * Searches up to `CANDIDATES_MAX` entities from `first` on for one without pending work, other than `newcomer`. Falls
 * back to `first`.
 */
export function findIdleVictim(
  first: LruEntry | undefined,
  direction: 'newer' | 'older',
  newcomer: LruEntry | undefined,
  hasWork: HasWork | undefined,
): LruEntry | undefined {
  let entry = first
  for (let left = CANDIDATES_MAX; entry !== undefined && left > 0; left--) {
    if (entry !== newcomer && hasWork?.(entry) !== true) return entry
    entry = entry[direction]
  }
  return first
}

const CANDIDATES_MAX = 16
