import { hash } from 'node:crypto'
import {
  checkIndexName,
  checkIndexRange,
  type IndexEntry,
  type IndexHit,
  type IndexRange,
  type IndexRound,
  type IndexStore,
  isMissing,
  type MissingPage,
  typeOf,
} from './indexes.ts'
import type { RoundChange } from './lmdb-index-writer.ts'
import { encodedKey, KEY_LENGTH_MAX, textOfKey } from './lmdb-keys.ts'
import type { Tables } from './lmdb-tables.ts'
import { unpack } from './lmdb-writer.ts'

/** The indexes of an LMDB file. */
export class LmdbIndexes implements IndexStore {
  readonly #latest: () => Tables
  readonly #commit: (change: RoundChange) => Promise<unknown>

  /** `latest` starts a new snapshot. */
  constructor(latest: () => Tables, commit: (change: RoundChange) => Promise<unknown>) {
    this.#latest = latest
    this.#commit = commit
  }

  async find(range: IndexRange): Promise<readonly IndexHit[] | undefined> {
    checkIndexRange(range)
    const { index, reverse, limit } = range
    const tables = maintained(this.#latest)
    if (tables?.rounds.get(index)?.isComplete !== true) return undefined
    const prefix = hash('sha256', index)
    const from = Buffer.from(prefix + range.from, 'hex')
    const to = Buffer.from(prefix + range.to, 'hex')
    const options = reverse
      ? { start: to, end: from, reverse, exclusiveStart: true, inclusiveEnd: true }
      : { start: from, end: to }
    const page: IndexHit[] = []
    let bytesLeft = range.bytesMax
    for (const { key, value: id } of tables.entries.getRange(options)) {
      // Release 0.2.0 has rewritten the entity during this call, without indexing it.
      if (tables.heads.get(id)?.isIndexed !== true) return undefined
      const { bytes, version } = unpack(tables.states.get(id) as Uint8Array)
      page.push({
        id,
        position: (key as Buffer).toString('hex', prefix.length / 2),
        bytes,
        version,
      })
      bytesLeft -= bytes.length
      if (page.length >= limit || bytesLeft <= 0) break
    }
    return page
  }

  async rounds(): Promise<readonly IndexRound[]> {
    return Array.from(maintained(this.#latest)?.rounds.getRange() ?? [], ({ value }) => value)
  }

  async begin(index: string): Promise<void> {
    checkIndexName(index)
    await this.#commit({ index })
  }

  async missing(index: string, after: string, limit: number): Promise<MissingPage> {
    checkIndexName(index)
    const { raw, indexed } = this.#latest()
    const type = typeOf(index)
    const heads = raw.heads.getRange({
      start: encodedKey(after.slice(0, KEY_LENGTH_MAX) || `${type}|`),
      end: encodedKey(`${type}}`),
      exclusiveStart: after !== '',
      limit,
    })
    const ids: string[] = []
    let [last, count] = [after, 0]
    for (const { key, value: head } of heads) {
      last = textOfKey(key)
      count++
      const indexes = indexed.get(last)
      // Entries that release 0.2.0 has left behind also need a write, even if it deleted the entity.
      const isStale = indexes !== undefined && head.isIndexed !== true
      if (isStale || isMissing(index, { tags: head.tags, indexes })) ids.push(last)
    }
    return { ids, next: count < limit ? undefined : last }
  }

  async finish(index: string, round: string, problem?: string): Promise<void> {
    checkIndexName(index)
    await this.#commit({ index, round, problem })
  }
}

/** Returns the index entries of an entity's last write. */
export function entriesOf(
  { heads, indexed }: Tables,
  id: string,
): readonly IndexEntry[] | undefined {
  return heads.get(id)?.isIndexed === true ? indexed.get(id) : undefined
}

/** Returns a new snapshot, or undefined if the last commit before this call did not maintain the indexes. */
function maintained(latest: () => Tables): Tables | undefined {
  const before = lastCommitOf(latest())
  const tables = latest()
  const mark = tables.marks.get('commit') ?? -1
  // Compaction restarts transaction numbers, so a mark beyond the last commit is stale.
  return mark === before || (mark > before && mark <= lastCommitOf(tables)) ? tables : undefined
}

function lastCommitOf({ root }: Pick<Tables, 'root'>): number {
  return (root.getStats() as { readonly lastTxnId: number }).lastTxnId
}
