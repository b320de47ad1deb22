import {
  type Indexed,
  type IndexHit,
  type IndexRange,
  type IndexRound,
  isMissing,
  positionOf,
  typeOf,
} from './indexes.ts'
import { pageOf } from './rows.ts'
import { SortedSet } from './sorted-set.ts'
import type { Encoded } from './store.ts'

type Entry = Pick<IndexHit, 'id' | 'position'>

/** The index entries and backfill rounds of `memoryStore`. */
export class MemoryIndexes {
  readonly #entries = new Map<string, SortedSet<Entry>>()
  readonly #rounds = new Map<string, IndexRound>()
  #roundCount = 0

  get rounds(): IndexRound[] {
    return [...this.#rounds.values()]
  }

  written(id: string, before: Indexed, after: Indexed): void {
    for (const { index, key } of before.indexes ?? [])
      if (key !== undefined) this.#entriesOf(index).delete({ id, position: positionOf(key, id) })
    for (const { index, key } of after.indexes ?? [])
      if (key !== undefined) this.#entriesOf(index).add({ id, position: positionOf(key, id) })
    for (const index of this.#rounds.keys()) {
      if (typeOf(index) === typeOf(id) && isMissing(index, after) && !isMissing(index, before))
        this.#rounds.delete(index)
    }
  }

  find(range: IndexRange, stateOf: (id: string) => Encoded): IndexHit[] | undefined {
    if (this.#rounds.get(range.index)?.isComplete !== true) return undefined
    return pageOf(this.#hits(range, stateOf), range)
  }

  begin(index: string): void {
    if (this.#rounds.has(index)) return
    this.#rounds.set(index, { index, round: String(++this.#roundCount), isComplete: false })
  }

  finish(index: string, round: string, problem: string | undefined): void {
    const current = this.#rounds.get(index)
    if (current?.round !== round || current.isComplete) return
    this.#rounds.set(index, { index, round, isComplete: problem === undefined, problem })
  }

  *#hits(
    { index, from, to, reverse }: IndexRange,
    stateOf: (id: string) => Encoded,
  ): Generator<IndexHit> {
    const entries = this.#entriesOf(index)
    const start = { id: '', position: reverse ? to : from }
    for (const entry of reverse ? entries.before(start) : entries.from(start)) {
      if (entry.position < from || entry.position >= to) return
      const { bytes, version } = stateOf(entry.id)
      yield { ...entry, bytes, version }
    }
  }

  #entriesOf(index: string): SortedSet<Entry> {
    const entries = this.#entries.get(index) ?? new SortedSet((a, b) => a.position < b.position)
    this.#entries.set(index, entries)
    return entries
  }
}
