import { type Crdt, elementKey } from '@troupe/crdt'

/** The methods required of a source set. */
export type AnySetValue = Crdt & {
  readonly size: number
  has(element: unknown): boolean
  values(): Iterable<unknown>
}

/** A source element with its cached results. */
export interface Followed {
  readonly element: unknown
  /** The output elements that `map` or `filter` produced for this element. */
  images: readonly unknown[]
  /** Whether the fold's `add` threw for this element. */
  isLeftOut: boolean
}

/** The elements added and removed between two `look` calls. */
export interface Difference {
  readonly came: readonly Followed[]
  readonly gone: readonly Followed[]
}

/** Keeps a snapshot of a source set, to report additions and removals, usually without scanning the whole set. */
export class FollowedSet {
  readonly #find: () => AnySetValue | undefined
  readonly #elements = new Map<string, Followed>()
  /** The last seen set. A recreated key has a new instance, whose change numbers restart. */
  #value: AnySetValue | undefined
  #changes = 0

  /** `find` returns the current source set, if any. */
  constructor(find: () => AnySetValue | undefined) {
    this.#find = find
  }

  /** The elements as of the last `look`. */
  get elements(): Iterable<Followed> {
    return this.#elements.values()
  }

  look(): Difference {
    const value = this.#find()
    if (value === this.#value && (value?.changes ?? 0) === this.#changes) return NOTHING
    const isSame = value === this.#value
    const since = this.#changes
    this.#value = value
    this.#changes = value?.changes ?? 0
    const difference: { came: Followed[]; gone: Followed[] } = { came: [], gone: [] }
    if (isSame && value !== undefined) {
      for (const element of value.changedSince(since)) this.#compare(element, value, difference)
    } else for (const element of value?.values() ?? []) this.#compare(element, value, difference)
    // Scan for unreported removals: sets eventually forget them, and a new instance never had them.
    if (this.#elements.size !== (value?.size ?? 0)) {
      for (const { element } of this.#elements.values()) this.#compare(element, value, difference)
    }
    return difference
  }

  #compare(
    element: unknown,
    value: AnySetValue | undefined,
    { came, gone }: { readonly came: Followed[]; readonly gone: Followed[] },
  ): void {
    const key = elementKey(element)
    const known = this.#elements.get(key)
    const isIn = value?.has(element) === true
    if (isIn && known === undefined) {
      const followed = { element, images: [], isLeftOut: false }
      this.#elements.set(key, followed)
      came.push(followed)
    } else if (!isIn && known !== undefined) {
      this.#elements.delete(key)
      gone.push(known)
    }
  }
}

const NOTHING: Difference = { came: [], gone: [] }
