import { LWWRegister, type Replica } from '@troupe/crdt'
import { elementKey } from '@troupe/crdt/spi'
import type { Fold } from './derived.ts'
import type { SourceElement, SetChangeTracker } from './set-change-tracker.ts'

/** Maintains a fold over a set incrementally, as elements are added and removed. */
export class DerivedFold {
  readonly value: LWWRegister<unknown>
  readonly #fold: Fold<unknown, unknown>
  readonly #source: SetChangeTracker
  readonly #onError: (error: unknown) => void
  /** The fold's accumulator. It is updated even if storing it in `value` throws. */
  #accumulator: unknown
  /** An impure fold shows in its first refreshes, so later ones skip the costly comparison. */
  #purityChecksLeft = 20
  /** A copy of the original `initial` and its content, until a wrong recomputation has been reported. */
  #initialSnapshot: Snapshot | undefined

  constructor(
    fold: Fold<unknown, unknown>,
    source: SetChangeTracker,
    replica: Replica,
    failed: (error: unknown) => void,
  ) {
    this.value = LWWRegister.create(replica)
    this.value.set(fold.initial)
    this.#accumulator = fold.initial
    this.#initialSnapshot = snapshotOf(fold.initial)
    this.#fold = fold
    this.#source = source
    this.#onError = failed
  }

  refresh(): void {
    const { added, removed } = this.#source.takeChanges()
    if (added.length + removed.length === 0) return
    const before = this.#accumulator
    const content =
      this.#purityChecksLeft-- > 0 ? tryEncode([this.#fold.initial, before]) : undefined
    const left = this.#removeElements(removed, before)
    const result =
      left === undefined
        ? this.#addElements(this.#source.elements, this.#fold.initial)
        : this.#addElements(added, left.result)
    if (left === undefined && this.#differsFromPureFold(result)) {
      this.#initialSnapshot = undefined
      this.#onError(new Error(COUNTED_TWICE))
    }
    if (content !== undefined && content !== tryEncode([this.#fold.initial, before])) {
      this.#purityChecksLeft = 0
      this.#onError(new ImpureFold(IN_PLACE))
    }
    if (Object.is(result, before) && !this.#differsFromValue(result)) return
    this.#accumulator = result
    try {
      this.value.set(result)
    } catch (error) {
      this.#onError(error)
    }
  }

  /** Whether the fold has changed `result` in place since `value` copied it. */
  #differsFromValue(result: unknown): boolean {
    return typeof result === 'object' && tryEncode(result) !== tryEncode(this.value.value)
  }

  /** Whether a changed `initial` has made a recomputed `result` wrong. A pure fold never runs on the copy. */
  #differsFromPureFold(result: unknown): boolean {
    const original = this.#initialSnapshot
    if (original === undefined || original.content === tryEncode(this.#fold.initial)) return false
    try {
      let expected = structuredClone(original.copy)
      for (const { element, isLeftOut } of this.#source.elements)
        if (!isLeftOut) expected = this.#fold.add(expected, element)
      return tryEncode(expected) !== tryEncode(result)
    } catch {
      // The fold cannot run on a clone, which has no Buffer methods, for example.
      return true
    }
  }

  #addElements(elements: Iterable<SourceElement>, from: unknown): unknown {
    let result = from
    for (const followed of elements) {
      try {
        result = this.#fold.add(result, followed.element)
        followed.isLeftOut = false
      } catch (error) {
        followed.isLeftOut = true
        this.#onError(error)
      }
    }
    return result
  }

  /** Undoes the removed elements. Returns undefined if the fold must be recomputed. */
  #removeElements(
    removed: readonly SourceElement[],
    from: unknown,
  ): { readonly result: unknown } | undefined {
    const { remove } = this.#fold
    let result = from
    for (const { element, isLeftOut } of removed) {
      if (isLeftOut) continue
      if (remove === undefined) return undefined
      try {
        result = remove(result, element)
      } catch (error) {
        this.#onError(error)
        return undefined
      }
    }
    return { result }
  }
}

/** Reports a fold that changes its accumulator. Some such folds have right results, so a test does not fail for it. */
export class ImpureFold extends Error {}

interface Snapshot {
  readonly content: string
  readonly copy: unknown
}

/** Returns undefined for a value that cannot be encoded or cloned. */
function snapshotOf(value: unknown): Snapshot | undefined {
  try {
    return { content: elementKey(value), copy: structuredClone(value) }
  } catch {
    return undefined
  }
}

/** Returns undefined for a value that cannot be encoded. Storing the result reports that. */
function tryEncode(value: unknown): string | undefined {
  try {
    return elementKey(value)
  } catch {
    return undefined
  }
}

const COUNTED_TWICE =
  'a fold has changed its initial value, so its result after a removal is wrong; return a new object from add and remove'
const IN_PLACE =
  'a fold has changed its accumulator in place, so it can count elements twice; return a new object from add and remove'
