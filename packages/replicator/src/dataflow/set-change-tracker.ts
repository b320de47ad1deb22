import type { Crdt } from '@troupe/crdt'
import { elementKey } from '@troupe/crdt/spi'

/** The methods required of a source set. */
export type AnySetValue = Crdt & {
  readonly size: number
  has(element: unknown): boolean
  values(): Iterable<unknown>
}

/** A source element with its cached results. */
export interface SourceElement {
  readonly element: unknown
  /** The output elements that `map` or `filter` produced for this element. */
  images: readonly unknown[]
  /** Whether the fold's `add` threw for this element. */
  isLeftOut: boolean
}

/** The elements added and removed between two `takeChanges` calls. */
export interface Difference {
  readonly added: readonly SourceElement[]
  readonly removed: readonly SourceElement[]
}

/** Keeps a snapshot of a source set, to report additions and removals, usually without scanning the whole set. */
export class SetChangeTracker {
  readonly #getSourceSet: () => AnySetValue | undefined
  readonly #elements = new Map<string, SourceElement>()
  /** The last seen set. A recreated key has a new instance, whose change numbers restart. */
  #lastSeenSet: AnySetValue | undefined
  #lastSeenChanges = 0

  /** `find` returns the current source set, if any. */
  constructor(find: () => AnySetValue | undefined) {
    this.#getSourceSet = find
  }

  /** The elements as of the last `takeChanges`. */
  get elements(): Iterable<SourceElement> {
    return this.#elements.values()
  }

  takeChanges(): Difference {
    const value = this.#getSourceSet()
    if (value === this.#lastSeenSet && (value?.changes ?? 0) === this.#lastSeenChanges)
      return NOTHING
    const isSame = value === this.#lastSeenSet
    const since = this.#lastSeenChanges
    this.#lastSeenSet = value
    this.#lastSeenChanges = value?.changes ?? 0
    const difference: { added: SourceElement[]; removed: SourceElement[] } = {
      added: [],
      removed: [],
    }
    if (isSame && value !== undefined) {
      for (const element of value.changedSince(since)) this.#diffElement(element, value, difference)
    } else
      for (const element of value?.values() ?? []) this.#diffElement(element, value, difference)
    // Scan for unreported removals: sets eventually forget them, and a new instance never had them.
    if (this.#elements.size !== (value?.size ?? 0)) {
      for (const { element } of this.#elements.values())
        this.#diffElement(element, value, difference)
    }
    return difference
  }

  #diffElement(
    element: unknown,
    value: AnySetValue | undefined,
    { added, removed }: { readonly added: SourceElement[]; readonly removed: SourceElement[] },
  ): void {
    const key = elementKey(element)
    const known = this.#elements.get(key)
    const isIn = value?.has(element) === true
    if (isIn && known === undefined) {
      const followed = { element, images: [], isLeftOut: false }
      this.#elements.set(key, followed)
      added.push(followed)
    } else if (!isIn && known !== undefined) {
      this.#elements.delete(key)
      removed.push(known)
    }
  }
}

const NOTHING: Difference = { added: [], removed: [] }
