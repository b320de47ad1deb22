import type { Digest, Replica } from './crdt.ts'
import { DottedMap } from './dotted-map.ts'
import { ResettableCounter } from './resettable-counter.ts'

/** A read-only view of a map of counters. Do not update it while iterating. */
export interface ReadonlyPNCounterMap<K extends string> {
  /** The number of counters. */
  readonly size: number
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns the count for `key`, or undefined if it is absent. */
  get(key: K): number | undefined
  /** Returns whether `key` has a counter, even one at 0. */
  has(key: K): boolean
  /** Iterates over the keys, in no particular order. */
  keys(): IterableIterator<K>
  /** Iterates over `[key, count]` pairs, in `keys` order. */
  entries(): IterableIterator<[K, number]>
  /** Returns the counts as a plain object. */
  toJSON(): Record<K, number>
}

/**
 * A map of counters that go up and down. Removing a key undoes the counts that this replica has seen. Concurrent
 * counts survive, and restore the key.
 * Source: maps with embedded counters, as in Riak data types.
 */
export class PNCounterMap<K extends string>
  extends DottedMap<K, ResettableCounter>
  implements ReadonlyPNCounterMap<K>
{
  /** The type's name in messages and stores. */
  static readonly typeName = 'PNCounterMap'

  private constructor(replica: Replica) {
    super(replica, ResettableCounter)
  }

  /** Creates an empty instance that writes as `replica`. */
  static create<K extends string>(replica: Replica): PNCounterMap<K> {
    return new PNCounterMap<K>(replica)
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return PNCounterMap.typeName
  }

  get(key: K): number | undefined {
    return this.child(key)?.value
  }

  *entries(): Generator<[K, number]> {
    for (const [key, counter] of this.children()) yield [key, counter.value]
  }

  /** Adds `by`, a non-negative integer, to the key's counter. Throws `INVALID_INCREMENT` or `INVALID_MAP_KEY`. */
  increment(key: K, by = 1): void {
    this.modify(key, (counter) => counter.increment(by))
  }

  /**
   * Subtracts `by`, a non-negative integer, from the key's counter. Throws `INVALID_INCREMENT` or `INVALID_MAP_KEY`.
   */
  decrement(key: K, by = 1): void {
    this.modify(key, (counter) => counter.decrement(by))
  }

  toJSON(): Record<K, number> {
    return Object.fromEntries(this.entries()) as Record<K, number>
  }
}
