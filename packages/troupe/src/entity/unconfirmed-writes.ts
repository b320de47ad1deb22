/**
 * The entities that have stopped on this node while one of their writes could still land. Pure.
 *
 * A shard keeps its epoch when an entity is passivated, so the next load does not fence such a write.
 */
export class UnconfirmedWrites {
  readonly #ids = new Set<string>()
  #characters = 0
  /** Until this time, any entity may be among those that did not fit. */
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

  /** Whether the entity has to fence an earlier write. The caller takes over that duty. */
  take(id: string, now: number): boolean {
    if (!this.#ids.delete(id)) return now < this.#overflowEndsAt
    this.#characters -= id.length
    return true
  }
}

const CHARACTERS_MAX = 1024 * 1024
/** Longer than a connection keeps retransmitting a request. */
const OVERFLOW_MS = 3_600_000
