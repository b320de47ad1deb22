import { hashOf } from '../shard-id.ts'

/** An entity's node in a passivation strategy's linked lists. */
export class Slot {
  readonly entityId: string
  /** The hash of `entityId`. */
  readonly hash: number
  /** The list that currently contains this entity. */
  list: RecencyList | undefined
  newer: Slot | undefined
  older: Slot | undefined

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
  readonly rank: number
  #newest: Slot | undefined
  #oldest: Slot | undefined
  #size = 0

  constructor(rank = 0) {
    this.rank = rank
  }

  get size(): number {
    return this.#size
  }

  /** The most recently used entity. */
  get newest(): Slot | undefined {
    return this.#newest
  }

  /** The least recently used entity. */
  get oldest(): Slot | undefined {
    return this.#oldest
  }

  /** Makes `slot` this list's newest entry, unlinking it from any list first. */
  use(slot: Slot): void {
    if (this.#newest === slot) return
    slot.list?.remove(slot)
    slot.list = this
    slot.older = this.#newest
    if (this.#newest === undefined) this.#oldest = slot
    else this.#newest.newer = slot
    this.#newest = slot
    this.#size++
  }

  /** Unlinks `slot`, which must be in this list. */
  remove(slot: Slot): void {
    const { newer, older } = slot
    if (newer === undefined) this.#newest = older
    else newer.older = older
    if (older === undefined) this.#oldest = newer
    else older.newer = newer
    slot.list = slot.newer = slot.older = undefined
    this.#size--
  }
}

/** Whether the entity has pending work, so that another should be evicted instead. */
export type HasWork = (slot: Slot) => boolean

/**
 * Searches up to `CANDIDATES_MAX` entities from `first` on for one without pending work, other than `newcomer`. Falls
 * back to `first`.
 */
export function preferIdle(
  first: Slot | undefined,
  direction: 'newer' | 'older',
  newcomer: Slot | undefined,
  hasWork: HasWork | undefined,
): Slot | undefined {
  let slot = first
  for (let left = CANDIDATES_MAX; slot !== undefined && left > 0; left--) {
    if (slot !== newcomer && hasWork?.(slot) !== true) return slot
    slot = slot[direction]
  }
  return first
}

const CANDIDATES_MAX = 16
