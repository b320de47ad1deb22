import { hashOf } from '../shard-id.ts'

/** An entity in the eyes of a passivation strategy, which may put it where it likes. */
export class Slot {
  readonly entityId: string
  /** Of the id. */
  readonly hash: number
  /** Where it is, and its neighbours there. */
  list: RecencyList | undefined
  newer: Slot | undefined
  older: Slot | undefined

  constructor(entityId: string) {
    this.entityId = entityId
    this.hash = hashOf(entityId)
  }
}

/** Entities in the order in which they were last used. Everything takes the same short time at any size. */
export class RecencyList {
  /** For strategies with several lists. */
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

  /** The one that was used last. */
  get newest(): Slot | undefined {
    return this.#newest
  }

  /** The one that was used the longest ago. */
  get oldest(): Slot | undefined {
    return this.#oldest
  }

  /** Puts `slot`, which may be in this list, in another or in none, before all others. */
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

  /** Takes out `slot`, which is in this list. */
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

/** `first`, or if that has work, a near neighbour without any. Never `newcomer`. */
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
