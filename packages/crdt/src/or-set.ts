import type { Digest, Replica } from './crdt.ts'
import { Dotted } from './dotted.ts'
import type { Dot } from './internal/author.ts'
import type { Path } from './internal/dot-wire.ts'
import { elementKey } from './internal/element-key.ts'
import { checkUserValue, keptCopy } from './internal/stamped.ts'

/** A set as readers see it. Do not change it while you go through it. */
export interface ReadonlyORSet<E> {
  /** How many elements there are. */
  readonly size: number
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** True when an element of equal content is in it. */
  has(element: E): boolean
  /** The elements, in no particular order. */
  values(): IterableIterator<E>
  /** A copy of the elements. */
  toJSON(): E[]
}

/**
 * A set in which adding wins over a concurrent removal: a removal undoes the additions it has seen, and
 * no others. What is removed leaves no tombstone behind.
 * Source: optimized observed-remove sets (Bieniusa et al., 2012) with causal contexts of delta-state
 * CRDTs (Almeida, Shoker, Baquero, 2018).
 *
 * Elements are plain data, compared by content; `add` copies them, and readers must not change them.
 */
export class ORSet<E> extends Dotted implements ReadonlyORSet<E> {
  /** What nodes call the type. */
  static readonly typeName = 'ORSet'
  /** Of each element its live dots, the latest first: one, but for additions at the same time. */
  readonly #elements = new Map<string, Dot>()

  private constructor(replica: Replica) {
    super(replica)
  }

  /** A value in which nothing was written yet; `replica` writes to it. */
  static create<E>(replica: Replica): ORSet<E> {
    return new ORSet<E>(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return ORSet.typeName
  }

  get size(): number {
    return this.#elements.size
  }

  has(element: E): boolean {
    return this.#elements.has(elementKey(element))
  }

  *values(): Generator<E> {
    for (const dot of this.#elements.values()) yield dot.value as E
  }

  /**
   * Adds an element, also when it is there already: so it outlives removals elsewhere that have not
   * seen this. Throws `INVALID_VALUE` unless it is plain data and not too large.
   */
  add(value: E): void {
    this.checkOpen()
    const key = elementKey(value, this.store.valueBytesMax)
    const superseded = this.#elements.get(key)
    // A text that is in the set has been looked at before.
    if (superseded === undefined && key === value) checkUserValue(value, this.store.valueBytesMax)
    // Nobody can remove what nobody else has seen.
    if (superseded !== undefined && this.store.isUnseen(superseded)) return
    // First the addition, then what it supersedes: told in this order, nobody misses it in between.
    this.#elements.set(key, this.store.add(this.path, keptCopy(value, this.store.replica)))
    if (superseded !== undefined) this.#removeDots(superseded)
  }

  /** Undoes all additions of the element seen here. True when it was in the set. */
  remove(value: E): boolean {
    this.checkOpen()
    const key = elementKey(value)
    const dot = this.#elements.get(key)
    if (dot === undefined) return false
    this.#elements.delete(key)
    this.#removeDots(dot)
    return true
  }

  /** Removes all elements that are in it now, here; what others add at the same time stays. */
  clear(): void {
    this.checkOpen()
    this.wipe()
  }

  /** Elements added or removed after number `since`. Long ago removed ones may be missing. */
  *changedSince(since: number): Generator<E> {
    for (const dot of this.store.changedSince(since)) {
      if (dot.isLive || !this.has(dot.value as E)) yield dot.value as E
    }
  }

  /** Whether the element is in it by additions after number `since` only; it may have been there before. */
  addedSince(element: E, since: number): boolean {
    let dot = this.#elements.get(elementKey(element))
    if (dot === undefined) return false
    for (; dot !== undefined; dot = dot.next) if (dot.change <= since) return false
    return true
  }

  toJSON(): E[] {
    return [...this.values()]
  }

  protected get isBlank(): boolean {
    return this.#elements.size === 0
  }

  protected accepts(path: Path, depth: number, _value: unknown): boolean {
    return path.length === depth
  }

  protected added(dot: Dot): void {
    const key = elementKey(dot.value)
    dot.next = this.#elements.get(key)
    this.#elements.set(key, dot)
  }

  protected removed(dot: Dot): void {
    const key = elementKey(dot.value)
    const first = this.#elements.get(key)
    if (first === dot) {
      if (dot.next === undefined) this.#elements.delete(key)
      else this.#elements.set(key, dot.next)
    }
    for (let each = first; each !== undefined; each = each.next) {
      if (each.next === dot) each.next = dot.next
    }
    dot.next = undefined
  }

  protected wipe(): void {
    for (const dot of this.#elements.values()) this.#removeDots(dot)
    this.#elements.clear()
  }

  #removeDots(first: Dot): void {
    let dot: Dot | undefined = first
    while (dot !== undefined) {
      const { next }: Dot = dot
      dot.next = undefined
      this.store.remove(dot)
      dot = next
    }
  }
}
