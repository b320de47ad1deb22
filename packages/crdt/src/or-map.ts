import type { Digest, Replica } from './crdt.ts'
import type { Dotted, DottedType } from './dotted.ts'
import { DottedMap } from './dotted-map.ts'

/** A map of replicated values as readers see it. Do not change it while you go through it. */
export interface ReadonlyORMap<K extends string, V> {
  /** Keys that have a value. */
  readonly size: number
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** The value of `key`, to be read; undefined when there is nothing in it. */
  get(key: K): V | undefined
  /** True when `key` has a value. */
  has(key: K): boolean
  /** The keys that have a value, in no particular order. */
  keys(): IterableIterator<K>
  /** Keys with their values, in the order of `keys`. */
  entries(): IterableIterator<[K, V]>
  /** The entries as plain data. */
  toJSON(): Record<K, unknown>
}

/**
 * A map whose values are replicated values themselves, of one type: sets, registers, flags, counters, or
 * again maps. Writes to the same key are merged as the type says. Removing a key undoes all that is seen
 * of its value; what others write to it at the same time stays, and nothing but that.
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
  /** What nodes call the type; that of its values is part of it. */
  readonly typeName: string

  private constructor(replica: Replica, type: DottedType<V>, typeName: string) {
    super(replica, type)
    this.typeName = typeName
  }

  /** The type of maps whose values are of `type`. */
  static of<K extends string, V extends Dotted>(type: DottedType<V>): DottedType<ORMap<K, V>> {
    const typeName = `ORMap<${type.typeName}>`
    if (!mapTypes.has(type))
      mapTypes.set(type, {
        typeName,
        create: (replica) => new ORMap<K, V>(replica, type, typeName),
      })
    return mapTypes.get(type) as DottedType<ORMap<K, V>>
  }

  get(key: K): V | undefined {
    return this.child(key)
  }

  entries(): IterableIterator<[K, V]> {
    return this.children()
  }

  /**
   * Has `modify` change the value of `key`, a new one when there is none; returns what it returns. The
   * value is open to changes only while `modify` runs. Throws `INVALID_MAP_KEY` unless the key is a text of
   * 1 to 1000 characters.
   */
  update<R>(key: K, modify: (value: V) => R): R {
    return this.modify(key, modify)
  }

  toJSON(): Record<K, unknown> {
    const entries = [...this.entries()].map(([key, value]) => [key, value.toJSON()])
    return Object.fromEntries(entries) as Record<K, unknown>
  }
}

/** By the type of their values. Two objects with one name would count as different custom types. */
const mapTypes = new WeakMap<object, DottedType<Dotted>>()
