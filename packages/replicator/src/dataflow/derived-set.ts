import { elementKey, ORSet, type Replica } from '@troupe/crdt'
import type { SetRule } from './derived.ts'
import type { Followed, FollowedSet } from './followed-set.ts'

/**
 * The image of one or two sets, kept up to date element by element.
 *
 * Intuition: each image counts its reasons to be there. An element that comes brings reasons, one that
 * goes takes away those it brought; an image is there while it has enough. So two elements may have
 * the same image, and it goes with the last of them.
 */
export class DerivedSet {
  readonly value: ORSet<unknown>
  readonly #rule: SetRule
  readonly #sources: readonly FollowedSet[]
  readonly #failed: (error: unknown) => void
  readonly #reasons = new Map<string, number>()

  /** `failed`: told what a function of users threw. */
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

  /** Takes in what has happened to the sources. */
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
