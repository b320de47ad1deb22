import type { Digest, Digests } from './crdt.ts'

/** The digest that a `DigestTree` stores on each item. Only the tree writes it. */
export interface Hashed {
  /** The digest's upper 32 bits; initially 0. */
  hashHigh: number
  /** The digest's lower 32 bits; initially 0. */
  hashLow: number
}

/**
 * A hash tree that two replicas can compare range by range. Items are ordered by id, a hash of their name that is the
 * same on every replica.
 *
 * Digests are combined by XOR, so an update takes constant time and every id range has a digest. Subdividing the ranges
 * that differ finds the items that differ. Only the root digest is maintained until a range is requested.
 */
export abstract class DigestTree<T extends Hashed> implements Digests {
  #high = 0
  #low = 0
  #cells: Cells<T> | undefined

  /** Returns every item. */
  protected abstract all(): Iterable<T>

  /** Returns the item's id, or undefined if it contributes only to the root digest. */
  protected abstract idOf(item: T): Digest | undefined

  /** The combined digest of all items. */
  get root(): Digest {
    return { high: this.#high >>> 0, low: this.#low >>> 0 }
  }

  /** How many items have an id. */
  get size(): number {
    return this.#built().size
  }

  /** Replaces an item's hash. */
  update(item: T, high: number, low: number): void {
    const difference = item.hashLow ^ low
    this.#high ^= item.hashHigh ^ high
    this.#low ^= difference
    item.hashHigh = high
    item.hashLow = low
    if (this.#cells === undefined) return
    const id = this.idOf(item)
    if (id !== undefined) this.#cells.digests[cellOf(this.#cells, id)]! ^= difference
  }

  /** Adds an item that has no hash yet. */
  add(item: T): void {
    const cells = this.#cells
    if (cells === undefined) return
    if (cells.size >= ITEMS_PER_CELL << cells.bits) this.#cells = undefined
    else put(cells, item, this.idOf(item))
  }

  /** Removes an item. */
  remove(item: T): void {
    this.update(item, 0, 0)
    const cells = this.#cells
    const id = cells && this.idOf(item)
    if (cells === undefined || id === undefined) return
    const items = cells.items[cellOf(cells, id)]
    const place = items?.indexOf(item) ?? -1
    if (items === undefined || place < 0) return
    items[place] = items[items.length - 1] as T
    items.pop()
    cells.size--
  }

  /** Finds an item by id. */
  find(id: Digest): T | undefined {
    const cells = this.#built()
    return cells.items[cellOf(cells, id)]?.find((item) => {
      const own = this.idOf(item)
      return own?.high === id.high && own.low === id.low
    })
  }

  isDivisible(bits: number): boolean {
    return bits + STEP_BITS <= this.#built().bits
  }

  divide(bits: number, prefix: number, into: number[]): void {
    const cells = this.#built()
    const start = into.length
    for (let part = 0; part < PARTS; part++) into.push(0)
    const rest = cells.bits - bits - STEP_BITS
    if (rest >= 0) {
      const first = prefix * 2 ** (cells.bits - bits)
      for (let cell = 0; cell < PARTS << rest; cell++) {
        into[start + (cell >>> rest)]! ^= cells.digests[first + cell] as number
      }
    } else {
      // The peer has more items, so it requested ranges smaller than this tree's cells.
      this.#each(bits, prefix, (item, id) => {
        into[start + ((id.high >>> (WORD_BITS - bits - STEP_BITS)) & (PARTS - 1))]! ^= item.hashLow
      })
    }
    for (let part = start; part < into.length; part++) into[part]! >>>= 0
  }

  list(bits: number, prefix: number, into: number[]): void {
    this.#each(bits, prefix, ({ hashHigh, hashLow }, id) => {
      if (hashHigh !== 0 || hashLow !== 0) into.push(id.high, id.low, hashHigh >>> 0, hashLow >>> 0)
    })
  }

  #each(bits: number, prefix: number, act: (item: T, id: Digest) => void): void {
    const cells = this.#built()
    const finer = cells.bits - bits
    const first = Math.floor(prefix * 2 ** finer)
    const end = finer > 0 ? first + 2 ** finer : first + 1
    for (let cell = first; cell < end; cell++) {
      for (const item of cells.items[cell] ?? []) {
        const id = this.idOf(item)
        if (id === undefined) continue
        if (finer >= 0 || Math.floor(id.high / 2 ** (WORD_BITS - bits)) === prefix) act(item, id)
      }
    }
  }

  #built(): Cells<T> {
    if (this.#cells !== undefined) return this.#cells
    const ids: (readonly [T, Digest])[] = []
    for (const item of this.all()) {
      const id = this.idOf(item)
      if (id !== undefined) ids.push([item, id])
    }
    let bits = 0
    while (ids.length >= (ITEMS_PER_CELL << bits) / 2) bits += STEP_BITS
    const cells: Cells<T> = {
      bits,
      digests: new Int32Array(1 << bits),
      items: Array.from({ length: 1 << bits }),
      size: 0,
    }
    for (const [item, id] of ids) {
      put(cells, item, id)
      cells.digests[cellOf(cells, id)]! ^= item.hashLow
    }
    this.#cells = cells
    return cells
  }
}

/** Items bucketed by the first `bits` bits of their ids, with each bucket's digest. */
interface Cells<T> {
  readonly bits: number
  readonly digests: Int32Array
  readonly items: (T[] | undefined)[]
  size: number
}

function cellOf({ bits }: { readonly bits: number }, id: Digest): number {
  return bits === 0 ? 0 : id.high >>> (WORD_BITS - bits)
}

function put<T>(cells: Cells<T>, item: T, id: Digest | undefined): void {
  if (id === undefined) return
  const cell = cellOf(cells, id)
  // `push` would reserve room for 17 items, where most cells have a few.
  cells.items[cell] = cells.items[cell]?.concat([item]) ?? [item]
  cells.size++
}

const WORD_BITS = 32
const STEP_BITS = 4
const PARTS = 1 << STEP_BITS
/** The average cell size at which cells are split. Large trees then average 1 to 16. */
const ITEMS_PER_CELL = 32
