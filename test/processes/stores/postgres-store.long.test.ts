import { type AddressInfo, createServer } from 'node:net'
import { postgresStore } from '@troupe/persistence/postgres'
import pg from 'pg'
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { aPersistenceStore } from '../../persistence/store-conformance.ts'
import { postgresPool } from '../support/postgres-pool.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const programs = postgresPrograms()
if (programs === undefined) console.log('PostgreSQL is not installed: its store is not tested')
const server = programs === undefined ? undefined : await startPostgres(programs)
const url = server?.url ?? ''
afterAll(() => server?.stop())

async function query(text: string): Promise<unknown[]> {
  const client = new pg.Client(url)
  await client.connect()
  const { rows } = await client.query<Record<string, unknown>>(text)
  await client.end()
  return rows
}

function json(value: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(value))
}

/** As the first release has made them, with an entity and an event. */
const TABLES_OF_VERSION_1 = `
  create schema old;
  create table old.migrations (version int primary key);
  insert into old.migrations values (1);
  create table old.entities (
    id text collate "C" primary key, revision bigint not null, epoch bigint not null,
    is_kept boolean not null, tags text[] not null, state bytea, version int, state_revision bigint
  );
  create index entities_by_tag on old.entities using gin (tags);
  create table old.events (
    id text collate "C" not null, revision bigint not null, version int not null, bytes bytea not null,
    primary key (id, revision)
  );
  insert into old.entities values ('show', 1, 0, true, '{sold,sold}', '1', 1, 1);
  insert into old.events values ('show', 1, 1, '1')`

it.skipIf(server === undefined)(
  'postgresStore does not report a statement timeout when only the Node.js process was paused',
  async () => {
    const store = postgresStore({ url, schema: 'paused' })
    await store.open()
    await store.open({ callTimeoutMs: 1_000 })
    const loading = store.peek?.('a')
    await new Promise((resolve) => setImmediate(resolve))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_300)

    await expect(loading).resolves.toMatchObject({ revision: 0 })
    await store.close()
  },
)

it("postgresStore's open() rejects without crashing the process if the database disconnects during setup", async () => {
  // Lets everybody in and is ready, and hangs up at the first question.
  const welcome = Buffer.from('R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I', 'latin1')
  const database = createServer((socket) => {
    socket.once('data', () => {
      socket.write(welcome)
      socket.once('data', () => socket.destroy())
    })
  })
  await new Promise<void>((resolve) => database.listen(0, '127.0.0.1', resolve))
  const { port } = database.address() as AddressInfo
  const store = postgresStore({ url: `postgresql://somebody@127.0.0.1:${port}/states` })

  await expect(store.open()).rejects.toThrow('terminated')
  await store.close()
  await new Promise((resolve) => database.close(resolve))
})

