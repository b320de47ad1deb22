import { Dotted } from '../dotted.ts'
import type { Dot } from './author.ts'

/** A value that holds few live dots: one, unless there were concurrent writes. */
export abstract class DotList extends Dotted {
  #dots: readonly Dot[] = []

  protected get dots(): readonly Dot[] {
    return this.#dots
  }

  protected get isBlank(): boolean {
    return this.dots.length === 0
  }

  /** Yields once when it was written to after number `since`. */
  *changedSince(since: number): Generator<'value'> {
    if (since < this.changes) yield 'value'
  }

  /** Those of this replica, in the order in which it added them. */
  protected get own(): readonly Dot[] {
    const [only] = this.dots
    if (this.dots.length === 1 && only !== undefined && this.store.isOwn(only)) return this.dots
    return this.dots.filter((dot) => this.store.isOwn(dot)).sort((a, b) => a.from - b.from)
  }

  /** Adds `value` and removes `superseded`. */
  protected replace(superseded: readonly Dot[], value: unknown): void {
    const [only, other] = superseded
    if (only !== undefined && other === undefined && this.store.isUnseen(only)) {
      this.store.replace(only, value)
      return
    }
    const dot = this.store.add(this.path, value)
    this.#dots = [...this.dots.filter((each) => !superseded.includes(each)), dot]
    for (const each of superseded) this.#remove(each)
  }

  protected wipe(): void {
    const dots = this.dots
    this.#dots = []
    for (const dot of dots) this.#remove(dot)
  }

  protected added(dot: Dot): void {
    this.#dots = [...this.dots, dot]
  }

  protected removed(dot: Dot): void {
    this.#dots = this.dots.filter((each) => each !== dot)
    dot.value = null
  }

  #remove(dot: Dot): void {
    this.store.remove(dot)
    // The store remembers the removal for a while; what was removed may be large.
    dot.value = null
  }
}
