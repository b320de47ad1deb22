import { elementKey, ORSet, type Replica } from '@troupe/crdt'
import type { SetRule } from './derived.ts'
import type { Followed, FollowedSet } from './followed-set.ts'

/**
 * Maintains a mapped, filtered, union or intersection set incrementally.
 *
 * Several source elements can produce the same output element, or image, so `#reasons` counts them. An image is present
 * while its count is at least 1, or 2 for an intersection.
 */
export class DerivedSet {
  readonly value: ORSet<unknown>
  readonly #rule: SetRule
  readonly #sources: readonly FollowedSet[]
  readonly #failed: (error: unknown) => void
  readonly #reasons = new Map<string, number>()

  constructor(
    rule: SetRule,
    sources: readonly FollowedSet[],
    replica: Replica,
    failed: (error: unknown) => void,
  ) {
    this.value = ORSet.create(replica)
    this.#rule = rule
    this.#sources = sources
    this.#failed = failed
  }

  /** Applies the source changes since the last call. */
  refresh(): void {
    for (const source of this.#sources) {
      const { came, gone } = source.look()
      for (const followed of gone) {
        for (const image of this.#imagesOf(followed)) this.#withdraw(image)
      }
      for (const followed of came) this.#came(followed)
    }
  }

  #came(followed: Followed): void {
    try {
      if (this.#rule.type === 'Each') followed.images = this.#rule.imagesOf(followed.element)
      for (const image of this.#imagesOf(followed)) this.#support(image)
    } catch (error) {
      followed.images = []
      this.#failed(error)
    }
  }

  #imagesOf({ element, images }: Followed): readonly unknown[] {
    return this.#rule.type === 'Each' ? images : [element]
  }

  #support(image: unknown): void {
    const key = elementKey(image)
    const reasons = (this.#reasons.get(key) ?? 0) + 1
    this.#reasons.set(key, reasons)
    if (reasons === this.#needed) this.value.add(image)
  }

  #withdraw(image: unknown): void {
    const key = elementKey(image)
    const reasons = (this.#reasons.get(key) ?? 0) - 1
    if (reasons > 0) this.#reasons.set(key, reasons)
    else this.#reasons.delete(key)
    if (reasons === this.#needed - 1) this.value.remove(image)
  }

  get #needed(): number {
    return this.#rule.type === 'Intersection' ? 2 : 1
  }
}