describe.skipIf(server === undefined)('postgresStore', () => {
  aPersistenceStore('store conformance', () => postgresStore({ url }), [1, 2, 3, 4])

  it('opens from five instances at once when its tables do not exist yet', async () => {
    const stores = Array.from({ length: 5 }, () => postgresStore({ url, schema: 'crowded' }))
    await Promise.all(stores.map((store) => store.open()))

    expect(await stores[4]?.load('nobody', 0)).toMatchObject({ type: 'Loaded', revision: 0 })
    await Promise.all(stores.map((store) => store.close()))
  })

  it('returns Refused for a tag with a NUL character, and leaves the entity unchanged', async () => {
    const store = postgresStore({ url })
    await store.open()
    const state = { bytes: new Uint8Array(1), version: 1 }
    const write = { id: 'odd', epoch: 0, after: 0, events: [], state, forgetUpTo: 0 }

    expect(await store.write({ ...write, tags: ['a\0b'] })).toMatchObject({ type: 'Refused' })
    expect(await store.write({ ...write, tags: ['ab'] })).toEqual({ type: 'Written' })
    await store.close()
  })

  it('rejects a write as in an outage, and does not refuse its value, if the server has run out of transaction ids', async () => {
    const own = postgresPool(url)
    onTestFinished(() => own.end())
    const store = postgresStore({ pool: own, schema: 'wrapped' })
    await store.open()
    const error = Object.assign(new Error('database is not accepting commands'), {
      code: '54000',
      routine: 'GetNewTransactionId',
    })
    using _ = vi.spyOn(pg.Client.prototype, 'query').mockRejectedValue(error)
    const state = { bytes: json(1), version: 1 }

    const write = store.write({
      id: 'a',
      epoch: 0,
      after: 0,
      events: [],
      state,
      forgetUpTo: 0,
      tags: [],
    })

    await expect(write).rejects.toThrow('not accepting commands')
  })

  it('stores states and events as JSON that SQL can read, with a written_at time', async () => {
    const store = postgresStore({ url, schema: 'read' })
    await store.open()
    const events = ['A1', 'A2'].map((seat) => ({ bytes: json({ type: 'Sold', seat }), version: 1 }))
    const state = { bytes: json({ sold: 2 }), version: 1 }
    await store.load('show', 4)
    const write = { id: 'show', epoch: 4, after: 0, events, state, forgetUpTo: 0, tags: [] }
    expect(await store.write(write)).toEqual({ type: 'Written' })
    await store.close()

    const isNew = `written_at between now() - interval '10 minutes' and now() as "isNew"`
    const eventsOf = `select convert_from(bytes, 'UTF8')::json as event, ${isNew} from read.events`
    expect(await query(`${eventsOf} order by revision`)).toEqual([
      { event: { type: 'Sold', seat: 'A1' }, isNew: true },
      { event: { type: 'Sold', seat: 'A2' }, isNew: true },
    ])
    const states = `select convert_from(state, 'UTF8')::json as state, ${isNew} from read.entities`
    expect(await query(states)).toEqual([{ state: { sold: 2 }, isNew: true }])
  })

  it("migrates the tables of schema version 1, and still accepts writes in that version's format", async () => {
    await query(TABLES_OF_VERSION_1)
    const store = postgresStore({ url, schema: 'old' })
    await store.open()
    await query(`insert into old.events (id, revision, version, bytes) values ('show', 2, 1, '2')`)

    expect(await store.load('show', 0)).toMatchObject({ revision: 1, state: { version: 1 } })
    expect((await store.events('show', 0, 9)).map(({ revision }) => revision)).toEqual([1, 2])
    expect(await store.ids({ tag: 'sold', limit: 9 })).toEqual(['show'])
    await query(`update old.entities set tags = '{free}'`)
    expect(await store.ids({ tag: 'sold', limit: 9 })).toEqual([])
    expect(await store.ids({ tag: 'free', limit: 9 })).toEqual(['show'])
    await store.close()
    const times = `select written_at is not null as "hasTime" from old.events order by revision`
    expect(await query(times)).toEqual([{ hasTime: false }, { hasTime: true }])
  })

  it.each(['lone', 'untuned'])(
    'rejects an unbatched write with a stale epoch, revision or generation (schema: %s)',
    async (schema) => {
      // pool.end() resolves before its connections close. If the server stops then, the pool emits an error.
      const pooled = postgresPool(url)
      const sent = vi.spyOn(pg.Client.prototype, 'query')
      onTestFinished(() => (sent.mockRestore(), pooled.end()))
      await postgresStore({ pool: pooled, schema }).open()
      if (schema === 'untuned') await query('drop function untuned.write_state')
      const store = postgresStore({ pool: pooled, schema })
      await store.open()
      await store.load('a', 2, { group: 'g', claimsId: true })
      const state = { bytes: json(1), version: 1 }
      const fence = { group: 'g', generation: 0 }
      const write = (after: number, other = {}) =>
        store.write({
          id: 'a',
          epoch: 2,
          after,
          events: [],
          state,
          forgetUpTo: 0,
          tags: [],
          fence,
          ...other,
        })
      await write(0)
      sent.mockClear()

      const tags = ['NULL', 'a"b\\,{}']
      expect([await write(1), await write(2, { tags, expiresAt: 5 })]).toEqual([
        { type: 'Written' },
        { type: 'Written' },
      ])
      expect(sent.mock.calls.map(([text]) => text.includes('write_state'))).toEqual(
        Array(2).fill(schema === 'lone'),
      )
      expect(await store.peek!('a')).toMatchObject({ revision: 3, tags })
      await write(3, { tags })
      expect(await store.rows!.expiring({ until: 9, limit: 9 })).toEqual([])
      expect(await write(3, { tags })).toEqual({ type: 'Conflict', revision: 4 })
      expect(await write(4, { tags, epoch: 1 })).toEqual({ type: 'Fenced', epoch: 2 })
      await query(`update ${schema}.entities set generation = 1`)
      expect(await write(4, { tags })).toMatchObject({ type: 'Conflict' })

      await query(`drop function if exists ${schema}.write_state`)
      expect(await write(4, { fence: { ...fence, generation: 1 } })).toEqual({ type: 'Written' })
    },
  )

  it('throws if the url is missing, and omits the password from its `place` description', () => {
    const noUrl = process.env['NOT_SET'] as string

    expect(() => postgresStore({ url: noUrl })).toThrow('url must be like postgresql://')
    expect(
      postgresStore({ url: 'postgresql://ann:s@ecret@db:5432/shop?sslmode=require' }).place,
    ).toBe('db:5432/shop, schema troupe')
  })

  it('refuses a schema name that PostgreSQL would truncate', () => {
    expect(() => postgresStore({ url, schema: 'a'.repeat(64) })).toThrow('schema must be')
  })
})

it.skipIf(server === undefined)(
  "postgresStore's open() drops the obsolete entities_by_tag index, unless another transaction is using the table",
  async () => {
    const reopen = async () => {
      const store = postgresStore({ url, schema: 'tuned' })
      await store.open()
      await store.close()
      return await query(
        `select from pg_indexes where schemaname = 'tuned' and indexname = 'entities_by_tag'`,
      )
    }
    expect(await reopen()).toHaveLength(0)
    await query('create index entities_by_tag on tuned.entities using gin (tags)')
    const report = new pg.Client(url)
    await report.connect()
    await report.query('begin; select from tuned.entities')
    expect(await reopen()).toHaveLength(1)
    await report.end()

    expect(await reopen()).toHaveLength(0)
    expect(await query('select max(version) from tuned.migrations')).toEqual([{ max: 3 }])
  },
)
