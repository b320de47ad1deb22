/**
 * Tracks this node's entities that have a write with an unknown outcome. When such an entity next loads, it fences that
 * write: it writes again, so that the store rejects the old write if it arrives late. Pure.
 *
 * The store's check of the shard's ownership epoch would not reject the old write, because passivating an entity does
 * not change the epoch.
 */
export class UnconfirmedWrites {
  readonly #ids = new Set<string>()
  #characters = 0
  /** Until this time, every entity is assumed to have an unconfirmed write, because `#ids` overflowed. */
  #overflowEndsAt = -Infinity

  add(id: string, now: number): void {
    if (this.#ids.has(id)) return
    this.#ids.add(id)
    this.#characters += id.length
    if (this.#characters <= CHARACTERS_MAX) return
    this.#ids.clear()
    this.#characters = 0
    this.#overflowEndsAt = now + OVERFLOW_MS
  }

  /** Returns whether the entity may have an unconfirmed write, and stops tracking the entity. */
  take(id: string, now: number): boolean {
    if (!this.#ids.delete(id)) return now < this.#overflowEndsAt
    this.#characters -= id.length
    return true
  }
}

const CHARACTERS_MAX = 1024 * 1024
/** After an overflow, all loads fence earlier writes for this long. TCP stops retransmitting a write sooner. */
const OVERFLOW_MS = 3_600_000
