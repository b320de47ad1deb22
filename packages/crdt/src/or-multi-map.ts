import type { Digest, Replica } from './crdt.ts'
import { DottedMap } from './dotted-map.ts'
import { ORSet, type ReadonlyORSet } from './or-set.ts'

/** A read-only view of a map of sets. Do not update it while iterating. */
export interface ReadonlyORMultiMap<K extends string, E> {
  /** The number of keys with elements. */
  readonly size: number
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns the elements of `key`, or undefined if there are none. */
  get(key: K): ReadonlyORSet<E> | undefined
  /** Returns whether `key` has any elements. */
  has(key: K): boolean
  /** Iterates over the keys with elements, in no particular order. */
  keys(): IterableIterator<K>
  /** Iterates over `[key, elements]` pairs, in `keys` order. */
  entries(): IterableIterator<[K, ReadonlyORSet<E>]>
  /** Copies the entries into a plain object of arrays. */
  toJSON(): Record<K, E[]>
}

/**
 * A map from keys to sets of elements, in which adding wins over a concurrent removal, of the element or
 * of the key. Elements are plain data, compared by content.
 * Source: an observed-remove map of sets (Almeida, Shoker, Baquero, 2018).
 */
export class ORMultiMap<K extends string, E>
  extends DottedMap<K, ORSet<E>>
  implements ReadonlyORMultiMap<K, E>
{
  /** The type's name in messages and stores. */
  static readonly typeName = 'ORMultiMap'

  private constructor(replica: Replica) {
    super(replica, ORSet)
  }

  /** Creates an empty instance that writes as `replica`. */
  static create<K extends string, E>(replica: Replica): ORMultiMap<K, E> {
    return new ORMultiMap<K, E>(replica)
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return ORMultiMap.typeName
  }

  get(key: K): ReadonlyORSet<E> | undefined {
    return this.child(key)
  }

  entries(): IterableIterator<[K, ReadonlyORSet<E>]> {
    return this.children()
  }

  /** Adds an element to the set at `key`. Throws `INVALID_MAP_KEY` or `INVALID_VALUE`. */
  addBinding(key: K, element: E): void {
    this.modify(key, (elements) => elements.add(element))
  }

  /** Removes an element from the set at `key`. Returns whether it was present. */
  removeBinding(key: K, element: E): boolean {
    return this.has(key) && this.modify(key, (elements) => elements.remove(element))
  }

  toJSON(): Record<K, E[]> {
    const entries = [...this.entries()].map(([key, elements]) => [key, elements.toJSON()])
    return Object.fromEntries(entries) as Record<K, E[]>
  }
}
