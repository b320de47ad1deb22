interface Named {
  readonly name: string
}

/**
 * Finds the entries of a Map whose names start with a prefix, in the Map's order.
 *
 * It lists the entries in that order, in blocks. A full block is sorted by name once, and then needs only a binary
 * search. Each search sorts at most one block, so that none takes much longer than a scan. The first search of a large
 * Map creates the blocks, and until then a new entry costs nothing.
 */
export class PrefixIndex<T extends Named> {
  readonly #entries: ReadonlyMap<string, T>
  readonly #blockSize: number
  #blocks: Block<T>[] | undefined
  /** The number of entries in `#blocks` that the Map no longer has. */
  #removedCount = 0

  /** `entries` are keyed by name. An entry that was removed must not be added again. */
  constructor(entries: ReadonlyMap<string, T>, blockSize: number = BLOCK_SIZE) {
    this.#entries = entries
    this.#blockSize = blockSize
  }

  onAdded(entry: T): void {
    if (this.#blocks === undefined) return
    const last = this.#blocks.at(-1)
    if (last !== undefined && last.entries.length < this.#blockSize) last.entries.push(entry)
    else this.#blocks.push(new Block([entry]))
  }

  /** Discards the blocks once a fifth of their entries are removed, to release the memory of those. */
  onRemoved(): void {
    if (this.#blocks === undefined || ++this.#removedCount * 4 < this.#entries.size) return
    this.#blocks = undefined
    this.#removedCount = 0
  }

  find(prefix: string): T[] {
    if (this.#blocks === undefined) {
      const all = [...this.#entries.values()]
      if (all.length < this.#blockSize) return new Block(all).find(prefix)
      this.#blocks = []
      for (let start = 0; start < all.length; start += this.#blockSize)
        this.#blocks.push(new Block(all.slice(start, start + this.#blockSize)))
    }
    const unsorted = this.#blocks.find((block) => !block.isSorted)
    if (unsorted?.entries.length === this.#blockSize) unsorted.sort()
    return this.#blocks
      .flatMap((block) => block.find(prefix))
      .filter((entry) => this.#entries.get(entry.name) === entry)
  }
}

class Block<T extends Named> {
  readonly entries: T[]
  /** The positions in `entries`, in the order of the names. Undefined until `sort`. */
  #byName: Uint16Array | undefined

  constructor(entries: T[]) {
    this.entries = entries
  }

  get isSorted(): boolean {
    return this.#byName !== undefined
  }

  sort(): void {
    this.#byName = Uint16Array.from(this.entries.keys()).sort((a, b) =>
      this.#nameAt(a) < this.#nameAt(b) ? -1 : 1,
    )
  }

  /** Returns the matches in the order of `entries`. */
  find(prefix: string): T[] {
    const byName = this.#byName
    if (byName === undefined) return this.entries.filter(({ name }) => name.startsWith(prefix))
    let start = 0
    for (let end = byName.length; start < end;) {
      const middle = (start + end) >>> 1
      if (this.#nameAt(byName[middle] as number) < prefix) start = middle + 1
      else end = middle
    }
    let end = start
    while (end < byName.length && this.#nameAt(byName[end] as number).startsWith(prefix)) end++
    if (end === start) return []
    return Array.from(byName.slice(start, end).sort(), (position) => this.entries[position] as T)
  }

  #nameAt(position: number): string {
    return (this.entries[position] as T).name
  }
}

/** Sorting this many names takes about a millisecond. */
const BLOCK_SIZE = 1_024
