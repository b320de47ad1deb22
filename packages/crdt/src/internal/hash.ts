/**
 * Hashes an entry to 64 bits, mixed well enough to combine entries by XOR. It is not cryptographic: a writer can force
 * collisions, but harms only values that it could overwrite anyway.
 */
export class EntryHash {
  high = 0
  low = 0

  reset(): this {
    this.high = HIGH_AT_FIRST
    this.low = LOW_AT_FIRST
    return this
  }

  text(text: string): this {
    let { high, low } = this
    for (let index = 0; index < text.length; index++) {
      const code = text.charCodeAt(index)
      high = Math.imul(high ^ code, HIGH_FACTOR)
      low = Math.imul(low ^ code, LOW_FACTOR)
    }
    this.high = high
    this.low = low
    return this.number(text.length)
  }

  /** Hashes an integer up to 2^53. */
  number(value: number): this {
    const upper = Math.floor(value / 0x1_0000_0000)
    this.high = scramble(Math.imul(this.high ^ value, HIGH_FACTOR) ^ upper)
    this.low = scramble(Math.imul(this.low ^ value, LOW_FACTOR) + upper)
    return this
  }

  /** Mixes all bits. Afterward, `high` and `low` hold the hash as signed integers. */
  finish(): this {
    const high = scramble(this.high ^ Math.imul(this.low, LOW_FACTOR))
    const low = scramble(this.low ^ Math.imul(this.high, HIGH_FACTOR))
    this.high = high
    this.low = low
    return this
  }
}

/** Returns a nonzero 32-bit hash of the bytes from `start` to `end`. */
export function hashBytes(bytes: DataView, start: number, end: number): number {
  let hash = end - start
  let at = start
  for (; at + 4 <= end; at += 4) {
    hash = Math.imul(hash ^ bytes.getInt32(at, true), LOW_FACTOR)
    hash ^= hash >>> 15
  }
  for (; at < end; at++) hash = Math.imul(hash ^ bytes.getUint8(at), LOW_FACTOR)
  return scramble(hash) || 1
}

/** Applies the MurmurHash3 finalizer (Appleby, public domain). */
function scramble(value: number): number {
  let mixed = value ^ (value >>> 16)
  mixed = Math.imul(mixed, 0x85ebca6b)
  mixed ^= mixed >>> 13
  mixed = Math.imul(mixed, 0xc2b2ae35)
  return mixed ^ (mixed >>> 16)
}

// All hash values are signed 32-bit integers, which the engine can store inline in an object.
const HIGH_AT_FIRST = 0x9e3779b9 | 0
const LOW_AT_FIRST = 0x243f6a88
const HIGH_FACTOR = 0x01000193
const LOW_FACTOR = 0x5bd1e995
