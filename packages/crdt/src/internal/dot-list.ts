import type { Dot } from './author.ts'
import type { DotStore } from './dot-store.ts'
import type { Path } from './dot-wire.ts'

/** The live dots of a part that holds few: one when nobody writes at the same time. */
export class DotList {
  readonly #store: DotStore
  #dots: readonly Dot[] = []

  constructor(store: DotStore) {
    this.#store = store
  }

  get isEmpty(): boolean {
    return this.#dots.length === 0
  }

  /** Those of this replica, in the order in which it added them. */
  get own(): readonly Dot[] {
    const [only] = this.#dots
    if (this.#dots.length === 1 && only !== undefined && this.#store.isOwn(only)) return this.#dots
    return this.#dots.filter((dot) => this.#store.isOwn(dot)).sort((a, b) => a.from - b.from)
  }

  [Symbol.iterator](): Iterator<Dot> {
    return this.#dots[Symbol.iterator]()
  }

  /** Adds `value` and removes all that is there. */
  replaceAll(path: Path, value: unknown): void {
    this.replace(this.#dots, path, value)
  }

  /** Adds `value` and removes `superseded`. */
  replace(superseded: readonly Dot[], path: Path, value: unknown): void {
    const [only, other] = superseded
    if (only !== undefined && other === undefined && this.#store.isUnseen(only)) {
      this.#store.replace(only, value)
      return
    }
    const dot = this.#store.add(path, value)
    this.#dots = [...this.#dots.filter((each) => !superseded.includes(each)), dot]
    for (const each of superseded) this.#remove(each)
  }

  clear(): void {
    const dots = this.#dots
    this.#dots = []
    for (const dot of dots) this.#remove(dot)
  }

  added(dot: Dot): void {
    this.#dots = [...this.#dots, dot]
  }

  removed(dot: Dot): void {
    this.#dots = this.#dots.filter((each) => each !== dot)
    dot.value = null
  }

  #remove(dot: Dot): void {
    this.#store.remove(dot)
    // The store remembers the removal for a while; what was removed may be large.
    dot.value = null
  }
}
