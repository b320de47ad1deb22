import { ORSet, type Replica } from '@troupe/crdt'
import { elementKey } from '@troupe/crdt/spi'
import type { SetRule } from './derived.ts'
import type { SourceElement, SetChangeTracker } from './set-change-tracker.ts'

/**
 * Maintains a mapped, filtered, union or intersection set incrementally.
 *
 * Several source elements can produce the same output element, or image, so `#referenceCounts` counts them. An image is present
 * while its count is at least 1, or 2 for an intersection.
 */
export class DerivedSet {
  readonly value: ORSet<unknown>
  readonly #rule: SetRule
  readonly #sources: readonly SetChangeTracker[]
  readonly #onError: (error: unknown) => void
  readonly #referenceCounts = new Map<string, number>()

  constructor(
    rule: SetRule,
    sources: readonly SetChangeTracker[],
    replica: Replica,
    failed: (error: unknown) => void,
  ) {
    this.value = ORSet.create(replica)
    this.#rule = rule
    this.#sources = sources
    this.#onError = failed
  }

  /** Applies the source changes since the last call. */
  refresh(): void {
    for (const source of this.#sources) {
      const { added, removed } = source.takeChanges()
      for (const followed of removed) {
        for (const image of this.#outputsOf(followed)) this.#removeReference(image)
      }
      for (const followed of added) this.#sourceElementAdded(followed)
    }
  }

  #sourceElementAdded(followed: SourceElement): void {
    try {
      if (this.#rule.type === 'Each') followed.images = this.#rule.imagesOf(followed.element)
      for (const image of this.#outputsOf(followed)) this.#addReference(image)
    } catch (error) {
      followed.images = []
      this.#onError(error)
    }
  }

  #outputsOf({ element, images }: SourceElement): readonly unknown[] {
    return this.#rule.type === 'Each' ? images : [element]
  }

  #addReference(image: unknown): void {
    const key = elementKey(image)
    const reasons = (this.#referenceCounts.get(key) ?? 0) + 1
    this.#referenceCounts.set(key, reasons)
    if (reasons === this.#referencesNeeded) this.value.add(image)
  }

  #removeReference(image: unknown): void {
    const key = elementKey(image)
    const reasons = (this.#referenceCounts.get(key) ?? 0) - 1
    if (reasons > 0) this.#referenceCounts.set(key, reasons)
    else this.#referenceCounts.delete(key)
    if (reasons === this.#referencesNeeded - 1) this.value.remove(image)
  }

  get #referencesNeeded(): number {
    return this.#rule.type === 'Intersection' ? 2 : 1
  }
}
