import type { Random } from '@troupe/actor'
import { Xoshiro128 } from '@troupe/actor/spi'
import { ActorError } from '@troupe/actor'

/**
 * Chance that repeats: the same seed gives the same numbers, bytes and ids.
 *
 * A fork draws from a sequence of its own, which depends on the seed, the purposes on the way to it,
 * and how many forks had the same purpose before. Draws for one purpose therefore do not change when
 * those for another are added or removed.
 */
export class KeyedRandom implements Random {
  readonly #key: string
  readonly #numbers: Xoshiro128
  /** How many there were for each purpose; most draw for themselves and have none. */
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
    // With its length in front no purpose can look like two.
    return new KeyedRandom(`${this.#key}/${purpose.length}:${purpose}:${count}`)
  }
}

/** Four words for a generator, each a hash of the whole text (FNV-1a with a different start, mixed at the end). */
function wordsOf(text: string): Uint32Array {
  const bytes = utf8.encode(text)
  return Uint32Array.from([1, 2, 3, 4], (lane) => {
    let hash = FNV_START ^ Math.imul(lane, GOLDEN)
    for (const byte of bytes) hash = Math.imul(hash ^ byte, FNV_PRIME)
    return mixed(hash)
  })
}

/** Spreads every bit over the whole word (the finish of MurmurHash3): FNV alone leaves similar texts similar. */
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
