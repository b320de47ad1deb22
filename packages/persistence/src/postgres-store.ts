/**
 * States and events in PostgreSQL (13 or later): the store that all nodes of a cluster share. Needs the
 * package `pg` (8.11 or later), which nothing else of this package loads: install it beside this one.
 *
 * @module
 */
import { reasonOf } from '@troupe/actor'
import {
  checkNames,
  detached,
  PostgresDatabase,
  type PostgresLayout,
  postgresMigrationSql,
  type PostgresPool,
} from '@troupe/actor/spi'
import pg from 'pg'
import { Batcher } from './batcher.ts'
import { PersistenceError } from './errors.ts'
import { LAYOUT } from './postgres-tables.ts'
import {
  bytesIn,
  type Due,
  type DueQuery,
  type Encoded,
  type IdQuery,
  type Loaded,
  type PersistenceStore,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'

/** Which database `postgresStore` uses, and how. */
export interface PostgresStoreOptions {
  /** `postgresql://user:password@host:5432/database`, with `?sslmode=verify-full` and the like. */
  readonly url: string
  /** Maximum number of connections of this node. Default 10. */
  readonly connectionsMax?: number
  /** The schema of its tables, created if it is missing. Any legal name, case-sensitive. Default `troupe`. */
  readonly schema?: string
}

type Options = Parameters<typeof postgresStore>[0]

/**
 * Keeps entities in PostgreSQL, directly or through PgBouncer, and migrates its tables when it is opened.
 * Concurrent writes share one statement, each with its own outcome. Instead of `url` it takes the
 * application's `pg.Pool` as `pool`, which it never closes.
 */
export function postgresStore(
  options: PostgresStoreOptions | { readonly pool: PostgresPool; readonly schema?: string },
): PersistenceStore {
  return new PostgresStore(options)
}

/**
 * The SQL script that creates or migrates the tables of `postgresStore`, for a privileged role to run. It is
 * one transaction, and idempotent. With `role` it also grants that role the privileges that the store needs.
 */
export function migrationSql(
  options: { readonly schema?: string; readonly role?: string } = {},
): string {
  checkNames(options, { schema: true, role: true }, PersistenceError)
  return postgresMigrationSql(LAYOUT, options, PersistenceError)
}

class PostgresStore implements PersistenceStore {
  readonly name = 'postgres'
  readonly place: string
  readonly #database: PostgresDatabase
  readonly #loads = this.#batcher(LOADS)
  readonly #writes = this.#batcher(WRITES)
  identity: string | undefined

  constructor(options: Options) {
    checkNames(options, OPTIONS, PersistenceError)
    this.#database = new PostgresDatabase(options, {
      Pool: pg.Pool,
      applicationName: 'troupe-persistence',
      Invalid: PersistenceError,
    })
    this.place = this.#database.place
  }

  async open(settings?: { readonly callTimeoutMs: number }): Promise<void> {
    const database = this.#database
    database.timeoutMs = settings?.callTimeoutMs ?? database.timeoutMs
    try {
      await database.open(LAYOUT)
      const [row] = await database.query<{ id: string }>(
        'select store_id::text as id from SCHEMA.migrations where version = 3',
      )
      this.identity = row?.id
    } catch (cause) {
      throw new PersistenceError(
        'STORE_NOT_OPENED',
        `cannot open PostgreSQL at ${this.place}: ${reasonOf(cause)}`,
        { cause },
      )
    }
  }

  load(id: string, epoch: number): Promise<Loaded> {
    return this.#loads.add({ id, epoch }, 0)
  }

  async events(id: string, after: number, limit: number): Promise<readonly Stored[]> {
    const rows = await this.#read<Encoded & { revision: string }>('read_events', [id, after, limit])
    return rows.map(({ revision, version, bytes }) => ({
      revision: Number(revision),
      version,
      bytes,
    }))
  }

  write(write: Write): Promise<WriteOutcome> {
    const bytes = bytesIn(write)
    if (bytes <= WRITE_BYTES_MAX) return this.#writes.add(write, bytes)
    const reason = `the change has ${bytes} bytes, and at most ${WRITE_BYTES_MAX} can be read back; split the entity`
    return Promise.resolve({ type: 'Refused', reason })
  }

  async ids({ tag, after = '', limit }: IdQuery): Promise<readonly string[]> {
    const values = [tag === undefined ? null : Buffer.from(`${tag}`), beforeNul(after), limit]
    return (await this.#read<{ id: string }>('read_ids', values)).map(({ id }) => id)
  }

  async due({ until, after, limit }: DueQuery): Promise<readonly Due[]> {
    const values = [
      whole(until),
      whole(after?.dueAt ?? -Infinity),
      beforeNul(after?.id ?? ''),
      limit,
    ]
    const rows = await this.#read<{ id: string; due_at: string }>('read_due', values)
    return rows.map((row) => ({ id: row.id, dueAt: Number(row.due_at) }))
  }

  async close(): Promise<void> {
    await Promise.all([this.#loads.drain(), this.#writes.drain()])
    await this.#database.close()
  }

  #read<Found>(name: string, values: unknown[]): Promise<Found[]> {
    return this.#database.call<Found>(name, values).catch((error: unknown) => {
      throw isAboutValues(error) ? invalidQuery(error) : error
    })
  }

  #batcher<Item, Result>(operation: Operation<Item, Result>): Batcher<Item, Result> {
    return new Batcher({
      run: (items) => this.#run(operation, items, 'Brief'),
      batchesMax: 4,
      soon: (flush) => detached(() => setImmediate(flush)),
      now: () => performance.now(),
      timeoutMs: () => this.#database.timeoutMs,
    })
  }

  /**
   * A batch waits briefly for locks. Then it is repeated without the locked entities, which wait alone. One
   * that fails on a value is halved until that value is alone. The server has rolled back in both cases.
   */
  async #run<Item, Result>(
    operation: Operation<Item, Result>,
    items: readonly Item[],
    locks: 'Brief' | 'Skip' | 'Wait',
  ): Promise<(Result | Promise<Result>)[]> {
    const apart = (part: readonly Item[], mode: typeof locks): Promise<Result>[] => {
      const results = this.#run(operation, part, mode)
      return part.map(async (_, i) => (await results)[i] as Result)
    }
    let rows: Row[]
    try {
      const values = [locks === 'Skip', ...operation.values(items)]
      rows = await this.#database.call(
        operation.name,
        values,
        locks === 'Brief' ? BRIEF_MS : undefined,
      )
    } catch (error) {
      if (locks === 'Brief' && codeOf(error) === LOCK_TIMEOUT)
        return this.#run(operation, items, 'Skip')
      if (!isAboutValues(error)) throw error
      if (items.length === 1) return [operation.refused(error)]
      const half = items.length >> 1
      return [...apart(items.slice(0, half), locks), ...apart(items.slice(half), locks)]
    }
    const byPlace = new Map(rows.map((row) => [row.place, row]))
    return items.map((item, place) => {
      const row = byPlace.get(place)
      return row?.is_locked === true
        ? (apart([item], 'Wait')[0] as Promise<Result>)
        : operation.result(item, row)
    })
  }
}

