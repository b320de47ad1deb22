import { unpackTags } from '@troupe/persistence/postgres/spi'
import type { Item, Source } from './items.ts'
import { type Fields, PostgresSession } from './postgres-session.ts'
import { RECORDS, settingItems, slotItems } from './settings.ts'

/** Exports a database of this or any earlier release in one read-only transaction, even from a standby. */
export class PostgresSource implements Source {
  readonly place: string
  readonly #session: PostgresSession

  constructor(url: string) {
    this.#session = new PostgresSession(url)
    this.place = this.#session.place
  }

  async read(emit: (item: Item) => void, expect: (items: number) => void): Promise<void> {
    const session = this.#session
    await session.begin('repeatable read, read only')
    const tables = await session.tables()
    if (!tables.has('entities') && !tables.has('replica_records'))
      throw new Error('it has no tables of Troupe; check the database in --store')
    const copy = async (table: string, select: string, itemOf: (fields: Fields) => Item) => {
      if (tables.has(table)) await session.copyOut(select, (fields) => emit(itemOf(fields)))
    }
    // Older schemas lack some columns.
    const column = (table: string, name: string): string =>
      tables.get(table)?.includes(name) === true ? name : 'null'

    const rows = tables.has('coordination')
      ? await session.query<{ name: string; value: string }>(COORDINATION, [RECORDS])
      : []
    const records = new Map(rows.map(({ name, value }) => [name, value]))
    for (const item of settingItems(records)) emit(item)
    const [estimate] = await session.query<{ count: number }>(ESTIMATE)
    expect(estimate?.count ?? 0)

    const slots = new Set<string>()
    await copy('replica_records', KEYS, (fields) => {
      const slot = fields.text()
      slots.add(slot)
      return {
        kind: 'key',
        slot,
        number: fields.number() as number,
        bytes: fields.bytes() as Buffer,
      }
    })
    for (const item of slotItems(slots, records)) emit(item)
    const times = ['due_at', 'expires_at', 'written_at'].map((name) => column('entities', name))
    // Records at revision 0 hold only fencing information, so skip them.
    await copy(
      'entities',
      `select id, revision, case when is_kept then tags else '{}' end, is_kept, ${times.join()},
        case when state is not null then version end, case when state is not null then state_revision end, state
      from troupe.entities where revision > 0 order by id`,
      (fields) => ({
        kind: 'entity',
        id: fields.text(),
        revision: fields.number() as number,
        ...unpackTags(fields.texts() as string[]),
        deleted: fields.number() === 0 || undefined,
        dueAt: fields.number(),
        expiresAt: fields.number(),
        writtenAtUs: fields.time(),
        version: fields.number(),
        stateRevision: fields.number(),
        bytes: fields.bytes(),
      }),
    )
    await copy('entity_index_rounds', INDEXES, (fields) => ({ kind: 'index', name: fields.text() }))
    await copy('entity_rows', ROWS, (fields) => ({
      kind: 'row',
      id: fields.text(),
      key: fields.text(),
      bytes: fields.bytes() as Buffer,
    }))
    await copy(
      'events',
      `select id, revision, version, ${column('events', 'written_at')}, bytes
      from troupe.events order by id, revision`,
      (fields) => ({
        kind: 'event',
        id: fields.text(),
        revision: fields.number() as number,
        version: fields.number() as number,
        writtenAtUs: fields.time(),
        bytes: fields.bytes() as Buffer,
      }),
    )
  }

  close(): Promise<void> {
    return this.#session.close()
  }
}

const COORDINATION =
  'select name, value from troupe.coordination where name = any($1) order by name'
const KEYS = 'select node, id, bytes from troupe.replica_records order by node, id'
const INDEXES = 'select name from troupe.entity_index_rounds where is_complete order by name'
/** Selects all entity rows. The inner join misses none, because a trigger deletes rows with their entity. */
const ROWS = `
  select id, key, bytes from troupe.entity_rows
  join troupe.entities on id_hash = sha256(convert_to(id, 'UTF8')) order by id_hash, key`
const ESTIMATE = `
  select sum(greatest(reltuples, 0))::float8 as count from pg_class where relnamespace = 'troupe'::regnamespace
    and relname in ('entities', 'entity_rows', 'events', 'replica_records')`
