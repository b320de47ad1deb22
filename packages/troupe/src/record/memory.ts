/** What holds memory on a node: an entity, or one of its caches. */
export interface Holder {
  /** Gives the memory up. False if that is not possible now. */
  release(): boolean
}

/** `Empty` is an entity without a stored state. */
export type Kind = 'Cache' | 'Empty' | 'Stored'

/** The entry of one holder in `Memory`. */
export class Holding<H extends Holder = Holder> {
  readonly holder: H
  bytes = 0
  /** Undefined while it holds nothing. */
  list: RecencyList | undefined
  older: Holding | undefined
  newer: Holding | undefined

  constructor(holder: H) {
    this.holder = holder
  }
}

/**
 * Keeps the entities and caches of a node within one number of bytes. Pure.
 *
 * Beyond it, holders are released, least recently used first: entities without a state, then the other entities, and
 * then caches. Caches never take more than a quarter, so that reading one large collection passivates few entities.
 */
export class Memory {
  readonly bytesMax: number
  /** Entities that were released to make room. */
  evictions = 0
  /** The part of `bytesMax` that waiting calls have taken, beyond their own limit. */
  lent = 0
  readonly #lists: Readonly<Record<Kind, RecencyList>> = {
    Cache: new RecencyList(),
    Empty: new RecencyList(),
    Stored: new RecencyList(),
  }

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** Exceeds `bytesMax` while the entities that hold it have work. */
  get bytes(): number {
    const { Cache, Empty, Stored } = this.#lists
    return Cache.bytes + Empty.bytes + Stored.bytes
  }

  get #isOverLimit(): boolean {
    return this.bytes > Math.max(this.bytesMax - this.lent, this.bytesMax / 4)
  }

  /** Records a use and the size after it. This can release any holder, including this one. */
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

  /** Most recently used first. */
  *holders(kind: Kind): Iterable<Holder> {
    for (let each = this.#lists[kind].newest; each; each = each.older) yield each.holder
  }

  /** Returns the number of released holders. */
  #trim(list: RecencyList): number {
    let [released, kept] = [0, 0]
    while (this.#isOverLimit && list.oldest !== undefined && kept < KEPT_MAX) {
      if (this.#releaseOldest(list)) released++
      else kept++
    }
    return released
  }

  /** A holder that is still needed counts as used, so that the next search starts behind it. */
  #releaseOldest(list: RecencyList): boolean {
    const oldest = list.oldest as Holding
    list.remove(oldest)
    if (oldest.holder.release()) return true
    list.add(oldest)
    return false
  }
}

/** The bytes that V8 takes for a string: one for each character, or two if any is outside Latin-1. */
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

/** V8 rejects a one-byte string without reading it. */
const BEYOND_LATIN_1 = /[\u0100-\uFFFF]/
/** Bounds the cost of one use while most entities have work. */
const KEPT_MAX = 8
