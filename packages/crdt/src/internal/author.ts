import type { Tracked } from './change-index.ts'
import type { DotRanges, Range } from './dot-ranges.ts'
import type { Path } from './dot-wire.ts'

/** Tracks one replica's additions (dots): which are known, and which are still live. */
export class Author {
  readonly replica: string
  readonly known: DotRanges
  /** The live dots, plus removed ones awaiting `sweep`. `#sorted` orders them by number. */
  readonly #dots: Dot[] = []
  #isSorted = true
  #dead = 0

  constructor(replica: string, known: DotRanges) {
    this.replica = replica
    this.known = known
  }

  get hasLive(): boolean {
    return this.#dots.length > this.#dead
  }

  /** Adds a live dot that was previously unknown. */
  insert(dot: Dot): void {
    const dots = this.#dots
    const last = dots.at(-1)
    if (last !== undefined && last.from > dot.from) this.#isSorted = false
    dots.push(dot)
  }

  /** Records a dot's removal, and sweeps once half of a long list is dead. */
  died(dot: Dot): void {
    const dots = this.#dots
    if (dots.at(-1) === dot) dots.pop()
    else if (++this.#dead > DEAD_MIN && this.#dead * 2 >= dots.length) this.sweep()
  }

  /** Drops dead dots in place, because allocating a new array would dominate the cost. */
  sweep(): void {
    const dots = this.#dots
    let live = 0
    for (const dot of dots) if (dot.isLive) dots[live++] = dot
    dots.length = live
    this.#dead = 0
  }

  /** Returns the live dots, sorted by number. */
  live(): Dot[] {
    return this.#sorted().filter((dot) => dot.isLive)
  }

  /** Returns the live dots numbered `from` through `to`. */
  between(from: number, to: number): Dot[] {
    const dots = this.#sorted()
    const found: Dot[] = []
    for (let index = indexOf(dots, from); index < dots.length; index++) {
      const dot = dots[index] as Dot
      if (dot.from > to) break
      if (dot.isLive) found.push(dot)
    }
    return found
  }

  hasLiveAt(number: number): boolean {
    const dots = this.#sorted()
    const dot = dots[indexOf(dots, number)]
    return dot !== undefined && dot.from === number && dot.isLive
  }

  /** Returns the number ranges of removed dots. */
  removed(): Range[] {
    return this.known.except(this.live().map((dot) => dot.from))
  }

  #sorted(): readonly Dot[] {
    if (!this.#isSorted) this.#dots.sort((a, b) => a.from - b.from)
    this.#isSorted = true
    return this.#dots
  }
}

/** Returns the index of the first dot numbered `number` or higher. */
function indexOf(dots: readonly Dot[], number: number): number {
  let low = 0
  let high = dots.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((dots[middle] as Dot).from < number) low = middle + 1
    else high = middle
  }
  return low
}

const DEAD_MIN = 32

/** A numbered addition. When not live, it records the removal of additions `from` through `to`. */
export class Dot implements Tracked<Dot> {
  change = 0
  older: Dot | undefined
  newer: Dot | undefined
  hashHigh = 0
  hashLow = 0
  readonly author: Author
  readonly from: number
  readonly to: number
  readonly path: Path
  value: unknown
  isLive: boolean
  /** The next dot of the same `ORSet` element. */
  next: Dot | undefined

  constructor(author: Author, from: number, to: number, path: Path, value: unknown) {
    this.author = author
    this.from = from
    this.to = to
    this.path = path
    this.value = value
    this.isLive = from === to
  }
}
