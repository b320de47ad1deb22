import type { Random } from '@troupe/actor'
import { Xoshiro128 } from '@troupe/actor/spi'
import { ActorError } from '@troupe/actor'

/**
 * A deterministic random generator: the same seed gives the same numbers, bytes and ids.
 *
 * Each fork's sequence depends only on the seed, its chain of `purpose` labels, and the number of earlier forks with
 * that label. Using one fork therefore never affects another.
 */
export class KeyedRandom implements Random {
  readonly #key: string
  readonly #numbers: Xoshiro128
  /** The fork count per purpose, allocated lazily because most generators never fork. */
  #forks: Map<string, number> | undefined

  constructor(seed: number | string) {
    const key = String(seed)
    this.#key = key
    let draws: Xoshiro128 | undefined
    const bytes = (count: number): Uint8Array => {
      const numbers = (draws ??= new Xoshiro128(wordsOf(`${key}/bytes`), noBytes))
      return Uint8Array.from({ length: count }, () => numbers.below(256))
    }
    this.#numbers = new Xoshiro128(wordsOf(key), bytes)
  }

  next(): number {
    return this.#numbers.next()
  }

  below(bound: number): number {
    return this.#numbers.below(bound)
  }

  bytes(count: number): Uint8Array {
    return this.#numbers.bytes(count)
  }

  id(): string {
    return this.#numbers.id()
  }

  fork(purpose: string): KeyedRandom {
    const forks = (this.#forks ??= new Map())
    const count = forks.get(purpose) ?? 0
    forks.set(purpose, count + 1)
    // The length prefix keeps keys unambiguous if `purpose` contains separators.
    return new KeyedRandom(`${this.#key}/${purpose.length}:${purpose}:${count}`)
  }
}

/** Hashes `text` into four seed words, using FNV-1a with different offsets. */
function wordsOf(text: string): Uint32Array {
  const bytes = utf8.encode(text)
  return Uint32Array.from([1, 2, 3, 4], (lane) => {
    let hash = FNV_START ^ Math.imul(lane, GOLDEN)
    for (const byte of bytes) hash = Math.imul(hash ^ byte, FNV_PRIME)
    return mixed(hash)
  })
}

/** Applies the MurmurHash3 finalizer, because FNV alone gives similar strings similar hashes. */
function mixed(word: number): number {
  let hash = Math.imul(word ^ (word >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

function noBytes(): never {
  throw new ActorError('INTERNAL_ERROR', 'broken invariant: bytes are drawn as numbers below 256')
}

const utf8 = new TextEncoder()
const FNV_START = 0x811c9dc5
const FNV_PRIME = 0x01000193
const GOLDEN = 0x9e3779b9
