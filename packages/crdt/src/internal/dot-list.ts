import type { Replica } from '../crdt.ts'
import { Dotted } from '../dotted.ts'
import type { Dot } from './author.ts'

/** The base class of CRDTs that hold few live additions (dots): flags, registers and counters. */
export abstract class DotList extends Dotted {
  /** The live dots. This replica's come last, so that a write finds them without a scan. */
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
    const start = this.#startOfOwn()
    const own = start === 0 ? this.dots : this.dots.slice(start)
    // Sorting is slow even for one element, which is the usual case.
    return own.length > 1 ? own.toSorted((a, b) => a.from - b.from) : own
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
    const place = this.store.isOwn(dot) ? this.dots.length : this.#startOfOwn()
    this.dots = this.dots.toSpliced(place, 0, dot)
  }

  protected removed(dot: Dot): void {
    this.dots = this.dots.filter((each) => each !== dot)
    dot.value = null
  }

  #startOfOwn(): number {
    let start = this.dots.length
    while (start > 0 && this.store.isOwn(this.dots[start - 1] as Dot)) start--
    return start
  }

  #remove(dot: Dot): void {
    this.store.remove(dot)
    // Release the possibly large value, because the store keeps removed dots for a while.
    dot.value = null
  }
}
