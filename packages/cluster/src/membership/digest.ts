import type { Gossip } from './gossip.ts'
import { statusRank } from './member.ts'

/**
 * Hashes a view's version and member states into 64 bits, which nodes compare instead of exchanging whole views. The
 * top 12 bits count the view's changes, to indicate which view is probably newer.
 */
export function digestOf({ members, version }: Gossip): Digest {
  let [high, low, total] = [members.size, 0, 0]
  for (const [key, { status, isReplaced }] of members) {
    const state = 2 * statusRank(status) + Number(isReplaced) + 1
    high ^= mixHash(textHash(key), state)
    low ^= mixHash(textHash(key, HASH_LOW), state)
  }
  for (const [writer, steps] of version.entries()) {
    const hash = textHash(writer)
    high ^= mixHash(hash, steps)
    low ^= mixHash(hash ^ HASH_LOW, steps)
    total += steps
  }
  return [(total % STEPS_MAX) * STEPS_UNIT + (high & (STEPS_UNIT - 1)), low >>> 0]
}

/** A view's hash, as two 32-bit numbers. */
export type Digest = readonly [number, number]

export function isSameDigest(a: Digest, b: Digest): boolean {
  return a[0] === b[0] && a[1] === b[1]
}

/** Whether `a` has more changes than `b`. This is only a hint, since changes by removed members no longer count. */
export function looksNewer(a: Digest, b: Digest): boolean {
  const more = Math.floor(a[0] / STEPS_UNIT) - Math.floor(b[0] / STEPS_UNIT)
  const ahead = (more + STEPS_MAX) % STEPS_MAX
  return ahead > 0 && ahead < STEPS_MAX / 2
}

/** Computes the 32-bit FNV-1a hash from `start`. It is signed, because V8 stores such integers unboxed. */
export function textHash(text: string, start: number = HASH_HIGH): number {
  let hash = start
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

/** Mixes a hash and a small number into a signed 32-bit value, suitable for hashing a set by XOR. */
export function mixHash(hash: number, value: number): number {
  let x = Math.imul(hash ^ 0x9e3779b9, 0x85ebca6b) ^ Math.imul(value + 1, 0xc2b2ae35)
  x ^= x >>> 15
  x = Math.imul(x, 0x27d4eb2f)
  return x ^ (x >>> 13)
}

/** The digest's change counter wraps around at this value. */
const STEPS_MAX = 2 ** 12
const STEPS_UNIT = 2 ** 20
export const HASH_HIGH = 0x811c9dc5
export const HASH_LOW = 0x050c5d1f
