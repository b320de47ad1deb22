import { PostgresDatabase, type PostgresLayout } from '@troupe/storage'
import {
  postgresLayout as entityLayout,
  postgresRowsLayout,
} from '@troupe/persistence/postgres/spi'
import { postgresLayout as keyLayout } from '@troupe/replicator/postgres/spi'
import type { Socket } from 'node:net'
import pg from 'pg'
import { TroupeError } from '../../errors.ts'

/** One connection for a long transaction and for COPY. It keeps no state outside transactions. */
export class PostgresSession {
  readonly place: string
  readonly #database: PostgresDatabase
  #pool: pg.Pool | undefined
  #client: pg.PoolClient | undefined

  constructor(url: string) {
    // Capture the pool that `PostgresDatabase` creates, to reuse its connection settings and error messages.
    const keep = (pool: pg.Pool): void => void (this.#pool = pool)
    class Pool extends pg.Pool {
      constructor(config: object) {
        super(config)
        keep(this)
      }
    }
    const driver = {
      Pool,
      Client: pg.Client,
      applicationName: 'troupe-transfer',
      Invalid: TroupeError,
    }
    this.#database = new PostgresDatabase({ url, connectionsMax: 1 }, driver)
    this.place = this.#database.displayAddress
  }

  /** Starts a transaction with its own timeouts instead of the server's defaults. */
  async begin(mode: string): Promise<void> {
    if (this.#client === undefined) {
      await this.#database.query('select 1')
      this.#client = await (this.#pool as pg.Pool).connect()
      // Ignore `error` events, because the current or next query also rejects.
      this.#client.on('error', () => {})
      const socket = this.#socket
      socket.setTimeout(SILENCE_MS, () =>
        socket.destroy(new Error(`PostgreSQL was silent for ${SILENCE_MS} ms; check its load`)),
      )
    }
    await this.query(`begin isolation level ${mode};
      set local statement_timeout = 0; set local lock_timeout = '30s';
      set local idle_in_transaction_session_timeout = '10min'; set local row_security = off;
      select set_config(name, '0', true) from pg_settings where name = 'transaction_timeout'`)
  }

  /** Commits, and closes the connection, because it might not survive a long idle period. */
  async commit(): Promise<void> {
    await this.query('commit')
    this.#client?.release(true)
    this.#client = undefined
  }

  async query<Row>(text: string, values?: unknown[]): Promise<Row[]> {
    return (await (this.#client as pg.PoolClient).query(text, values)).rows as Row[]
  }

  async tables(): Promise<ReadonlyMap<string, readonly string[]>> {
    const rows = await this.query<{ name: string; columns: string[] }>(TABLES)
    const tables = new Map(rows.map(({ name, columns }) => [name, columns]))
    for (const { versionTable, migrations } of LAYOUTS) {
      if (!tables.has(versionTable)) continue
      const [row] = await this.query<{ max: number }>(
        `select max(version) from troupe.${versionTable}`,
      )
      if ((row?.max ?? 0) <= migrations.length) continue
      throw new Error(
        `troupe.${versionTable} lists version ${row?.max}, newer than version ${migrations.length} of this release; run a newer release`,
      )
    }
    return tables
  }

  /** Runs COPY, calling `take` for each row. The fields are valid only during that call. */
  copyOut(select: string, take: (fields: Fields) => void): Promise<void> {
    let skip = HEADER.length
    return this.#copy(`copy (${select}) to stdout (format binary)`, {
      // The server sends one row in each message.
      onData(chunk) {
        const fields = new Fields(chunk, skip + 2)
        const isRow = chunk.readInt16BE(skip) > 0
        skip = 0
        if (isRow) take(fields)
      },
    })
  }

  copyIn(table: string, rows: Buffer): Promise<void> {
    return this.#copy(`copy troupe.${table} from stdin (format binary)`, {
      onReady(connection) {
        for (const chunk of [HEADER, rows, TRAILER]) connection.sendCopyFromChunk(chunk)
        connection.endCopyFrom()
      },
    })
  }

  /** Closes the connection, which rolls back anything uncommitted. */
  async close(): Promise<void> {
    this.#client?.release(true)
    await this.#database.close()
  }

  get #socket(): Socket {
    return (this.#client as unknown as pg.Client).connection.stream as Socket
  }

  #copy(
    sql: string,
    handlers: { onData?(chunk: Buffer): void; onReady?(connection: CopyConnection): void },
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      let hasFailed = false
      const query = {
        submit: (connection: pg.Connection) => connection.query(sql),
        handleCopyInResponse: (connection: CopyConnection) => handlers.onReady?.(connection),
        handleCopyData({ chunk }: { chunk: Buffer }) {
          try {
            if (!hasFailed) handlers.onData?.(chunk)
          } catch (error) {
            hasFailed = true
            reject(error)
          }
        },
        handleCommandComplete() {},
        handleReadyForQuery: () => resolve(),
        handleError: reject,
      }
      this.#client?.query(query)
    })
  }
}

interface CopyConnection {
  sendCopyFromChunk(chunk: Buffer): void
  endCopyFrom(): void
}

