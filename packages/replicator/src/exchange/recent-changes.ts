/**
 * Notes where each key's recent changes begin, so that an evicted node knows what the others may lack.
 *
 * Invariant: a change stays noted for at least one whole period, and until a period ends with all members up to date.
 */
export class RecentChanges<Key> {
  /** Each key's change number before its first change of the current period. */
  #current = new Map<Key, number>()
  #previous = new Map<Key, number>()

  /** Notes the changes of `key` after the change number `since`. */
  note(key: Key, since: number): void {
    if (!this.#current.has(key)) this.#current.set(key, since)
  }

  /** Begins a period, and drops the notes of the one before the last. Call it only if all members have those changes. */
  beginPeriod(): void {
    this.#previous = this.#current
    this.#current = new Map()
  }

  /** Yields each key with the change number after which its noted changes begin. */
  *[Symbol.iterator](): Generator<readonly [Key, number]> {
    yield* this.#previous
    for (const note of this.#current) if (!this.#previous.has(note[0])) yield note
  }
}
