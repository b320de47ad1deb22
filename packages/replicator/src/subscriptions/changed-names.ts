import type { Crdt } from '@troupe/crdt'

/**
 * The entries that changed since the last notification: keys of a map, elements of a set, or replicas of a counter.
 * `added`, `updated` and `removed` are computed on access, from the current value.
 */
export interface ChangedNames<Name = unknown> extends Iterable<Name> {
  /** Map entries that were created or recreated, and set elements that were added, even if already present. */
  readonly added: readonly Name[]
  /** Existing entries that changed. */
  readonly updated: readonly Name[]
  /** Entries that were removed, including ones added since the last notification. */
  readonly removed: readonly Name[]
}

/** The type that identifies an entry of `View`, such as a map's key. @internal */
export type NameIn<View> = unknown extends View
  ? unknown
  : View extends { readonly keys: () => Iterable<infer Key> }
    ? Key
    : View extends { readonly values: () => Iterable<infer Element> }
      ? Element
      : string

/**
 * Lists the entries changed after change number `since`; none for a deleted value. Entries only in `before`, a stored
 * value that listeners saw during recovery, count as removed.
 */
export function changedNames(value: Crdt | undefined, since: number, before?: Crdt): ChangedNames {
  return new ChangesOf(value, since, before)
}

class ChangesOf implements ChangedNames {
  readonly #value: (Crdt & { has?(name: unknown): boolean }) | undefined
  readonly #since: number
  readonly #names: readonly unknown[]

  constructor(value: Crdt | undefined, since: number, before: Crdt | undefined) {
    this.#value = value
    this.#since = since
    this.#names = value === undefined ? [] : [...value.changedSince(since)]
    if (before === undefined) return
    const gone = [...before.changedSince(0)].filter((name) => this.#isGone(name))
    this.#names = [...new Set([...this.#names, ...gone])]
  }

  [Symbol.iterator](): Iterator<unknown> {
    return this.#names[Symbol.iterator]()
  }

  get added(): readonly unknown[] {
    return this.#names.filter((name) => this.#isNew(name))
  }

  get updated(): readonly unknown[] {
    return this.#names.filter((name) => !this.#isGone(name) && !this.#isNew(name))
  }

  get removed(): readonly unknown[] {
    return this.#names.filter((name) => this.#isGone(name))
  }

  #isNew(name: unknown): boolean {
    return this.#value?.addedSince?.(name, this.#since) === true
  }

  #isGone(name: unknown): boolean {
    return this.#value?.has?.(name) === false
  }
}
