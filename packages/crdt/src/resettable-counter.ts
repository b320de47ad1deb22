import type { Digest, Replica } from './crdt.ts'
import { CrdtError } from './errors.ts'
import type { Dot } from './internal/author.ts'
import { DotList } from './internal/dot-list.ts'
import type { Path } from './internal/dot-wire.ts'

/** A read-only view of a counter. */
export interface ReadonlyResettableCounter {
  /** The count since the last reset; exact up to 2^53 - 1. */
  readonly value: number
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns `value`. */
  toJSON(): number
}

/**
 * A counter that goes up and down and can be reset to 0. It can be nested in a map, where removing its key resets it. A
 * replica that counts concurrently with a reset keeps its whole count since the last reset it saw. Counts concurrently
 * taken over from a stopped replica also survive. Without resets, `PNCounter` is cheaper.
 * Source: the embedded counter of Riak data types; causal counters (Almeida, Shoker, Baquero, 2018).
 */
export class ResettableCounter extends DotList implements ReadonlyResettableCounter {
  /** The type's name in messages and stores. */
  static readonly typeName = 'ResettableCounter'
  /** The cached value, or undefined if stale. */
  #sum: number | undefined

  private constructor(replica: Replica) {
    super(replica)
  }

  /** Creates an empty instance that writes as `replica`. */
  static create(replica: Replica): ResettableCounter {
    return new ResettableCounter(replica)
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return ResettableCounter.typeName
  }

  get value(): number {
    if (this.#sum === undefined) {
      this.#sum = 0
      for (const { count } of this.#counts().values()) this.#sum += count
    }
    return this.#sum
  }

  /** Adds `by`. Throws `INVALID_INCREMENT` unless it is a non-negative integer. */
  increment(by = 1): void {
    this.#add(by, by)
  }

  /** Subtracts `by`. Throws `INVALID_INCREMENT` unless it is a non-negative integer. */
  decrement(by = 1): void {
    this.#add(by, -by)
  }

  /** Resets the counter to 0. Replicas that count concurrently keep their counts. */
  reset(): void {
    this.checkOpen()
    this.wipe()
  }

  toJSON(): number {
    return this.value
  }

  protected accepts(path: Path, depth: number, value: unknown): boolean {
    return path.length === depth && isCounted(value)
  }

  protected override added(dot: Dot): void {
    this.#sum = undefined
    super.added(dot)
  }

  protected override removed(dot: Dot): void {
    this.#sum = undefined
    super.removed(dot)
  }

  protected override wipe(): void {
    this.#sum = undefined
    super.wipe()
  }

  #add(size: number, by: number): void {
    this.checkOpen()
    const mine = this.own
    const latest = mine.at(-1)?.value as Counted | undefined
    const before = typeof latest === 'number' ? latest : this.#ownCount
    const count = before + by
    if (!(size >= 0 && Number.isSafeInteger(size) && Number.isSafeInteger(count))) {
      throw new CrdtError(
        'INVALID_INCREMENT',
        `a counter amount must be an integer >= 0 that keeps the replica's total within 2^53 - 1, got ${size}`,
      )
    }
    if (size === 0) return
    this.#sum = undefined
    const counted = typeof latest === 'object' ? [count, ...latest.slice(1)] : count
    this.replace(mine, counted)
  }

  protected override get counts(): boolean {
    return true
  }

  protected override takeOver(gone: string): void {
    const theirs = [...this.dots].filter(({ author }) => author.replica === gone)
    if (theirs.length === 0) return
    const mine = this.own
    const counts = this.#counts()
    const taken = new Set([...mine, ...theirs].flatMap((dot) => countsIn(dot).map(nameOf)))
    const counted: (number | string)[] = [this.#ownCount]
    for (const replica of [...taken].sort()) {
      const latest = counts.get(replica)
      if (latest === undefined || this.store.isMe(replica)) continue
      counted.push(replica, latest.number, latest.count)
    }
    this.replace([...mine, ...theirs], counted)
  }

  protected override absorb(gone: string): boolean {
    const holders = [...this.dots].filter((dot) => countsIn(dot).some(isOf(gone)))
    const [holder] = holders
    // If two replicas concurrently took over the same count, keep both records permanently, so that it counts only
    // once.
    if (holder === undefined || holders.length > 1) return false
    const [own, ...taken] = countsIn(holder)
    const absorbed = taken.find(isOf(gone))
    if (own === undefined || absorbed === undefined) return false
    const left = taken.filter((each) => each !== absorbed)
    const count = own.count + absorbed.count
    holder.value =
      left.length === 0
        ? count
        : [count, ...left.flatMap((each) => [each.replica, each.number, each.count])]
    return true
  }

  get #ownCount(): number {
    if (this.isBlank) return 0
    for (const [replica, { count }] of this.#counts()) if (this.store.isMe(replica)) return count
    return 0
  }

  /**
   * Returns each replica's latest known count, including counts that other replicas took over. The higher dot number
   * wins.
   */
  #counts(): ReadonlyMap<string, Count> {
    const latest = new Map<string, Dot>()
    for (const dot of this.dots) {
      const { replica } = dot.author
      if (dot.from > (latest.get(replica)?.from ?? 0)) latest.set(replica, dot)
    }
    const counts = new Map<string, Count>()
    for (const dot of latest.values()) {
      for (const count of countsIn(dot)) {
        const known = counts.get(count.replica)
        if (known === undefined || isLater(count, known)) counts.set(count.replica, count)
      }
    }
    return counts
  }
}

/**
 * A dot's payload: its replica's count, then a triple (id, dot number, count) for each replica taken over, sorted by
 * id.
 */
type Counted = number | readonly (number | string)[]

/** The count of `replica` as of its write `number`. */
interface Count {
  readonly replica: string
  readonly number: number
  readonly count: number
}

/** Compares two counts by write number, then by count, so that replicas converge even on faulty input. */
function isLater(a: Count, b: Count): boolean {
  return a.number > b.number || (a.number === b.number && a.count > b.count)
}

/** Decodes the counts stored in one write (dot), starting with that of the writing replica. */
function countsIn({ author: { replica }, from, value }: Dot): readonly Count[] {
  if (typeof value === 'number') return [{ replica, number: from, count: value }]
  const [own, ...taken] = value as readonly [number, ...(number | string)[]]
  const counts: Count[] = [{ replica, number: from, count: own }]
  for (let i = 0; i < taken.length; i += 3) {
    const [name, number, count] = taken.slice(i, i + 3) as [string, number, number]
    counts.push({ replica: name, number, count })
  }
  return counts
}

function isCounted(value: unknown): boolean {
  if (!Array.isArray(value)) return Number.isSafeInteger(value)
  if (value.length % 3 !== 1 || value.length === 1 || !Number.isSafeInteger(value[0])) return false
  let last = ''
  for (let i = 1; i < value.length; i += 3) {
    const [name, number, count] = value.slice(i, i + 3) as unknown[]
    if (typeof name !== 'string' || name <= last) return false
    if (!Number.isSafeInteger(number) || (number as number) < 1) return false
    if (!Number.isSafeInteger(count)) return false
    last = name
  }
  return true
}

function nameOf({ replica }: Count): string {
  return replica
}

function isOf(gone: string): (count: Count) => boolean {
  return ({ replica }) => replica === gone
}
