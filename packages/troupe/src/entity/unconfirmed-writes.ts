/**
 * Tracks this node's entities that have a write with an unknown outcome. A tracked entity writes again when it next
 * loads. This raises its stored revision, so the store rejects the old write if that arrives late. Pure.
 *
 * The store already rejects writes from a shard's earlier owners. That does not help here, because an entity can stop
 * and reload under the same owner.
 */
export class UnconfirmedWrites {
  readonly #ids = new Set<string>()
  #characters = 0
  /** Until this time, any entity may be among those that did not fit in `#ids`. */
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
/**
 * How long every entity is assumed to have an unconfirmed write after `#ids` overflows. This exceeds the time for which
 * TCP retransmits a write.
 */
const OVERFLOW_MS = 3_600_000
