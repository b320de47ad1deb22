import type { Crdt } from '@troupe/crdt'

/**
 * Names of the entries of a value that changed since it was last heard of: keys of a map, elements of a
 * set, replicas of a counter. What happened to each is found out when it is asked for, and is true of
 * the value as it is then.
 */
export interface ChangedNames<Name = unknown> extends Iterable<Name> {
  /**
   * Entries of a map that were not there the last time, or not all the time since. Elements of a set that
   * were added since, perhaps once more.
   */
  readonly added: readonly Name[]
  /** Entries that are there, and not new. */
  readonly updated: readonly Name[]
  /** Entries that are not there any more, or came and went in between. */
  readonly removed: readonly Name[]
}

/** What the entries of a value that is seen as `View` are called. */
export type NameIn<View> = unknown extends View
  ? unknown
  : View extends { readonly keys: () => Iterable<infer Key> }
    ? Key
    : View extends { readonly values: () => Iterable<infer Element> }
      ? Element
      : string

/** Of `value` since its change number `since`; nothing for a value that was deleted. The listener may have heard `before` in its place. */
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
