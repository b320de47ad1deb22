/** Detects application objects that were mutated after being written to a CRDT. */
import type { Crdt } from './crdt.ts'
import { Dotted, dotsIn } from './dotted.ts'
import { GSet } from './g-set.ts'
import { IVar, setIn } from './i-var.ts'
import { isObject, measureValue } from './internal/stamped.ts'
import { LWWMap } from './lww-map.ts'
import { contentIn, LWWRegister } from './lww-register.ts'

/** An entry of a map, an element of a set, or the content of a register. */
export interface HeldValue {
  readonly value: unknown
  /** The hash of the value as it was first encoded or received; 0 until then. */
  valueHash: number
  readonly isLive?: boolean
  readonly key?: string
  readonly path?: readonly string[]
}

interface Finding {
  readonly isChanged: boolean
  /** The object's current hash. Like `bytes`, it is 0 for a primitive or a removal. */
  readonly hash: number
  readonly bytes: number
}

/**
 * Iterates over a CRDT's application values, skipping any written during the iteration. Yields nothing for counters and
 * custom types.
 */
export function heldValues(crdt: Crdt): Iterable<HeldValue> {
  if (crdt instanceof LWWMap) return crdt['index'].walk()
  if (crdt instanceof GSet) return crdt['index'].walk()
  if (crdt instanceof IVar) return heldValues(setIn(crdt))
  if (crdt instanceof LWWRegister) return contentIn(crdt)
  return crdt instanceof Dotted ? dotsIn(crdt) : []
}

/** Encodes the value again, and compares its hash. A value that has no hash yet gets one. */
export function examine(held: HeldValue): Finding {
  if (held.isLive === false || !isObject(held.value)) return { isChanged: false, hash: 0, bytes: 0 }
  const { hash, bytes } = measureValue(held.value)
  held.valueHash ||= hash
  return { isChanged: hash === 0 || hash !== held.valueHash, hash, bytes }
}

/** Returns a value's key path in a map, or undefined in a set or register. */
export function entryName(crdt: Crdt, held: HeldValue): string | undefined {
  return crdt instanceof LWWMap ? held.key : held.path?.join('/') || undefined
}