/** Reads a binary COPY row's fields in order. NULL becomes undefined. */
export class Fields {
  readonly #row: Buffer
  #at: number

  constructor(row: Buffer, start: number) {
    this.#row = row
    this.#at = start
  }

  bytes(): Buffer | undefined {
    const start = this.#next()
    return start < 0 ? undefined : this.#row.subarray(start, this.#at)
  }

  text(): string {
    return this.#row.toString('utf8', this.#next(), this.#at)
  }

  number(): number | undefined {
    const start = this.#next()
    if (start < 0) return undefined
    if (this.#at - start < 8) return this.#row.readIntBE(start, this.#at - start)
    return this.#row.readInt32BE(start) * 2 ** 32 + this.#row.readUInt32BE(start + 4)
  }

  /** Reads a timestamp, in microseconds since the Unix epoch. */
  time(): number | undefined {
    const time = this.number()
    return time === undefined ? undefined : time + YEAR_2000_US
  }

  texts(): (string | null)[] {
    const start = this.#next()
    const elements = new Fields(this.#row, start + 12 + 8 * this.#row.readInt32BE(start))
    const texts: (string | null)[] = []
    while (elements.#at < this.#at) {
      const from = elements.#next()
      texts.push(from < 0 ? null : this.#row.toString('utf8', from, elements.#at))
    }
    return texts
  }

  #next(): number {
    const length = this.#row.readInt32BE(this.#at)
    this.#at += 4 + Math.max(length, 0)
    return length < 0 ? -1 : this.#at - length
  }
}

/** Builds rows for a binary COPY into one table. Undefined becomes NULL. */
export class CopyRows {
  readonly table: string
  readonly #columns: number
  #buffer = Buffer.alloc(0)
  #end = 0

  constructor(table: string, columns: readonly string[]) {
    this.table = `${table} (${columns.join()})`
    this.#columns = columns.length
  }

  get size(): number {
    return this.#end
  }

  take(): Buffer {
    const rows = this.#buffer.subarray(0, this.#end)
    this.#buffer = Buffer.alloc(0)
    this.#end = 0
    return rows
  }

  row(): this {
    this.#reserve(2)
    this.#end = this.#buffer.writeInt16BE(this.#columns, this.#end)
    return this
  }

  bytes(bytes: Buffer | undefined): this {
    if (bytes === undefined) return this.#word(-1)
    this.#word(bytes.length).#reserve(bytes.length)
    this.#buffer.set(bytes, this.#end)
    this.#end += bytes.length
    return this
  }

  text(text: string): this {
    this.#reserve(4 + text.length * 3)
    const length = this.#buffer.write(text, this.#end + 4)
    this.#word(length).#end += length
    return this
  }

  boolean(value: boolean): this {
    this.#word(1).#reserve(1)
    this.#buffer[this.#end++] = Number(value)
    return this
  }

  int(value: number | undefined): this {
    return value === undefined ? this.#word(-1) : this.#word(4).#word(value)
  }

  bigint(value: number | undefined): this {
    if (value === undefined) return this.#word(-1)
    return this.#word(8)
      .#word(Math.floor(value / 2 ** 32))
      .#word(value | 0)
  }

  /** Writes a timestamp that is given in microseconds since the Unix epoch. */
  time(value: number | undefined): this {
    return this.bigint(value === undefined ? undefined : value - YEAR_2000_US)
  }

  /** Writes a text array, stringifying non-null values as the store does. */
  texts(values: readonly (string | number | boolean | null)[]): this {
    const start = this.#word(0).#end
    this.#word(1).#word(0).#word(TEXT_TYPE).#word(values.length).#word(1)
    for (const value of values) {
      if (value === null) this.#word(-1)
      else this.text(String(value))
    }
    this.#buffer.writeInt32BE(this.#end - start, start - 4)
    return this
  }

  #word(value: number): this {
    this.#reserve(4)
    // This loop is faster than `writeInt32BE`, which checks its arguments.
    for (let shift = 24; shift >= 0; shift -= 8) this.#buffer[this.#end++] = value >> shift
    return this
  }

  #reserve(bytes: number): void {
    if (this.#end + bytes <= this.#buffer.length) return
    const larger = Buffer.allocUnsafe(this.#end + bytes + SPARE_BYTES)
    this.#buffer.copy(larger, 0, 0, this.#end)
    this.#buffer = larger
  }
}

const LAYOUTS: readonly PostgresLayout[] = [entityLayout, postgresRowsLayout, keyLayout]
const TABLES = `
  select relname::text as name, array_agg(attname::text) as columns
  from pg_class c join pg_namespace n on n.oid = relnamespace join pg_attribute on attrelid = c.oid
  where nspname = 'troupe' and relkind in ('r', 'p') and attnum > 0 and not attisdropped group by relname`
const HEADER = Buffer.from('PGCOPY\n\xFF\r\n\0\0\0\0\0\0\0\0\0', 'latin1')
const TRAILER = Buffer.of(0xff, 0xff)
const TEXT_TYPE = 25
const YEAR_2000_US = 946_684_800_000_000
const SPARE_BYTES = 600 * 1_024
const SILENCE_MS = 1_800_000
