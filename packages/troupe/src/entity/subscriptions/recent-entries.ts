/** The newest entries of one stream, without a gap and bounded in size. Does no I/O. */
export class RecentEntries {
  #entries: string[] = []
  #characters = 0
  #last = 0

  /** Appends `entries`, whose last one has the sequence number `last`. */
  add(entries: readonly string[], last: number): void {
    if (last - entries.length !== this.#last) this.clear()
    this.#last = last
    for (const entry of entries) this.#characters += entry.length
    this.#entries = this.#entries.concat(entries)
    let dropped = 0
    while (this.#characters > CHARACTERS_MAX || this.#entries.length - dropped > ENTRIES_MAX)
      this.#characters -= (this.#entries[dropped++] as string).length
    if (dropped > 0) this.#entries = this.#entries.slice(dropped)
  }

  /** Returns the entries after sequence number `after`, or `[]` if any of them is not buffered. */
  since(after: number): readonly string[] {
    const count = this.#last - after
    if (count === this.#entries.length) return this.#entries
    return count > 0 && count < this.#entries.length ? this.#entries.slice(-count) : []
  }

  clear(): readonly string[] {
    const entries = this.#entries
    this.#entries = []
    this.#characters = 0
    return entries
  }
}

const CHARACTERS_MAX = 128 * 1024
const ENTRIES_MAX = 1_000
