import { elementKey, LWWRegister, type Replica } from '@troupe/crdt'
import type { Fold } from './derived.ts'
import type { Followed, FollowedSet } from './followed-set.ts'

/** Maintains a fold over a set incrementally, as elements are added and removed. */
export class DerivedResult {
  readonly value: LWWRegister<unknown>
  readonly #fold: Fold<unknown, unknown>
  readonly #source: FollowedSet
  readonly #failed: (error: unknown) => void
  /** The fold's accumulator. It is updated even if storing it in `value` throws. */
  #result: unknown
  /** An impure fold shows in its first refreshes, so later ones skip the costly comparison. */
  #checksLeft = 20
  /** A copy of the original `initial` and its content, until a wrong recomputation has been reported. */
  #original: Snapshot | undefined

  constructor(
    fold: Fold<unknown, unknown>,
    source: FollowedSet,
    replica: Replica,
    failed: (error: unknown) => void,
  ) {
    this.value = LWWRegister.create(replica)
    this.value.set(fold.initial)
    this.#result = fold.initial
    this.#original = snapshotOf(fold.initial)
    this.#fold = fold
    this.#source = source
    this.#failed = failed
  }

  refresh(): void {
    const { came, gone } = this.#source.look()
    if (came.length + gone.length === 0) return
    const before = this.#result
    const content = this.#checksLeft-- > 0 ? contentOf([this.#fold.initial, before]) : undefined
    const left = this.#without(gone, before)
    const result =
      left === undefined
        ? this.#with(this.#source.elements, this.#fold.initial)
        : this.#with(came, left.result)
    if (left === undefined && this.#isWrong(result)) {
      this.#original = undefined
      this.#failed(new Error(COUNTED_TWICE))
    }
    if (content !== undefined && content !== contentOf([this.#fold.initial, before])) {
      this.#checksLeft = 0
      this.#failed(new ImpureFold(IN_PLACE))
    }
    if (Object.is(result, before)) return
    this.#result = result
    try {
      this.value.set(result)
    } catch (error) {
      this.#failed(error)
    }
  }

  /** Whether a changed `initial` has made a recomputed `result` wrong. A pure fold never runs on the copy. */
  #isWrong(result: unknown): boolean {
    const original = this.#original
    if (original === undefined || original.content === contentOf(this.#fold.initial)) return false
    try {
      let expected = structuredClone(original.copy)
      for (const { element, isLeftOut } of this.#source.elements)
        if (!isLeftOut) expected = this.#fold.add(expected, element)
      return contentOf(expected) !== contentOf(result)
    } catch {
      // The fold cannot run on a clone, which has no Buffer methods, for example.
      return true
    }
  }

  #with(elements: Iterable<Followed>, from: unknown): unknown {
    let result = from
    for (const followed of elements) {
      try {
        result = this.#fold.add(result, followed.element)
        followed.isLeftOut = false
      } catch (error) {
        followed.isLeftOut = true
        this.#failed(error)
      }
    }
    return result
  }

  /** Undoes the removed elements. Returns undefined if the fold must be recomputed. */
  #without(gone: readonly Followed[], from: unknown): { readonly result: unknown } | undefined {
    const { remove } = this.#fold
    let result = from
    for (const { element, isLeftOut } of gone) {
      if (isLeftOut) continue
      if (remove === undefined) return undefined
      try {
        result = remove(result, element)
      } catch (error) {
        this.#failed(error)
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
function contentOf(value: unknown): string | undefined {
  try {
    return elementKey(value)
  } catch {
    return undefined
  }
}

const COUNTED_TWICE =
  'a fold has changed its initial value, so its result after a removal is wrong; return a new object from add and remove'
const IN_PLACE =
  'a fold has changed its accumulator in place, so it can count elements twice and miss notifications; return a new object from add and remove'
