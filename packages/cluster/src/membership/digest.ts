import type { Gossip } from './gossip.ts'
import { statusRank } from './member.ts'

/**
 * A view in 64 bit: equal for views with the same version and the same members in the same states, and
 * otherwise hardly ever. Nodes compare it instead of sending each other all they know. The first bits
 * count the steps that were made, so it also shows who probably knows more.
 */
export function digestOf({ members, version }: Gossip): Digest {
  let [high, low, total] = [members.size, 0, 0]
  for (const [key, { status, isReplaced }] of members) {
    const state = 2 * statusRank(status) + Number(isReplaced) + 1
    high ^= mixed(textHash(key), state)
    low ^= mixed(textHash(key, HASH_LOW), state)
  }
  for (const [writer, steps] of version.entries()) {
    const hash = textHash(writer)
    high ^= mixed(hash, steps)
    low ^= mixed(hash ^ HASH_LOW, steps)
    total += steps
  }
  return [(total % STEPS_MAX) * STEPS_UNIT + (high & (STEPS_UNIT - 1)), low >>> 0]
}

/** Two numbers of 32 bit. */
export type Digest = readonly [number, number]

export function isSameDigest(a: Digest, b: Digest): boolean {
  return a[0] === b[0] && a[1] === b[1]
}

/** Whether more steps led to `a` than to `b`. A hint: steps of removed members are not counted any more. */
export function looksNewer(a: Digest, b: Digest): boolean {
  const more = Math.floor(a[0] / STEPS_UNIT) - Math.floor(b[0] / STEPS_UNIT)
  const ahead = (more + STEPS_MAX) % STEPS_MAX
  return ahead > 0 && ahead < STEPS_MAX / 2
}

/** FNV-1a from any start: 32 bit, signed, because the host keeps those without a box around them. */
export function textHash(text: string, start: number = HASH_HIGH): number {
  let hash = start
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

/** Spreads a hash and a small number over 32 bit, signed, so that XOR over many of them tells sets apart. */
export function mixed(hash: number, value: number): number {
  let x = Math.imul(hash ^ 0x9e3779b9, 0x85ebca6b) ^ Math.imul(value + 1, 0xc2b2ae35)
  x ^= x >>> 15
  x = Math.imul(x, 0x27d4eb2f)
  return x ^ (x >>> 13)
}

/** Steps are counted up to here, and then from 0 on again. */
const STEPS_MAX = 2 ** 12
const STEPS_UNIT = 2 ** 20
export const HASH_HIGH = 0x811c9dc5
export const HASH_LOW = 0x050c5d1f
