import type { PostgresDatabase } from '@troupe/storage'
import {
  checkIndexName,
  checkIndexRange,
  type IndexHit,
  type IndexRange,
  type IndexRound,
  type IndexStore,
  type MissingPage,
  typeOf,
} from './indexes.ts'

/** The indexes of a PostgreSQL schema. */
export class PostgresIndexes implements IndexStore {
  readonly #database: PostgresDatabase
  readonly #guard: () => string

  /** `guard` returns the condition that a plain select must include. */
  constructor(database: PostgresDatabase, guard: () => string) {
    this.#database = database
    this.#guard = guard
  }

  async find(range: IndexRange): Promise<readonly IndexHit[] | undefined> {
    checkIndexRange(range)
    const { index, from, to, limit, bytesMax, reverse } = range
    const [row] = await this.#database.call<{ readonly hits: string | null }>('read_index', [
      index,
      Buffer.from(from, 'hex'),
      Buffer.from(to, 'hex'),
      limit,
      Math.min(Math.max(Math.ceil(bytesMax), 1), Number.MAX_SAFE_INTEGER),
      reverse,
    ])
    if (row === undefined) return undefined
    // SQL does not promise that an aggregate keeps the order.
    return hitsIn(Buffer.from(row.hits ?? '', 'base64')).sort((a, b) =>
      a.position < b.position === reverse ? 1 : -1,
    )
  }

  async rounds(): Promise<readonly IndexRound[]> {
    const rows = await this.#database.query<RoundRow>(
      `select name, round::text, is_complete, problem from SCHEMA.entity_index_rounds
      where name > '' and ${this.#guard()} order by name`,
    )
    return rows.map(({ name, round, is_complete: isComplete, problem }) => ({
      index: name,
      round,
      isComplete,
      problem: problem ?? undefined,
    }))
  }

  async begin(index: string): Promise<void> {
    checkIndexName(index)
    // Writes queue behind a blocked `begin_index`, so it gives up quickly. The caller then finds no round.
    await this.#database.call('begin_index', [index], BEGIN_MS).catch((error: unknown) => {
      if ((error as { readonly code?: string }).code !== '55P03') throw error
    })
  }

  async missing(index: string, after: string, limit: number): Promise<MissingPage> {
    checkIndexName(index)
    const values = [index, typeOf(index), after, limit]
    const [row] = await this.#database.call<GapsRow>('read_index_gaps', values)
    const { ids, last_id: last, examined } = row as GapsRow
    return { ids: ids ?? [], next: Number(examined) < limit ? undefined : last }
  }

  async finish(index: string, round: string, problem?: string): Promise<void> {
    checkIndexName(index)
    await this.#database.call('finish_index', [index, round, problem ?? null])
  }
}

/** Unpacks the result of `read_index`. Each position ends with the entity's id. */
function hitsIn(page: Buffer): IndexHit[] {
  const hits: IndexHit[] = []
  for (let at = 0; at < page.length;) {
    const placeEnd = at + 16 + page.readInt32BE(at + 4)
    const end = placeEnd + page.readInt32BE(at + 12)
    hits.push({
      id: page.toString('utf8', placeEnd - page.readInt32BE(at + 8), placeEnd),
      position: page.toString('hex', at + 16, placeEnd),
      bytes: page.subarray(placeEnd, end),
      version: page.readInt32BE(at),
    })
    at = end
  }
  return hits
}

interface RoundRow {
  readonly name: string
  readonly round: string
  readonly is_complete: boolean
  readonly problem: string | null
}

interface GapsRow {
  readonly ids: readonly string[] | null
  readonly last_id: string
  readonly examined: string
}

const BEGIN_MS = 200
