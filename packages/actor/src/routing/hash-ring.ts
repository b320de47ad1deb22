import { outOfRange } from '../base/errors.ts'

/**
 * A consistent hash ring (Karger et al. 1997) of 32-bit numbers, with `virtualNodes` points per owner. A hash belongs
 * to the owner of the first point at or after it, so adding or removing an owner moves only that owner's hashes.
 *
 * The same names give the same ring everywhere, in any order.
 */
export class HashRing {
  /**
   * The points, grouped into buckets by the upper bits of their hashes. A bucket is in the order of the owners' names,
   * and is not sorted by hash: a router builds a ring after each change of its routees, and sorting would dominate that.
   */
  readonly #hashes: Uint32Array
  /** The index in `names` of each point's owner. */
  readonly #owners: Uint32Array
  /** The index of each bucket's first point, followed by the number of points. */
  readonly #starts: Uint32Array
  /** A hash shifted right by this many bits is its bucket. */
  readonly #shift: number

  /**
   * Builds a ring of 1 to 1,048,576 owners. More `virtualNodes` (>= 1) spread hashes more evenly, at 9 bytes per point.
   */
  constructor(names: readonly string[], virtualNodes: number) {
    if (names.length < 1 || names.length > OWNERS_MAX) {
      throw outOfRange(`a hash ring takes 1 to ${OWNERS_MAX} owners, got ${names.length}`)
    }
    const byName = names.map((name, place) => ({ name, place }))
    byName.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : a.place - b.place))
    const points = new Uint32Array(names.length * virtualNodes)
    let index = 0
    for (const { name } of byName) {
      const hash = hashOf(name)
      for (let i = 1; i <= virtualNodes; i++) points[index++] = virtualNodeHash(hash, i)
    }
    // A bucket holds four to eight points on average.
    const shift = Math.min(31, Math.clz32(points.length) + 3)
    const starts = new Uint32Array(2 ** (32 - shift) + 1)
    const hashes = new Uint32Array(points.length)
    const owners = new Uint32Array(points.length)
    for (let i = 0; i < points.length; i++) starts[points[i]! >>> shift]!++
    for (let bucket = 1; bucket < starts.length; bucket++) starts[bucket]! += starts[bucket - 1]!
    // Each entry is now its bucket's end. Filling the bucket backwards moves it to the start.
    for (const { place } of byName.toReversed()) {
      for (let left = virtualNodes; left > 0; left--) {
        const hash = points[--index]!
        const at = --starts[hash >>> shift]!
        hashes[at] = hash
        owners[at] = place
      }
    }
    this.#hashes = hashes
    this.#owners = owners
    this.#starts = starts
    this.#shift = shift
  }

  /** Returns the index in `names` of the owner of a 32-bit `hash`. */
  find(hash: number): number {
    const buckets = this.#starts.length - 1
    let bucket = hash >>> this.#shift
    let point = this.#lowestIn(bucket, hash)
    while (point < 0) point = this.#lowestIn(++bucket % buckets, 0)
    return this.#owners[point]!
  }

  /** Returns the index of the bucket's lowest point at or after `hash`, or -1. Of equal points, the first wins. */
  #lowestIn(bucket: number, hash: number): number {
    const hashes = this.#hashes
    let lowest = -1
    for (let i = this.#starts[bucket]!, end = this.#starts[bucket + 1]!; i < end; i++)
      if (hashes[i]! >= hash && (lowest < 0 || hashes[i]! < hashes[lowest]!)) lowest = i
    return lowest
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
export function virtualNodeHash(hash: number, i: number): number {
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
const OWNERS_MAX = 2 ** 20
