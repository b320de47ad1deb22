import { outOfRange } from '../errors.ts'

/**
 * Consistent hashing (Karger et al. 1997): a circle of 32-bit numbers on which every owner has
 * `virtualNodes` points. A hash belongs to the owner of the first point at or after it, so when an
 * owner comes or goes only the hashes in front of its points change hands.
 *
 * The same names give the same ring everywhere, whatever their order.
 */
export class HashRing {
  /** Point and rank in one number, sorted: the point in the upper 32 bits, the owner's rank by name below. */
  readonly #points: Float64Array
  /** The place, in the names as they were given, of each rank. */
  readonly #places: readonly number[]

  /** `names`: 1 to 1,048,576 owners. `virtualNodes` >= 1: more of them share more evenly and take 8 bytes each. */
  constructor(names: readonly string[], virtualNodes: number) {
    if (names.length < 1 || names.length > OWNERS_MAX) {
      throw outOfRange(`a hash ring takes 1 to ${OWNERS_MAX} owners, got ${names.length}`)
    }
    const byName = names.map((name, place) => ({ name, place }))
    byName.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : a.place - b.place))
    this.#places = byName.map(({ place }) => place)
    this.#points = new Float64Array(names.length * virtualNodes)
    let index = 0
    for (let rank = 0; rank < byName.length; rank++) {
      const hash = hashOf(byName[rank]?.name ?? '')
      for (let i = 1; i <= virtualNodes; i++) {
        this.#points[index++] = virtualNode(hash, i) * OWNERS_MAX + rank
      }
    }
    this.#points.sort()
  }

  /** The place of the owner of `hash`, a whole number of 32 bits. */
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
    return this.#places[point % OWNERS_MAX] as number
  }
}

/**
 * 32 bits of a text: FNV-1a (Fowler, Noll, Vo) over its UTF-16 code units, finished as MurmurHash3
 * is (Appleby, public domain), because FNV alone leaves similar texts close to each other. The same
 * on every node and in every version: rings of different nodes have to agree. Not for adversaries.
 */
export function hashOf(text: string): number {
  let hash = FNV_START
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), FNV_PRIME)
  return mixed(hash ^ text.length)
}

/** The `i`-th point of an owner: steps of the golden ratio, mixed. */
function virtualNode(hash: number, i: number): number {
  return mixed((hash + Math.imul(i, GOLDEN)) | 0)
}

function mixed(word: number): number {
  let hash = Math.imul(word ^ (word >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

const FNV_START = 0x811c9dc5
const FNV_PRIME = 0x01000193
const GOLDEN = 0x9e3779b9
/** 20 bits: with 32 of the hash a point still is a whole number that a double holds exactly. */
const OWNERS_MAX = 2 ** 20
