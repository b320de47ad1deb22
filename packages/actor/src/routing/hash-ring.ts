import { outOfRange } from '../base/errors.ts'

/**
 * A consistent hash ring (Karger et al. 1997) of 32-bit numbers, with `virtualNodes` points per owner. A hash belongs
 * to the owner of the first point at or after it, so adding or removing an owner moves only that owner's hashes.
 *
 * The same names give the same ring everywhere, in any order.
 */
export class HashRing {
  /** The sorted points, each with its hash in the upper 32 bits and its owner's alphabetical rank below. */
  readonly #points: Float64Array
  /** Maps each owner's alphabetical rank to its index in `names`. */
  readonly #ownerIndexByRank: readonly number[]

  /**
   * Builds a ring of 1 to 1,048,576 owners. More `virtualNodes` (>= 1) spread hashes more evenly, at 8 bytes per point.
   */
  constructor(names: readonly string[], virtualNodes: number) {
    if (names.length < 1 || names.length > OWNERS_MAX) {
      throw outOfRange(`a hash ring takes 1 to ${OWNERS_MAX} owners, got ${names.length}`)
    }
    const byName = names.map((name, place) => ({ name, place }))
    byName.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : a.place - b.place))
    this.#ownerIndexByRank = byName.map(({ place }) => place)
    this.#points = new Float64Array(names.length * virtualNodes)
    let index = 0
    for (let rank = 0; rank < byName.length; rank++) {
      const hash = hashOf(byName[rank]?.name ?? '')
      for (let i = 1; i <= virtualNodes; i++) {
        this.#points[index++] = virtualNodeHash(hash, i) * OWNERS_MAX + rank
      }
    }
    this.#points.sort()
  }

  /** Returns the index in `names` of the owner of a 32-bit `hash`. */
  find(hash: number): number {
    const points = this.#points
    const wanted = hash * OWNERS_MAX
    let low = 0
    let high = points.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((points[middle] as number) < wanted) low = middle + 1
      else high = middle
    }
    const point = points[low === points.length ? 0 : low] as number
    return this.#ownerIndexByRank[point % OWNERS_MAX] as number
  }
}

/**
 * Hashes a string to 32 bits with FNV-1a (Fowler, Noll, Vo) over its UTF-16 code units. MurmurHash3's finalizer
 * (Appleby, public domain) follows, because FNV alone clusters similar strings. The result must never change, because
 * all nodes' rings must agree. It does not resist crafted collisions.
 */
export function hashOf(text: string): number {
  let hash = FNV_START
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), FNV_PRIME)
  return mixBits(hash ^ text.length)
}

/** Derives an owner's `i`-th point by adding golden-ratio increments to its hash and mixing. */
function virtualNodeHash(hash: number, i: number): number {
  return mixBits((hash + Math.imul(i, GOLDEN)) | 0)
}

function mixBits(word: number): number {
  let hash = Math.imul(word ^ (word >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

const FNV_START = 0x811c9dc5
const FNV_PRIME = 0x01000193
const GOLDEN = 0x9e3779b9
/** A 20-bit rank and a 32-bit hash fit exactly in a double. */
const OWNERS_MAX = 2 ** 20
