import { compareByContent } from './internal/content.ts'
import type { Codec } from './wire/codec.ts'
import { map, string, uint } from './wire/combinators.ts'
import { malformed } from './wire/wire-error.ts'

/** How two versions stand to each other. `Concurrent`: each knows something the other does not. */
export type Ordering = 'Same' | 'Before' | 'After' | 'Concurrent'

/**
 * Counts the steps of each of several writers, and so tells which of two states knows more. Immutable;
 * a writer that is not in it has made no step. Source: version vectors (Parker et al., 1983).
 */
export class VersionVector {
  /** Nobody has made a step. */
  static readonly empty: VersionVector = new VersionVector(new Map())
  /** For `encode` and `decode` of `@troupe/crdt/wire`. Equal versions have equal bytes. */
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

  /** `steps`: writer to number of steps; zeros are left out. */
  static of(steps: ReadonlyMap<string, number>): VersionVector {
    return new VersionVector(new Map([...steps].filter(([, count]) => count > 0)))
  }

  /** How many writers have made steps. */
  get size(): number {
    return this.#steps.size
  }

  /** Steps of one writer. */
  at(writer: string): number {
    return this.#steps.get(writer) ?? 0
  }

  /** Writers with their steps, in no particular order. */
  entries(): IterableIterator<[string, number]> {
    return this.#steps.entries()
  }

  /** The version after one more step of `writer`. */
  increment(writer: string): VersionVector {
    return new VersionVector(new Map(this.#steps).set(writer, this.at(writer) + 1))
  }

  /** Forgets a writer, who must never write again. */
  without(writer: string): VersionVector {
    if (!this.#steps.has(writer)) return this
    const steps = new Map(this.#steps)
    steps.delete(writer)
    return new VersionVector(steps)
  }

  /** The version that knows what either knows; itself when the other one knows nothing new. */
  merge(that: VersionVector): VersionVector {
    let steps: Map<string, number> | undefined
    for (const [writer, count] of that.#steps) {
      if (count <= this.at(writer)) continue
      steps ??= new Map(this.#steps)
      steps.set(writer, count)
    }
    return steps === undefined ? this : new VersionVector(steps)
  }

  /** How this version stands to that one. */
  compareTo(that: VersionVector): Ordering {
    const hasMore = this.#exceeds(that)
    const lacksSome = that.#exceeds(this)
    if (hasMore) return lacksSome ? 'Concurrent' : 'After'
    return lacksSome ? 'Before' : 'Same'
  }

  /** Steps by writer, in the order of their names. */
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
