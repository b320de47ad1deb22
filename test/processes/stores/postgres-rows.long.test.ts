import type { PersistenceStore, Write } from '@troupe/persistence'
import { migrationSql, postgresStore } from '@troupe/persistence/postgres'
import pg from 'pg'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { restore } from '../../compat/fixture.ts'
import { setsOf } from '../../compat/sets.ts'
import { change, put } from '../../persistence/row-conformance.ts'
import { postgresPool } from '../support/postgres-pool.ts'
import { pgBouncer, postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const programs = postgresPrograms()
const server = programs === undefined ? undefined : await startPostgres(programs)
const url = server?.url ?? ''
const admin = postgresPool(url)
afterAll(() => admin.end().then(() => server?.stop()))

const WRITTEN = { type: 'Written' }
const ALL = { from: '', to: 'z', limit: 10, bytesMax: 1_000 }
const READING = { group: 'g', claimsId: false }
const fence = { group: 'g', generation: 0 }
const removal = (id: string, after: number, more: Partial<Write> = {}) =>
  change(id, after, { fence, state: null, removes: true, ...more })

async function opened(options: Parameters<typeof postgresStore>[0]) {
  const store = postgresStore(options)
  onTestFinished(() => store.close())
  await store.open({ callTimeoutMs: 100_000 })
  return store
}

async function connected(to = url) {
  const client = new pg.Client(to).on('error', () => {})
  await client.connect()
  onTestFinished(() => client.end())
  return client
}

const poolOf = (query: (text: string, values?: unknown[]) => Promise<{ rows: unknown[] }>) => ({
  connect: async () => ({ query, release() {}, on() {}, off() {} }),
})

/** Runs `first` in an open transaction, and commits it once `second` waits for one of its locks. */
async function overlap<T>(
  schema: string,
  first: (store: PersistenceStore) => Promise<unknown>,
  second: () => Promise<T>,
): Promise<T> {
  const client = await connected()
  const store = await opened({ pool: poolOf((text, values) => client.query(text, values)), schema })
  await client.query('begin')
  await first(store)
  const result = second()
  const waiting = async () => (await admin.query('select from pg_locks where not granted')).rowCount
  await expect.poll(waiting, { timeout: 20_000 }).toBeGreaterThan(0)
  await client.query('commit')
  return result
}

async function countsIn(schema: string): Promise<unknown> {
  const tables = ['entities', 'events', 'entity_rows', 'entity_tags', 'entity_expiries']
  const counts = tables.map((table) => `(select count(*)::int from ${schema}.${table})`)
  return (await admin.query(`select array[${counts.join()}] as counts`)).rows[0].counts
}

const full = (id: string, after = 0) =>
  change(id, after, {
    fence,
    events: [{ bytes: Uint8Array.of(1), version: 1 }],
    rows: [put('k')],
    tags: ['t'],
    expiresAt: 5,
  })

/** Uses every statement that schema 4 adds. */
async function expectRowsWork(store: PersistenceStore) {
  expect(await store.load('a', 1, READING)).toMatchObject({ revision: 0, generation: 0 })
  expect(await store.write(full('a'))).toEqual(WRITTEN)
  const rows = [{ type: 'Delete', key: 'k' } as const, put('l')]
  expect(await store.write(change('a', 1, { fence, rows, expiresAt: 6 }))).toEqual(WRITTEN)
  expect(await store.rows?.get('a', ['k', 'l'])).toEqual([undefined, Buffer.from('l')])
  expect(await store.rows?.range('a', ALL)).toHaveLength(1)
  expect(await store.rows?.expiring({ until: 9, limit: 9 })).toEqual([{ id: 'a', dueAt: 6 }])
  expect(await store.write(removal('a', 2))).toEqual(WRITTEN)
  expect(await store.rows?.range('a', ALL)).toEqual([])
}

describe.skipIf(server === undefined)('epoch fencing of entity groups in PostgreSQL', () => {
  it('a load with a newer epoch waits for an uncommitted creation from the old epoch, and returns the created entity', async () => {
    const store = await opened({ url, schema: 'creating' })
    await store.load('other', 1, READING)
    const loaded = await overlap(
      'creating',
      (old) => old.write(change('a', 0, { fence })),
      () => store.load('a', 2, READING),
    )

    expect(loaded).toMatchObject({ type: 'Loaded', revision: 1 })
    expect(await store.write(change('a', 1, { fence }))).toEqual({ type: 'Fenced', epoch: 2 })
  })

  it.each([0, 1])(
    "an entity creation that races with a load that raises the group's epoch returns Fenced (old epoch: %i)",
    async (epoch) => {
      const schema = `raising${epoch}`
      const store = await opened({ url, schema })
      await store.load('other', epoch, READING)
      const outcome = await overlap(
        schema,
        (next) => next.load('a', 2, READING),
        () => store.write(change('a', 0, { fence })),
      )

      expect(outcome).toEqual({ type: 'Fenced', epoch: 2 })
    },
  )

  it("a retried entity creation that races with the entity's removal returns Conflict", async () => {
    const store = await opened({ url, schema: 'removing' })
    await store.write(change('a', 0, { fence }))
    const outcome = await overlap(
      'removing',
      (other) => other.write(removal('a', 1)),
      () => store.write(change('a', 0, { fence })),
    )

    expect(outcome).toEqual({ type: 'Conflict', revision: 0, generation: 1 })
  })

  it("a load with claimsId: true that races with the entity's removal returns an empty record of the next generation", async () => {
    const store = await opened({ url, schema: 'claiming' })
    await store.write(change('a', 0, { fence }))
    await store.load('other', 2, READING)
    const loaded = await overlap(
      'claiming',
      (other) => other.write(removal('a', 1)),
      () => store.load('a', 2, { group: 'g', claimsId: true }),
    )

    expect(loaded).toMatchObject({ revision: 0, generation: 1 })
    expect(await store.write(change('a', 0, { epoch: 2, fence }))).toStrictEqual({
      type: 'Conflict',
      revision: 0,
    })
  })

  it("a lock on a group's row does not block updates of the group's existing entities", async () => {
    const store = await opened({ url, schema: 'locked' })
    const elsewhere = { fence: { group: 'h', generation: 0 } }
    await store.write(change('a', 0, { fence }))
    await store.write(change('x', 0, elsewhere))
    const session = await connected()
    await session.query(`begin; select from locked.entity_groups where name = 'g' for update;
      select from locked.entities where id = 'x' for update`)
    const blocked = [change('b', 0, { fence }), removal('x', 1, elsewhere)].map((each) =>
      store.write(each),
    )
    expect(await store.write(change('a', 1, { fence }))).toEqual(WRITTEN)
    const waiting = async () =>
      (await admin.query('select from pg_locks where not granted')).rowCount
    await expect.poll(waiting, { timeout: 20_000 }).toBe(2)
    expect(await store.write(change('y', 0, elsewhere))).toEqual(WRITTEN)
    await session.query('commit')

    expect(await Promise.all(blocked)).toEqual([WRITTEN, WRITTEN])
  })

  it.each(['read\\ committed', 'serializable'])(
    'three store instances create and remove the same entities concurrently without a deadlock or a lost write (isolation: %s)',
    async (level) => {
      // A deadlock is detected before the brief wait for a lock ends.
      const settings = `-c default_transaction_isolation=${level} -c deadlock_timeout=20ms`
      const connectionString = `${url}&options=${encodeURIComponent(settings)}`
      const pool = postgresPool(connectionString)
      onTestFinished(() => pool.end())
      const codes = new Set<unknown>()
      const watched = poolOf(async (text, values) => {
        const client = await pool.connect()
        try {
          return await client.query(text, values)
        } catch (error) {
          codes.add((error as pg.DatabaseError).code)
          throw error
        } finally {
          client.release()
        }
      })
      const stores = []
      for (let i = 0; i < 3; i++) stores.push(await opened({ pool: watched, schema: level }))
      const ids = Array.from({ length: 60 }, (_, i) => i)
      const balance = ids.map(() => 0)
      let written = 0
      const toggle = async (store: PersistenceStore, i: number, epoch: number) => {
        const group = `g${(i * 7) % 20}`
        const loaded = await store.load(`e${i}`, epoch, { group, claimsId: i % 3 === 0 })
        if (loaded.type === 'Fenced') return
        const more = { epoch, fence: { group, generation: loaded.generation as number } }
        const exists = loaded.revision > 0
        const write = exists ? removal(`e${i}`, 1, more) : change(`e${i}`, 0, more)
        if ((await store.write(write)).type !== 'Written') return
        balance[i] = (balance[i] as number) + (exists ? -1 : 1)
        written++
      }
      await Promise.all(
        stores.map(async (store, owner) => {
          const order = owner === 1 ? ids.toReversed() : ids
          for (let round = 0; round < 12; round++)
            await Promise.all(order.map((i) => toggle(store, i, 1 + ((round + owner) >> 2))))
        }),
      )

      const kept = new Set(await stores[0]?.ids({ limit: 99 }))
      expect(balance).toEqual(ids.map((i) => (kept.has(`e${i}`) ? 1 : 0)))
      expect(written).toBeGreaterThan(ids.length)
      expect(codes).not.toContain('40P01')
    },
  )
})

describe.skipIf(server === undefined)('entity rows in PostgreSQL', () => {
  it('reading, removing or SQL-deleting an entity leaves no rows in the entity, event, row, tag and expiry tables', async () => {
    const store = await opened({ url, schema: 'clean' })
    await store.load('read', 1, READING)
    await store.write(full('a'))
    expect(await countsIn('clean')).toEqual([1, 1, 1, 1, 1])
    await store.write(removal('a', 1))
    expect(await countsIn('clean')).toEqual([0, 0, 0, 0, 0])

    for (const statement of ['delete from', 'truncate']) {
      const write = { ...full('b'), events: [], fence: { group: 'g', generation: 1 } }
      expect(await store.write(write)).toEqual(WRITTEN)
      await admin.query(`${statement} clean.entities`)
      expect(await countsIn('clean')).toEqual([0, 0, 0, 0, 0])
    }
  })

  it('a small write does not wait for blocked writes of many rows', async () => {
    const store = await opened({ url, schema: 'bulk' })
    const client = await connected()
    await client.query('begin; lock table bulk.entity_rows')
    const rows = Array.from({ length: 5_000 }, (_, i) => put(`k${i}`))
    const large = ['a', 'b', 'c', 'd', 'e'].map((id) => store.write(change(id, 0, { rows })))
    expect(await store.write(change('small', 0))).toEqual(WRITTEN)
    await client.query('commit')
    for (const write of large) expect(await write).toEqual(WRITTEN)
  })

  it('a load with an unchanged epoch writes nothing to the database', async () => {
    const client = await connected()
    const pool = poolOf((text, values) => client.query(text, values))
    const store = await opened({ pool, schema: 'quiet' })
    await store.load('claimed', 1, { group: 'g', claimsId: true })
    await store.write(full('a'))
    await client.query('begin')
    await store.load('claimed', 1, { group: 'g', claimsId: true })
    await store.load('a', 1, READING)
    await store.load('absent', 1, READING)
    const { rows } = await client.query('select pg_current_xact_id_if_assigned() as id')
    expect(rows).toEqual([{ id: null }])

    const hot = async (): Promise<number> => {
      const count = `select pg_stat_get_xact_tuples_hot_updated('quiet.entities'::regclass)::int as n`
      return (await client.query(count)).rows[0].n
    }
    const before = await hot()
    await store.write(full('a', 1))
    await store.write({ ...full('a', 2), expiresAt: 6 })
    expect((await hot()) - before).toBe(2)
  })

  it.skipIf(pgBouncer() === undefined)(
    'rows can be written, read and removed through PgBouncer',
    async () =>
      expectRowsWork(await opened({ url: (await server?.pooled('transaction', 1)) ?? '' })),
  )

  it('the store refuses to open if the row tables have a newer schema version', async () => {
    await opened({ url, schema: 'newer' })
    await admin.query('insert into newer.row_migrations values (99)')

    await expect(opened({ url, schema: 'newer' })).rejects.toThrow('run a newer release')
  })

  it('loads, writes and row queries read fewer than 120 database pages each on tables with 50,000 rows', async () => {
    const client = await connected()
    const pages: number[] = []
    const pool = poolOf(async (text, values) => {
      // The first run loads the catalog and plans the queries.
      for (const isWarm of text.startsWith('select *') ? [false, true] : []) {
        await client.query('begin')
        const { rows } = await client.query(
          `explain (analyze, buffers, format json) ${text}`,
          values,
        )
        await client.query('rollback')
        const [{ Plan }] = rows[0]['QUERY PLAN']
        if (isWarm) pages.push(Plan['Shared Hit Blocks'] + Plan['Shared Read Blocks'])
      }
      return client.query(text, values)
    })
    const store = await opened({ pool, schema: 'large' })
    const callAll = async (id: string, epoch: number) => {
      const own = { epoch, fence: { group: id, generation: 0 } }
      await store.load(id, epoch, { group: id, claimsId: true })
      await store.write({ ...full(id), ...own })
      const rows = [
        put(`k2${id}`),
        { type: 'Delete', key: `k3000${epoch}` },
        { type: 'DeleteRange', from: `k400${epoch}0`, to: `k400${epoch}5` },
      ] as const
      const write = change('big', epoch - 1, { ...own, rows, tags: [id], expiresAt: epoch })
      expect(await store.write(write)).toEqual(WRITTEN)
      await store.rows?.get('big', ['k25000', 'none'])
      for (const reverse of [false, true]) {
        const range = { from: 'k2', to: 'k4', limit: 99_999, bytesMax: 5, reverse }
        await store.rows?.range('big', range)
      }
      await store.rows?.expiring({ until: 9, after: { dueAt: 5, id: 'e3' }, limit: 10 })
      expect(await store.write(removal(id, 1, own))).toEqual(WRITTEN)
    }
    await client.query('analyze')
    await callAll('first', 1)
    const many = 'from generate_series(10000, 59999) i'
    await client.query(`set session_replication_role = replica;
      insert into large.entities (id, revision, epoch, is_kept, tags) select 'e' || i, 0, 0, true, '{}' ${many};
      insert into large.entity_tags select sha256('t'), 'e' || i ${many};
      insert into large.events select 'e' || i, 1, 1, 'x' ${many};
      insert into large.entity_groups select 'g' || i, 0, 0 ${many};
      insert into large.entity_expiries select 5, 'e' || i ${many};
      insert into large.entity_rows select sha256('big'), ('k' || i)::bytea, 'x' ${many};
      reset session_replication_role`)
    await callAll('second', 2)
    await client.query('analyze')
    await callAll('third', 3)

    expect(pages).toHaveLength(24)
    expect(Math.max(...pages), String(pages)).toBeLessThan(120)
  })
})

describe.skipIf(programs === undefined)('the PostgreSQL migration to schema 4', () => {
  it.each(setsOf('persistence'))(
    'adds the tables for entity rows to a database from release %s without rewriting the entities table',

    async (release) => {
      const old = await restore(release, 'persistence', programs as string)
      const client = await connected(old.url)
      const file = `select pg_relation_filenode('troupe.entities')`
      const before = (await client.query(file)).rows
      await expectRowsWork(await opened({ url: old.url }))

      expect((await client.query(file)).rows).toEqual(before)
      expect((await client.query('select max(version) from troupe.migrations')).rows).toEqual([
        { max: 3 },
      ])
    },
  )

  it("lets a role with the grants of release 0.2.0 keep writing in that release's format", async () => {
    const old = await restore('0.2.0', 'persistence', programs as string)
    const owner = await connected(old.url)
    await owner.query(`create role app login; grant usage on schema troupe to app;
      grant select, insert, update on troupe.entities to app;
      grant select, insert, delete on troupe.events to app;
      grant select on troupe.entity_tags, troupe.migrations to app`)
    const store = await opened({ url: old.url })
    await store.write(removal('gone', 0, { fence: { group: 'h', generation: 0 } }))
    await store.write({ ...full('mixed'), fence: { group: 'h', generation: 1 } })
    const asApp = old.url.replace('postgres@', 'app@')
    const writes = JSON.stringify([{ place: 0, id: 'mixed', epoch: 1, base: 1, tags: ['old'] }])
    const oldNode = await connected(asApp)
    const rejected = await oldNode.query(
      `select * from troupe.write_entities(999, false, $1, '')`,
      [writes],
    )

    expect(rejected.rows).toEqual([])
    expect(await store.ids({ tag: 'old', limit: 9 })).toEqual(['mixed'])
    expect(await store.rows?.range('mixed', ALL)).toHaveLength(1)
    const stale = change('mixed', 2, { fence: { group: 'h', generation: 0 } })
    expect(await store.write(stale)).toEqual({ type: 'Conflict', revision: 2 })
    expect(await store.write(change('mixed', 2))).toEqual(WRITTEN)
    await expect(opened({ url: asApp })).rejects.toThrow('migrationSql({ role })')
    const script = migrationSql({ role: 'app' })
    expect(script.match(/^(begin |commit;)/gm)).toEqual(['begin ', 'commit;'])
    await owner.query(script)
    await expectRowsWork(await opened({ url: asApp }))
  })
})
