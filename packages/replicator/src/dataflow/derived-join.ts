import { ORSet, type Replica } from '@troupe/crdt'
import { elementKey } from '@troupe/crdt/spi'
import type { JoinRule } from './derived.ts'
import type { SourceElement, SetChangeTracker } from './set-change-tracker.ts'

/** A symmetric hash join: both sets are indexed by key, so a change costs only the pairs it affects. */
export class DerivedJoin {
  readonly value: ORSet<unknown>
  readonly #rule: JoinRule
  readonly #sources: readonly SetChangeTracker[]
  readonly #onError: (error: unknown) => void
  /** The left and the right elements of each key. */
  readonly #elementsByJoinKey = new Map<string, readonly Set<SourceElement>[]>()
  readonly #joinKeyByElement = new Map<SourceElement, string>()

  constructor(
    rule: JoinRule,
    sources: readonly SetChangeTracker[],
    replica: Replica,
    failed: (error: unknown) => void,
  ) {
    this.value = ORSet.create(replica)
    this.#rule = rule
    this.#sources = sources
    this.#onError = failed
  }

  refresh(): void {
    for (const [side, source] of this.#sources.entries()) {
      const { added, removed } = source.takeChanges()
      for (const followed of removed) this.#remove(followed, side)
      for (const followed of added) this.#runCatchingErrors(() => this.#add(followed, side))
    }
  }

  #add(followed: SourceElement, side: number): void {
    const key = elementKey(this.#rule.keyOf(followed.element, side))
    const group = this.#elementsByJoinKey.get(key) ?? [new Set(), new Set()]
    group[side]?.add(followed)
    this.#elementsByJoinKey.set(key, group)
    this.#joinKeyByElement.set(followed, key)
    this.#updateJoinedPairs('add', followed, side, group)
  }

  #remove(followed: SourceElement, side: number): void {
    const key = this.#joinKeyByElement.get(followed)
    if (key === undefined) return
    const group = this.#elementsByJoinKey.get(key) ?? []
    group[side]?.delete(followed)
    if (group.every(({ size }) => size === 0)) this.#elementsByJoinKey.delete(key)
    this.#joinKeyByElement.delete(followed)
    this.#updateJoinedPairs('remove', followed, side, group)
  }

  #updateJoinedPairs(
    change: 'add' | 'remove',
    { element }: SourceElement,
    side: number,
    group: readonly Set<SourceElement>[],
  ): void {
    for (const { element: other } of group[1 - side] ?? []) {
      // A pair can be too large for a set although both elements fit.
      this.#runCatchingErrors(() =>
        this.value[change](side === 0 ? [element, other] : [other, element]),
      )
    }
  }

  #runCatchingErrors(step: () => unknown): void {
    try {
      step()
    } catch (error) {
      this.#onError(error)
    }
  }
}
