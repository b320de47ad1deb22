import { compareByContent } from './internal/content.ts'
import { DotRanges, type Range } from './internal/dot-ranges.ts'
import type { Codec } from './wire/codec.ts'
import { list, map, string, uint } from './wire/combinators.ts'
import { malformed } from './wire/wire-error.ts'

/**
 * The set of known changes. Each is identified by a *dot*: its replica and a sequence number starting at 1. Unlike a
 * version vector, the set allows gaps, so changes may be lost, delayed or reordered. Without gaps, it stores one range
 * per replica.
 * Source: causal contexts with a dot cloud (Almeida, Shoker, Baquero: "Delta state replicated data types", 2018).
 */
export class CausalContext {
  /** The codec for `@troupe/crdt/wire`. Equal contexts have equal bytes. */
  static readonly codec: Codec<CausalContext> = {
    write: (writer, context) => {
      const distances = context.#inOrder().map(([replica, ranges]) => {
        const numbers = ranges.flatMap(({ from, to }) => [from, to])
        return [replica, numbers.map((number, i) => number - (numbers[i - 1] ?? 0))] as const
      })
      rangesCodec.write(writer, new Map(distances))
    },
    read: (reader) => {
      const context = new CausalContext()
      let last = ''
      for (const [replica, distances] of rangesCodec.read(reader)) {
        if (last !== '' && replica <= last) throw malformed('replicas out of order')
        last = replica
        readRanges(distances, (from, to) => context.add(replica, from, to))
      }
      return context
    },
  }
  readonly #known = new Map<string, DotRanges>()

  constructor() {
    compareByContent(this)
  }

  /** Returns a replica's known sequence numbers as sorted, non-adjacent ranges. */
  rangesOf(replica: string): readonly { readonly from: number; readonly to: number }[] {
    return this.#known.get(replica)?.ranges ?? []
  }

  /** Yields the replicas with known changes, in no particular order. */
  *replicas(): Generator<string> {
    for (const [replica, known] of this.#known) if (known.max > 0) yield replica
  }

  /** Returns whether the given change is known. */
  has(replica: string, number: number): boolean {
    return this.#known.get(replica)?.has(number) === true
  }

  /** Records a replica's changes `from` through `to`, inclusive. */
  add(replica: string, from: number, to: number = from): void {
    this.dotsOf(replica).add(from, to)
  }

  /** Records and returns the next sequence number of `replica`. */
  next(replica: string): number {
    return this.dotsOf(replica).next()
  }

  /** Adds every change in `other`. */
  merge(other: CausalContext): void {
    for (const [replica, known] of other.#known) {
      for (const { from, to } of known.ranges) this.add(replica, from, to)
    }
  }

  /** Returns whether this context contains every change in `other`. */
  includes(other: CausalContext): boolean {
    for (const [replica, known] of other.#known) {
      const mine = this.#known.get(replica)
      for (const { from, to } of known.ranges) if (mine?.covers(from, to) !== true) return false
    }
    return true
  }

  /** Forgets a replica, which must never write again. */
  forget(replica: string): void {
    this.#known.delete(replica)
  }

  /** Returns each replica's known sequence numbers as `[first, last]` ranges, sorted by replica id. */
  toJSON(): Record<string, (readonly [number, number])[]> {
    return Object.fromEntries(
      this.#inOrder().map(([replica, ranges]) => [
        replica,
        ranges.map(({ from, to }) => [from, to] as const),
      ]),
    )
  }

  #inOrder(): readonly (readonly [string, readonly Range[]])[] {
    return [...this.replicas()].sort().map((replica) => [replica, this.rangesOf(replica)])
  }

  /** Returns a replica's mutable ranges, creating them if needed. @internal */
  dotsOf(replica: string): DotRanges {
    let known = this.#known.get(replica)
    if (known === undefined) {
      known = new DotRanges()
      this.#known.set(replica, known)
    }
    return known
  }
}

/** Decodes delta-encoded ranges. Rejects adjacent ranges, which a writer would have joined. */
function readRanges(distances: readonly number[], add: (from: number, to: number) => void): void {
  if (distances.length === 0 || distances.length % 2 > 0) throw malformed('half a range')
  let to = 0
  for (let i = 0; i < distances.length; i += 2) {
    const gap = distances[i] as number
    if (gap < (i === 0 ? 1 : 2)) throw malformed('ranges that touch')
    const from = to + gap
    to = from + (distances[i + 1] as number)
    if (to > Number.MAX_SAFE_INTEGER) throw malformed('a change out of range')
    add(from, to)
  }
}

const rangesCodec = map(string({ maxBytes: 1_024 }), list(uint(), { max: 1_000_000 }), {
  max: 100_000,
})
