import type { Replica } from '../crdt.ts'
import { Dotted } from '../dotted.ts'
import type { Dot } from './author.ts'

/** The base class of CRDTs that hold few live additions (dots): flags, registers and counters. */
export abstract class DotList extends Dotted {
  declare protected dots: readonly Dot[]

  protected constructor(replica: Replica) {
    super(replica)
    // Test runners would compare an enumerable field, and a Proxy, such as Vue's, cannot read a private one.
    Object.defineProperty(this, 'dots', { value: [], writable: true })
  }

  protected get isBlank(): boolean {
    return this.dots.length === 0
  }

  /** Yields once if the value changed after change `since`. */
  *changedSince(since: number): Generator<'value'> {
    if (since < this.changes) yield 'value'
  }

  /** This replica's live dots, oldest first. */
  protected get own(): readonly Dot[] {
    const [only] = this.dots
    if (this.dots.length === 1 && only !== undefined && this.store.isOwn(only)) return this.dots
    const own = this.dots.filter((dot) => this.store.isOwn(dot))
    // Sorting is slow even for one element, which is the usual case.
    return own.length > 1 ? own.sort((a, b) => a.from - b.from) : own
  }

  /** Adds `value` and removes `superseded`. */
  protected replace(superseded: readonly Dot[], value: unknown): void {
    const [only, other] = superseded
    if (only !== undefined && other === undefined && this.store.isUnseen(only)) {
      this.store.replace(only, value)
      return
    }
    const dot = this.store.add(this.path, value)
    this.dots = [...this.dots.filter((each) => !superseded.includes(each)), dot]
    for (const each of superseded) this.#remove(each)
  }

  protected wipe(): void {
    const dots = this.dots
    this.dots = []
    for (const dot of dots) this.#remove(dot)
  }

  protected added(dot: Dot): void {
    this.dots = [...this.dots, dot]
  }

  protected removed(dot: Dot): void {
    this.dots = this.dots.filter((each) => each !== dot)
    dot.value = null
  }

  #remove(dot: Dot): void {
    this.store.remove(dot)
    // Release the possibly large value, because the store keeps removed dots for a while.
    dot.value = null
  }
}