/** A database function that takes a batch. */
interface Operation<Item, Result> {
  readonly name: string
  values(items: readonly Item[]): unknown[]
  result(item: Item, row: Row | undefined): Result
  refused(error: unknown): Result
}

/** Revisions and epochs arrive as `bigint` text: the server may round floats. Writes return the first four. */
interface Row {
  readonly place: number
  readonly is_locked: boolean
  readonly revision: string
  readonly epoch: string
  readonly state: Uint8Array | null
  readonly version: number
  readonly state_revision: string
}

const LOADS: Operation<Pick<Write, 'id' | 'epoch'>, Loaded> = {
  name: 'load_entities',
  values: (loads) => [JSON.stringify(loads.map(({ id, epoch }, place) => ({ place, id, epoch })))],
  result({ epoch }, row) {
    if (row === undefined) return { type: 'Loaded', revision: 0, state: undefined }
    if (Number(row.epoch) > epoch) return { type: 'Fenced', epoch: Number(row.epoch) }
    const { state: bytes, version } = row
    const state =
      bytes === null ? undefined : { bytes, version, revision: Number(row.state_revision) }
    return { type: 'Loaded', revision: Number(row.revision), state }
  },
  refused(error) {
    throw invalidQuery(error)
  },
}

const WRITES: Operation<Write, WriteOutcome> = {
  name: 'write_entities',
  values(writes) {
    // One binary parameter: an array of bytea would travel as hexadecimal text.
    const data = Buffer.allocUnsafe(writes.reduce((sum, write) => sum + bytesIn(write), 0))
    let end = 0
    const pack = ({ bytes, version }: Encoded): number[] => {
      data.set(bytes, end)
      end += bytes.length
      return [end - bytes.length + 1, bytes.length, version]
    }
    const rows = writes.map(
      ({ id, epoch, after, state, events, forgetUpTo, tags, dueAt }, place) => ({
        place,
        id,
        epoch,
        base: after,
        due: dueAt,
        forget: forgetUpTo || undefined,
        tags: tags.length > 0 ? tags.map(wellFormed) : undefined,
        deletes: state === null || undefined,
        state: state ? pack(state) : undefined,
        events: events.length > 0 ? events.flatMap(pack) : undefined,
      }),
    )
    return [JSON.stringify(rows), data]
  },
  result({ epoch }, row) {
    if (row === undefined) return { type: 'Written' }
    return Number(row.epoch) > epoch
      ? { type: 'Fenced', epoch: Number(row.epoch) }
      : { type: 'Conflict', revision: Number(row.revision) }
  },
  refused: (error) => ({
    type: 'Refused',
    reason: `PostgreSQL rejected the change: ${reasonOf(error)}; check its id, tags and size`,
  }),
}

/** Data exception, constraint violation, program limit: the same values would fail again. */
function isAboutValues(error: unknown): boolean {
  return /^(22|23|54)/.test(codeOf(error))
}

function codeOf(error: unknown): string {
  return (error as { readonly code?: string }).code ?? ''
}

function invalidQuery(cause: unknown): PersistenceError {
  return new PersistenceError(
    'INVALID_ID',
    `PostgreSQL rejected the id or query: ${reasonOf(cause)}; correct it`,
    { cause },
  )
}

/** Replaces lone surrogates, as encoding a searched tag in UTF-8 does. */
function wellFormed(tag: unknown): string {
  return String(tag).replaceAll(/\p{Cs}/gu, '\uFFFD')
}

/** No stored id holds a NUL, so the same ids follow this prefix. */
function beforeNul(id: string): string {
  return id.split('\0', 1)[0] as string
}

function whole(ms: number): number {
  return Math.max(-(2 ** 53), Math.min(Math.floor(ms), 2 ** 53))
}

const OPTIONS = { url: true, pool: true, connectionsMax: true, schema: true } as const
const LOCK_TIMEOUT = '55P03'
const BRIEF_MS = 250
/** A value is read as hexadecimal text, and V8 limits a string to 512 MiB. */
const WRITE_BYTES_MAX = 250 * 1_024 * 1_024

/**
 * The tables of this store, so that an app can check all of its tables before it migrates any.
 *
 * @internal
 */
export const postgresLayout: PostgresLayout = LAYOUT
