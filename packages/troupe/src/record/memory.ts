export interface Holder {
  /** Frees the memory, or returns false if it is still needed. */
  release(): boolean
}

/** A memory consumer's category. `Empty` is an entity without stored state. */
export type Kind = 'Cache' | 'Empty' | 'Stored'

export class Holding<H extends Holder = Holder> {
  readonly holder: H
  bytes = 0
  list: RecencyList | undefined
  older: Holding | undefined
  newer: Holding | undefined

  constructor(holder: H) {
    this.holder = holder
  }
}

/**
 * Keeps a node's entities and caches within a memory limit. Pure.
 *
 * Over the limit, it evicts entities without stored state, then other entities, then caches, in least recently used
 * order. Caches get at most a quarter of the limit, so reading a large collection evicts few entities.
 */
export class Memory {
  readonly bytesMax: number
  evictions = 0
  /**
   * The bytes by which waiting calls exceed their own memory budget. The memory limit is lowered by this amount, but
   * never below a quarter of `bytesMax`.
   */
  lent = 0
  readonly #lists: Readonly<Record<Kind, RecencyList>> = {
    Cache: new RecencyList(),
    Empty: new RecencyList(),
    Stored: new RecencyList(),
  }

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** The bytes in use. Busy entities can push this over `bytesMax`. */
  get bytes(): number {
    const { Cache, Empty, Stored } = this.#lists
    return Cache.bytes + Empty.bytes + Stored.bytes
  }

  get #isOverLimit(): boolean {
    return this.bytes > Math.max(this.bytesMax - this.lent, this.bytesMax / 4)
  }

  /**
   * Marks an entity or cache as most recently used, and sets its size. May evict any entity or cache, including this
   * one.
   */
  use(holding: Holding, kind: Kind, bytes: number): void {
    const { Cache, Empty, Stored } = this.#lists
    holding.list?.remove(holding)
    holding.bytes = bytes
    this.#lists[kind].add(holding)
    while (Cache.bytes > this.bytesMax / 4) this.#releaseOldest(Cache)
    if (!this.#isOverLimit) return
    this.evictions += this.#trim(Empty) + this.#trim(Stored)
    this.#trim(Cache)
  }

  free(holding: Holding): void {
    holding.list?.remove(holding)
  }

  *holders(kind: Kind): Iterable<Holder> {
    for (let each = this.#lists[kind].newest; each; each = each.older) yield each.holder
  }

  #trim(list: RecencyList): number {
    let [released, kept] = [0, 0]
    while (this.#isOverLimit && list.oldest !== undefined && kept < KEPT_MAX) {
      if (this.#releaseOldest(list)) released++
      else kept++
    }
    return released
  }

  /** Tries to evict the least recently used item. A busy item becomes the newest, so that another is tried next. */
  #releaseOldest(list: RecencyList): boolean {
    const oldest = list.oldest as Holding
    list.remove(oldest)
    if (oldest.holder.release()) return true
    list.add(oldest)
    return false
  }
}

/** Returns a string's size in V8: one byte per character, or two if any is outside Latin-1. */
export function heapBytesOf(text: string): number {
  return BEYOND_LATIN_1.test(text) ? 2 * text.length : text.length
}

class RecencyList {
  bytes = 0
  oldest: Holding | undefined
  newest: Holding | undefined

  add(holding: Holding): void {
    holding.list = this
    holding.older = this.newest
    if (this.newest === undefined) this.oldest = holding
    else this.newest.newer = holding
    this.newest = holding
    this.bytes += holding.bytes
  }

  remove(holding: Holding): void {
    const { older, newer } = holding
    if (older === undefined) this.oldest = newer
    else older.newer = newer
    if (newer === undefined) this.newest = older
    else newer.older = older
    holding.list = holding.older = holding.newer = undefined
    this.bytes -= holding.bytes
  }
}

/** This test is fast: V8 rejects one-byte strings without scanning them. */
const BEYOND_LATIN_1 = /[\u0100-\uFFFF]/
/** One trim gives up after this many holders refuse release. This bounds its cost while most entities have work. */
const KEPT_MAX = 8
