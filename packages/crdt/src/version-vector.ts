import { compareByContent } from './internal/content.ts'
import type { Codec } from './wire/codec.ts'
import { map, string, uint } from './wire/combinators.ts'
import { malformed } from './wire/wire-error.ts'

/** The causal order of two versions. `Concurrent` means that each has updates the other lacks. */
export type Ordering = 'Same' | 'Before' | 'After' | 'Concurrent'

/**
 * An immutable count of updates per writer, which orders states causally. A missing writer counts as 0. Source: version
 * vectors (Parker et al., 1983).
 */
export class VersionVector {
  /** The vector with no updates. */
  static readonly empty: VersionVector = new VersionVector(new Map())
  /** The codec for `@troupe/crdt/wire`. Equal versions have equal bytes. */
  static readonly codec: Codec<VersionVector> = {
    write: (writer, version) => stepsCodec.write(writer, new Map(version.#inOrder())),
    read: (reader) => {
      const steps = stepsCodec.read(reader)
      let last = ''
      for (const [writer, count] of steps) {
        if (count === 0 || (last !== '' && writer <= last)) throw malformed('steps out of order')
        last = writer
      }
      return new VersionVector(steps)
    },
  }
  readonly #steps: ReadonlyMap<string, number>

  private constructor(steps: ReadonlyMap<string, number>) {
    compareByContent(this)
    this.#steps = steps
  }

  /** Creates a vector from each writer's update count, omitting zeros. */
  static of(steps: ReadonlyMap<string, number>): VersionVector {
    return new VersionVector(new Map([...steps].filter(([, count]) => count > 0)))
  }

  /** The number of writers with updates. */
  get size(): number {
    return this.#steps.size
  }

  /** Returns a writer's update count. */
  at(writer: string): number {
    return this.#steps.get(writer) ?? 0
  }

  /** Iterates over `[writer, count]` pairs, in no particular order. */
  entries(): IterableIterator<[string, number]> {
    return this.#steps.entries()
  }

  /** Returns a copy with the count of `writer` incremented. */
  increment(writer: string): VersionVector {
    return new VersionVector(new Map(this.#steps).set(writer, this.at(writer) + 1))
  }

  /** Returns the vector without `writer`, which must never write again. */
  without(writer: string): VersionVector {
    if (!this.#steps.has(writer)) return this
    const steps = new Map(this.#steps)
    steps.delete(writer)
    return new VersionVector(steps)
  }

  /** Returns a vector with each writer's higher count, or `this` if nothing changes. */
  merge(that: VersionVector): VersionVector {
    let steps: Map<string, number> | undefined
    for (const [writer, count] of that.#steps) {
      if (count <= this.at(writer)) continue
      steps ??= new Map(this.#steps)
      steps.set(writer, count)
    }
    return steps === undefined ? this : new VersionVector(steps)
  }

  /** Returns this version's causal order relative to `that`. */
  compareTo(that: VersionVector): Ordering {
    const hasMore = this.#exceeds(that)
    const lacksSome = that.#exceeds(this)
    if (hasMore) return lacksSome ? 'Concurrent' : 'After'
    return lacksSome ? 'Before' : 'Same'
  }

  /** Returns the update counts, sorted by writer. */
  toJSON(): Record<string, number> {
    return Object.fromEntries(this.#inOrder())
  }

  #inOrder(): readonly (readonly [string, number])[] {
    return [...this.#steps].sort(([a], [b]) => (a < b ? -1 : 1))
  }

  #exceeds(that: VersionVector): boolean {
    for (const [writer, count] of this.#steps) if (count > that.at(writer)) return true
    return false
  }
}

const stepsCodec = map(string({ maxBytes: 1_024 }), uint(), { max: 100_000 })
