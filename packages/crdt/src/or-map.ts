import type { CrdtType, Digest, Replica } from './crdt.ts'
import type { Dotted } from './dotted.ts'
import { DottedMap } from './dotted-map.ts'

/** A read-only view of a map of replicated values. Do not update it while iterating. */
export interface ReadonlyORMap<K extends string, V> {
  /** The number of entries. */
  readonly size: number
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns the nested CRDT for reading, or undefined if it is empty. */
  get(key: K): V | undefined
  /** Returns whether `key` has a value. */
  has(key: K): boolean
  /** Iterates over the keys, in no particular order. */
  keys(): IterableIterator<K>
  /** Iterates over `[key, value]` pairs, in `keys` order. */
  entries(): IterableIterator<[K, V]>
  /** Returns the entries as plain data. */
  toJSON(): Record<K, unknown>
}

/**
 * A map of nested CRDTs of one type: sets, registers, flags, counters or maps. Writes to the same key merge by that
 * type's rules. Removing a key undoes the writes that this replica has seen; only concurrent writes survive.
 * Source: maps of causal data types (Almeida, Shoker, Baquero, 2018), as in Riak data types.
 *
 * ```ts
 * const carts = ORMap.of<string, ORSet<string>>(ORSet).create(replica)
 * carts.update('ada', (cart) => cart.add('apple'))
 * ```
 */
export class ORMap<K extends string, V extends Dotted>
  extends DottedMap<K, V>
  implements ReadonlyORMap<K, V>
{
  /** The type's name in messages and stores, such as `ORMap<ORSet>`. */
  readonly typeName: string

  private constructor(replica: Replica, type: CrdtType<V>, typeName: string) {
    super(replica, type)
    this.typeName = typeName
  }

  /** Returns the type of maps whose values are of `type`. */
  static of<K extends string, V extends Dotted>(type: CrdtType<V>): CrdtType<ORMap<K, V>> {
    const typeName = `ORMap<${type.typeName}>`
    if (!mapTypes.has(type))
      mapTypes.set(type, {
        typeName,
        create: (replica) => new ORMap<K, V>(replica, type, typeName),
      })
    return mapTypes.get(type) as CrdtType<ORMap<K, V>>
  }

  get(key: K): V | undefined {
    return this.child(key)
  }

  entries(): IterableIterator<[K, V]> {
    return this.children()
  }

  /**
   * Calls `modify` with the value of `key`, created if needed, and returns the result. The value is writable only
   * during the call. Throws `INVALID_MAP_KEY` unless the key has 1 to 1,000 characters.
   */
  update<R>(key: K, modify: (value: V) => R): R {
    return this.modify(key, modify)
  }

  toJSON(): Record<K, unknown> {
    const entries = [...this.entries()].map(([key, value]) => [key, value.toJSON()])
    return Object.fromEntries(entries) as Record<K, unknown>
  }
}

/** Map types, cached by nested type. Two objects with one name would count as different custom types. */
const mapTypes = new WeakMap<object, CrdtType<Dotted>>()
