import { customRandom, urlAlphabet } from 'nanoid'
import type { Random } from './platform.ts'

/** Returns unpredictable bytes for ids and keys. A simulation supplies a seeded source. */
export type Bytes = (count: number) => Uint8Array

/**
 * Generates fast random numbers with xoshiro128** (Blackman and Vigna 2018). Only `bytes` and `id`, which use a
 * stronger source, are suitable for secrets.
 */
export class Xoshiro128 implements Random {
  readonly #secureBytes: Bytes
  readonly #generateId: () => string
  #state0: number
  #state1: number
  #state2: number
  #state3: number

  constructor(seed: Uint32Array, bytes: Bytes) {
    this.#secureBytes = bytes
    this.#generateId = customRandom(urlAlphabet, 21, bytes)
    // All zeros is the one state xoshiro never leaves.
    this.#state0 = (seed[0] ?? 0) | 1
    this.#state1 = seed[1] ?? 0
    this.#state2 = seed[2] ?? 0
    this.#state3 = seed[3] ?? 0
  }

  next(): number {
    return this.#nextUint32() / 2 ** 32
  }

  below(bound: number): number {
    return Math.floor(this.next() * bound)
  }

  bytes(count: number): Uint8Array {
    return this.#secureBytes(count)
  }

  id(): string {
    return this.#generateId()
  }

  fork(_purpose: string): Random {
    const seed = new Uint32Array(4)
    const bytes = this.#secureBytes(16)
    for (let i = 0; i < 16; i++) seed[i >> 2] = ((seed[i >> 2] ?? 0) << 8) | (bytes[i] ?? 0)
    return new Xoshiro128(seed, this.#secureBytes)
  }

  #nextUint32(): number {
    const result = Math.imul(rotateLeft(Math.imul(this.#state1, 5), 7), 9) >>> 0
    const shifted = this.#state1 << 9
    this.#state2 ^= this.#state0
    this.#state3 ^= this.#state1
    this.#state1 ^= this.#state2
    this.#state0 ^= this.#state3
    this.#state2 ^= shifted
    this.#state3 = rotateLeft(this.#state3, 11)
    return result
  }
}

function rotateLeft(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits))
}
