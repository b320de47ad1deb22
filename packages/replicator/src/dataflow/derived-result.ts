import { LWWRegister, type Replica } from '@troupe/crdt'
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
  /** The text of the initial value and the accumulator. Undefined once the fold has been reported for changing them. */
  #text: string | undefined

  constructor(
    fold: Fold<unknown, unknown>,
    source: FollowedSet,
    replica: Replica,
    failed: (error: unknown) => void,
  ) {
    this.value = LWWRegister.create(replica)
    this.value.set(fold.initial)
    this.#result = fold.initial
    this.#text = textOf(fold.initial, fold.initial)
    this.#fold = fold
    this.#source = source
    this.#failed = failed
  }

  refresh(): void {
    const { came, gone } = this.#source.look()
    if (came.length + gone.length === 0) return
    const before = this.#result
    const left = this.#without(gone, before)
    const result =
      left === undefined
        ? this.#with(this.#source.elements, this.#fold.initial)
        : this.#with(came, left.result)
    if (this.#text !== undefined && this.#text !== textOf(this.#fold.initial, before)) {
      this.#text = undefined
      this.#failed(new TypeError(IN_PLACE))
    }
    if (Object.is(result, before)) return
    this.#result = result
    this.#text &&= textOf(this.#fold.initial, result)
    try {
      this.value.set(result)
    } catch (error) {
      this.#failed(error)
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

function textOf(initial: unknown, result: unknown): string {
  try {
    return JSON.stringify([initial, result])
  } catch {
    return 'not JSON'
  }
}

const IN_PLACE =
  'a fold has changed its accumulator in place, so its result is wrong; return a new object from add and remove'
