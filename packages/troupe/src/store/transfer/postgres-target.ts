import { hash } from 'node:crypto'
import { packTags } from '@troupe/persistence/postgres/spi'
import { notOpened } from '../open-store.ts'
import { PostgresRecords } from '../coordination/postgres-records.ts'
import { APP, UNFINISHED_IMPORT } from '../coordination/records.ts'
import {
  type Entity,
  type Event,
  type Index,
  type Item,
  type Key,
  quoted,
  type Row,
  type Target,
} from './items.ts'
import { CopyRows, PostgresSession } from './postgres-session.ts'
import { refusalOfOwner } from './settings.ts'

/**
 * Imports into a database in one transaction. Beforehand it sets the app name to `UNFINISHED_IMPORT`, so that the
 * import and a starting node cannot both proceed.
 */
export class PostgresTarget implements Target {
  readonly place: string
  readonly #url: string
  readonly #session: PostgresSession
  readonly #rows = {
    entity: new CopyRows('entities', ENTITY_COLUMNS),
    event: new CopyRows('events', ['id', 'revision', 'version', 'written_at', 'bytes']),
    row: new CopyRows('entity_rows', ['id_hash', 'key', 'bytes']),
    index: new CopyRows('entity_index_rounds', ['name', 'is_complete']),
    key: new CopyRows('replica_records', ['node', 'id', 'bytes']),
  }
  readonly #tags = new CopyRows('entity_tags', ['tag_hash', 'id'])
  readonly #entries = new CopyRows('entity_index_entries', ['name', 'place', 'id'])
  readonly #hashes = new Map<string, Buffer>()
  /** SQL that recreates the dropped indexes. Rebuilding them is faster than updating them during the import. */
  #createIndexes = ''
  #notText = NOT_TEXT
  /** The batch that the server is storing while the next is built. */
  #sending: Promise<void> = Promise.resolve()

  constructor(url: string) {
    this.#url = url
    this.#session = new PostgresSession(url)
    this.place = this.#session.place
  }

  async check(): Promise<void> {
    await this.#session.begin('read committed, read only')
    await this.#checkEmpty({ isLocked: false })
    const [foreign] = await this.#session.query<{ owner: string }>(FOREIGN_OWNER)
    if (foreign !== undefined)
      throw new Error(`its tables belong to the role ${quoted(foreign.owner)}; import as that role`)
    const [found] = await this.#session.query<{ server_encoding: string }>('show server_encoding')
    if (!/^(UTF8|SQL_ASCII)$/.test(found?.server_encoding ?? '')) this.#notText = /[\0\P{ASCII}]/u
    await this.#session.commit()
  }

  refusalOf(item: Item): string | undefined {
    if ((item.bytes?.length ?? 0) > VALUE_BYTES_MAX)
      return `its value has ${item.bytes?.length} bytes, and a node can read ${VALUE_BYTES_MAX} from PostgreSQL`
    if (item.kind === 'index') return undefined
    if (item.kind === 'setting') return this.#textRefusal('value', item.value)
    if (item.kind === 'slot' || item.kind === 'key') return this.#textRefusal('name', item.slot)
    if (item.kind !== 'row' && (item.version ?? 0) >= 2 ** 31)
      return `its version ${item.version} is too large for PostgreSQL`
    if (item.kind === 'entity') {
      const time = [item.dueAt, item.expiresAt].find((each = 0) => !isBigint(each))
      if (time !== undefined) return `PostgreSQL cannot store its due time ${time}`
      const tag = item.tags.find((each) => typeof each === 'string' && this.#notText.test(each))
      if (tag !== undefined) return this.#textRefusal(`tag ${quoted(tag)}`, tag as string)
    }
    return this.#textRefusal('id', item.id)
  }

  async begin(): Promise<void> {
    const session = this.#session
    const records = new PostgresRecords(this.#url, true)
    try {
      await records.check()
      await records.open()
    } catch (cause) {
      throw notOpened(this.place, cause)
    } finally {
      await records.close()
    }
    // The first transaction marks the import as unfinished, and the second stores the data.
    await this.#lock()
    await session.query(PUT_RECORD, [APP, UNFINISHED_IMPORT])
    await session.commit()
    await this.#lock()
    await session.query(PUT_RECORD, [APP, UNFINISHED_IMPORT])
    await session.query("delete from troupe.entity_index_rounds where name > ''")
    await session.query('alter table troupe.entities disable trigger index_tags')
    const indexes = await session.query<{ drop_sql: string; create_sql: string }>(INDEXES)
    await session.query(indexes.map((index) => index.drop_sql).join(';'))
    this.#createIndexes = indexes.map((index) => index.create_sql).join(';')
  }

  async write(items: readonly (Entity | Event | Row | Index | Key)[]): Promise<void> {
    for (const item of items) {
      const rows = this.#rows[item.kind].row()
      if (item.kind === 'entity') {
        rows
          .text(item.id)
          .bigint(item.revision)
          .bigint(0)
          .boolean(item.deleted !== true)
        rows.texts(packTags(item.tags as string[], item.indexes))
        rows.bytes(item.bytes).int(item.version).bigint(item.stateRevision)
        rows.time(item.writtenAtUs).bigint(item.dueAt).bigint(item.expiresAt)
        if (item.deleted !== true) this.#index(item)
        if (this.#tags.size >= BATCH_BYTES) await this.#send(this.#tags)
        if (this.#entries.size >= BATCH_BYTES) await this.#send(this.#entries)
      } else if (item.kind === 'index') {
        rows.text(item.name).boolean(true)
      } else if (item.kind === 'event') {
        rows.text(item.id).bigint(item.revision).int(item.version)
        rows.time(item.writtenAtUs).bytes(item.bytes)
      } else if (item.kind === 'row') {
        rows.bytes(this.#hashOf(item.id)).text(item.key).bytes(item.bytes)
      } else rows.text(item.slot).bigint(item.number).bytes(item.bytes)
      if (rows.size >= BATCH_BYTES) await this.#send(rows)
    }
  }

  async finish(records: ReadonlyMap<string, string>): Promise<void> {
    const session = this.#session
    for (const rows of [...Object.values(this.#rows), this.#tags, this.#entries])
      await this.#send(rows)
    await this.#sending
    await session.query(this.#createIndexes)
    await session.query(COMPLETE)
    await session.query('delete from troupe.coordination where name = $1', [APP])
    for (const record of records) await session.query(PUT_RECORD, record)
    await session.commit()
  }

  close(): Promise<void> {
    return this.#session.close()
  }

  /** Starts a transaction in which the store is empty, and only this import can write. */
  async #lock(): Promise<void> {
    await this.#session.begin('read committed')
    await this.#session.query(LOCK).catch((cause: unknown) => {
      if (!/^(55P03|40P01)$/.test((cause as { code?: string }).code ?? '')) throw cause
      const message =
        'it is in use by a node or by another import, or the server is still undoing one; try again when that has ended'
      throw new Error(message, { cause })
    })
    await this.#checkEmpty({ isLocked: true })
  }

  async #checkEmpty({ isLocked }: { isLocked: boolean }): Promise<void> {
    const session = this.#session
    const tables = await session.tables()
    const [app] = tables.has('coordination')
      ? await session.query<{ value: string }>(READ_RECORD, [APP])
      : []
    // An unfinished import may still be running, and would block reads of the data tables. So check those tables only
    // once this session holds the lock.
    if (app?.value === UNFINISHED_IMPORT && !isLocked) return
    let refusal = refusalOfOwner(app?.value)
    for (const table of app === undefined ? [...DATA_TABLES, 'coordination'] : DATA_TABLES) {
      if (refusal !== undefined || !tables.has(table)) continue
      const rows = await session.query(`select from troupe.${table} limit 1`)
      if (rows.length > 0) refusal = `it is in use or not empty: troupe.${table} has rows`
    }
    if (refusal !== undefined) throw new Error(`${refusal}; import into a new database`)
  }

  #textRefusal(what: string, text: string): string | undefined {
    if (!this.#notText.test(text)) return undefined
    return NOT_TEXT.test(text)
      ? `its ${what} has a NUL or a lone surrogate, which PostgreSQL cannot store`
      : `its ${what} is not ASCII, which needs a database with the encoding UTF8`
  }

  /** Builds tag and index rows in place of the disabled `index_tags` trigger. */
  #index({ id, tags, indexes = [] }: Entity): void {
    const texts = tags.filter((tag) => tag !== null).map(String)
    for (const tag of texts.length > 1 ? new Set(texts) : texts)
      this.#tags.row().bytes(this.#hashOf(tag)).text(id)
    for (const { index, key } of indexes) {
      if (key === undefined) continue
      const place = Buffer.concat([Buffer.from(key, 'hex'), Buffer.from(id)])
      this.#entries.row().text(index).bytes(place).text(id)
    }
  }

  #hashOf(text: string): Buffer {
    if (this.#hashes.size === HASHES_MAX) this.#hashes.clear()
    let found = this.#hashes.get(text)
    if (found === undefined) this.#hashes.set(text, (found = hash('sha256', text, 'buffer')))
    return found
  }

  async #send(rows: CopyRows): Promise<void> {
    await this.#sending
    this.#sending = this.#session.copyIn(rows.table, rows.take())
    // Avoid an unhandled rejection; the next await of `#sending` throws the error.
    this.#sending.catch(() => {})
  }
}

function isBigint(value: number): boolean {
  return Number.isInteger(value) && Math.abs(value) < 2 ** 63
}

const NOT_TEXT = /[\0\p{Cs}]/u
/** The maximum value size, as in `postgresStore`. */
const VALUE_BYTES_MAX = 250 * 1_024 * 1_024
const HASHES_MAX = 1_000
const BATCH_BYTES = 512 * 1_024
const ENTITY_COLUMNS =
  'id revision epoch is_kept tags state version state_revision written_at due_at expires_at'.split(
    ' ',
  )
const DATA_TABLES = [
  'entities',
  'events',
  'entity_rows',
  'entity_groups',
  'replicas',
  'replica_records',
]
const FOREIGN_OWNER = `
  select tableowner::text as owner from pg_tables
  where schemaname = 'troupe' and tablename = 'entities' and not pg_has_role(tableowner, 'usage')`
const LOCK = `
  set local lock_timeout = '5s';
  lock ${['coordination', ...DATA_TABLES].map((table) => `troupe.${table}`).join()} in share row exclusive mode;
  select set_config('synchronous_commit', 'on', true) where current_setting('synchronous_commit') = 'off'`
const READ_RECORD = 'select value from troupe.coordination where name = $1'
const PUT_RECORD = `
  insert into troupe.coordination as c (name, version, value, written_at) values ($1, 1, $2, clock_timestamp())
  on conflict (name) do update set version = c.version + 1, value = $2, written_at = clock_timestamp()`
const INDEXES = `
  select coalesce('alter table ' || indrelid::regclass || ' drop constraint ' || quote_ident(conname),
      'drop index ' || indexrelid::regclass) as drop_sql,
    coalesce('alter table ' || indrelid::regclass || ' add constraint ' || quote_ident(conname) || ' '
      || pg_get_constraintdef(c.oid), pg_get_indexdef(indexrelid)) as create_sql
  from pg_index join pg_class i on i.oid = indexrelid
    left join pg_constraint c on conindid = indexrelid and contype = 'p'
  where relnamespace = 'troupe'::regnamespace and relname in (
    'entities_pkey', 'entities_by_tag', 'entities_by_due_time', 'entity_tags_pkey', 'entity_rows_pkey', 'events_pkey',
    'entity_index_entries_pkey')`
const COMPLETE = `
  alter table troupe.entities enable trigger index_tags;
  insert into troupe.entity_expiries (expires_at, id)
    select expires_at, id from troupe.entities where expires_at is not null order by 1, 2;
  insert into troupe.replicas (node, opening) select distinct node, 0 from troupe.replica_records;
  analyze troupe.entities, troupe.events, troupe.entity_rows, troupe.entity_tags, troupe.entity_expiries,
    troupe.entity_index_entries`
