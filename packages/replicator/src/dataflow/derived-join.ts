import { elementKey, ORSet, type Replica } from '@troupe/crdt'
import type { JoinRule } from './derived.ts'
import type { Followed, FollowedSet } from './followed-set.ts'

/** A symmetric hash join: both sets are indexed by key, so a change costs only the pairs it affects. */
export class DerivedJoin {
  readonly value: ORSet<unknown>
  readonly #rule: JoinRule
  readonly #sources: readonly FollowedSet[]
  readonly #failed: (error: unknown) => void
  /** The left and the right elements of each key. */
  readonly #groups = new Map<string, readonly Set<Followed>[]>()
  readonly #keys = new Map<Followed, string>()

  constructor(
    rule: JoinRule,
    sources: readonly FollowedSet[],
    replica: Replica,
    failed: (error: unknown) => void,
  ) {
    this.value = ORSet.create(replica)
    this.#rule = rule
    this.#sources = sources
    this.#failed = failed
  }

  refresh(): void {
    for (const [side, source] of this.#sources.entries()) {
      const { came, gone } = source.look()
      for (const followed of gone) this.#remove(followed, side)
      for (const followed of came) this.#guarded(() => this.#add(followed, side))
    }
  }

  #add(followed: Followed, side: number): void {
    const key = elementKey(this.#rule.keyOf(followed.element, side))
    const group = this.#groups.get(key) ?? [new Set(), new Set()]
    group[side]?.add(followed)
    this.#groups.set(key, group)
    this.#keys.set(followed, key)
    this.#changePairs('add', followed, side, group)
  }

  #remove(followed: Followed, side: number): void {
    const key = this.#keys.get(followed)
    if (key === undefined) return
    const group = this.#groups.get(key) ?? []
    group[side]?.delete(followed)
    if (group.every(({ size }) => size === 0)) this.#groups.delete(key)
    this.#keys.delete(followed)
    this.#changePairs('remove', followed, side, group)
  }

  #changePairs(
    change: 'add' | 'remove',
    { element }: Followed,
    side: number,
    group: readonly Set<Followed>[],
  ): void {
    for (const { element: other } of group[1 - side] ?? []) {
      // A pair can be too large for a set although both elements fit.
      this.#guarded(() => this.value[change](side === 0 ? [element, other] : [other, element]))
    }
  }

  #guarded(step: () => unknown): void {
    try {
      step()
    } catch (error) {
      this.#failed(error)
    }
  }
}
