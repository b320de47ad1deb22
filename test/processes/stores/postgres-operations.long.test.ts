import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { migrationSql, postgresStore } from '@troupe/persistence/postgres'
import { migrationSql as keysSql, postgresStore as keyStore } from '@troupe/replicator/postgres'
import type pg from 'pg'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { persistentKit } from '../../persistence/account.ts'
import { root } from '../../repo/repository.ts'
import { postgresPool } from '../support/postgres-pool.ts'
import { pgBouncer, postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const programs = postgresPrograms()
const server = programs === undefined ? undefined : await startPostgres(programs)
const url = server?.url ?? ''
const admin = postgresPool(url)
afterAll(() => admin.end().then(() => server?.stop()))

const urlOf = (role: string) => url.replace('postgres@', `${role}@`)
const urlWith = (setting: string) => `${url}&options=${encodeURIComponent(`-c ${setting}`)}`
const state = { bytes: Uint8Array.of(1), version: 1 }
const write = { id: 'a', epoch: 0, after: 0, events: [state], state, forgetUpTo: 1, tags: ['t'] }
const WRITTEN = { type: 'Written' }

async function opened(options: Parameters<typeof postgresStore>[0]) {
  const store = postgresStore(options)
  onTestFinished(() => store.close())
  await store.open({ callTimeoutMs: 100_000 })
  return store
}

async function loaded(options: Parameters<typeof postgresStore>[0]) {
  const store = keyStore({ ...options, node: 'web-0' })
  onTestFinished(() => store.close())
  await store.load()
  return store
}

async function expectBothWork(options: Parameters<typeof postgresStore>[0]) {
  const store = await opened(options)
  const epoch = 2 ** 53 - 1
  expect(await store.load('a', epoch)).toMatchObject({ type: 'Loaded' })
  expect(await store.write({ ...write, epoch })).toEqual(WRITTEN)
  expect(await store.load('a', epoch - 1)).toEqual({ type: 'Fenced', epoch })
  expect(await store.ids({ tag: 't', limit: 9 })).toEqual(['a'])
  const keys = await loaded(options)
  await keys.write(new Map([[epoch, state.bytes]]))
  expect([...(await keys.load()).keys()]).toEqual([epoch])
  await Promise.all([store.close(), keys.close()])
}

/** The admin's pool, with every statement passed through `query`. */
const intercepted = (
  query: (client: pg.PoolClient, text: string, values?: unknown[]) => Promise<{ rows: unknown[] }>,
) => ({
  async connect() {
    const client = await admin.connect()
    return {
      query: (text: string, values?: unknown[]) => query(client, text, values),
      release: () => client.release(),
      on() {},
      off() {},
    }
  },
})

it.each([
  'postgresql://db/shop?user=shop&password=p@SECRET',
  'host=db password=SECRET',
  '"postgresql://shop:SECRET@db/shop"',
  'postgresql://shop:12/SECRET@db/shop',
  'postgresql://shop:SECRET#1@db/shop',
])(
  'postgresStore does not reveal the password in its `place` description or in an error, given the URL %s',
  (spelling) => {
    let text: string | undefined
    try {
      text = postgresStore({ url: spelling }).place
    } catch (error) {
      text = String(error)
    }
    expect(text).not.toContain('SECRET')
  },
)

describe.skipIf(server === undefined)('the PostgreSQL stores for entities and durable keys', () => {
  it.each(['order', 'Shop-EU ü', `a"b'c\\ $& $function$ SCHEMA %s`])(
    'work in a schema with the unusual name %s',
    (schema) => expectBothWork({ url, schema }),
  )

  it('keep large numbers exact even if the server is set to round floats (extra_float_digits = 0)', () =>
    expectBothWork({ url: urlWith('extra_float_digits=0'), schema: 'floats' }))

  it("can use the application's connection pool without leaving session state on the pool's connections", async () => {
    const left: unknown[] = []
    const pool = intercepted(async (client, text, values) => {
      const result = await client.query(text, values)
      const { rows } = await client.query<object>(
        `select name from pg_settings where source = 'session' and name not like 'transaction%' union select name from pg_prepared_statements`,
      )
      left.push(...rows)
      // Fails inside a transaction.
      await client.query('discard all')
      return result
    })
    await expectBothWork({ pool: admin, schema: 'own_pool' })
    await expectBothWork({ pool, schema: 'pooled' })

    expect(left).toEqual([])
  })

  it.skipIf(pgBouncer() === undefined).each([
    ['session', 20],
    ['transaction', 1],
  ] as const)(
    'keep the data of three schemas separate behind PgBouncer in %s mode',
    async (mode, connections) => {
      const pooled = (await server?.pooled(mode, connections)) ?? ''
      const schemas = ['shop', 'bank', 'mail'].map((name) => `${name}_${mode}`)
      await Promise.all(schemas.map((schema) => expectBothWork({ url: pooled, schema })))

      for (const schema of schemas) {
        const { rows } = await admin.query(`select id, revision from ${schema}.entities`)
        expect(rows).toEqual([{ id: 'a', revision: '1' }])
      }
    },
  )

  it('a failed batch of entity writes counts as one failure for the circuit breaker', async () => {
    let failures = 0
    const pool = intercepted((client, text, values) =>
      failures-- > 0
        ? Promise.reject(new Error('Connection terminated'))
        : client.query(text, values),
    )
    await using f = persistentKit({
      store: postgresStore({ pool, schema: 'breaker' }),
      failuresMax: 2,
    })
    const failBatch = async () => {
      failures = 1
      const writes = ['x', 'y', 'z'].map((id) => f.persistence.write({ ...write, id }))
      await Promise.all(writes.map((each) => expect(each).rejects.toThrow('not confirmed')))
    }
    await expect.poll(() => f.persistence.isReady, { timeout: 60_000 }).toBe(true)

    await failBatch()
    expect(await f.persistence.write(write)).toEqual(WRITTEN)
    await failBatch()
    await failBatch()
    await expect(f.persistence.load('a', 0)).rejects.toMatchObject({ code: 'CIRCUIT_OPEN' })
  })

  it("the manual's cleanup SQL deletes only the empty records of the chosen entity type", async () => {
    const manual = readFileSync(join(root, 'docs/runtime/persistence.md'), 'utf8')
    const [sql] = /^delete from troupe\.entities.*/m.exec(manual)!
    const store = await opened({ url, schema: 'purged' })
    for (const id of ['account|kept', 'account|deleted', 'basket|deleted'])
      await store.write({ ...write, id })
    await store.write({ ...write, id: 'account|events', state: undefined, forgetUpTo: 0 })
    for (const id of ['account|deleted', 'basket|deleted'])
      await store.write({ ...write, id, after: 1, events: [], state: null, tags: [] })
    await store.load('account|read', 5)

    expect((await admin.query(sql.replace('troupe.', 'purged.'))).rowCount).toBe(2)

    const { rows } = await admin.query('select id from purged.entities order by id')
    expect(rows.map(({ id }) => id)).toEqual(['account|events', 'account|kept', 'basket|deleted'])
    expect(await store.write({ ...write, id: 'account|deleted' })).toEqual(WRITTEN)
    expect(await store.ids({ tag: 't', limit: 9 })).toEqual([
      'account|deleted',
      'account|events',
      'account|kept',
    ])
  })

  it('work for a role that owns only its schema', async () => {
    await admin.query('create role tenant login; create schema tenant authorization tenant')
    await expectBothWork({ url: urlOf('tenant'), schema: 'tenant' })
  })

  it('work with tables that were created in advance, and name a missing privilege in the error', async () => {
    await admin.query('create role app login')
    const options = { url: urlOf('app'), schema: 'prepared' }
    await expect(opened(options)).rejects.toThrow(
      /permission denied for database postgres; have a privileged role run/,
    )
    const script = [migrationSql, keysSql]
      .map((sql) => sql({ schema: 'prepared', role: 'app' }))
      .join('')
    await admin.query(script + script)
    await expectBothWork(options)
    await admin.query('revoke delete on prepared.events, prepared.replica_records from app')

    await expect(opened(options)).rejects.toThrow('role "app" lacks DELETE on events')
    await expect(loaded(options)).rejects.toThrow('role "app" lacks DELETE on replica_records')
  })

  it('explain the cause when opening fails: newer schema, wrong user, wrong database, wrong host or read-only database', async () => {
    await expectBothWork({ url, schema: 'newer' })
    await admin.query(
      'insert into newer.migrations values (9); insert into newer.replica_migrations values (9)',
    )
    for (const start of [opened, loaded]) {
      await expect(start({ url, schema: 'newer' })).rejects.toThrow(
        'the schema has version 9, newer than',
      )
      await expect(start({ url: urlOf('unknown') })).rejects.toThrow('check the user and password')
      await expect(start({ url: url.replace('/postgres?', '/typo?') })).rejects.toThrow(
        'database "typo" does not exist',
      )
      await expect(start({ url: `${url}/missing` })).rejects.toThrow('check the host and port')
      await expect(start({ url: urlWith('default_transaction_read_only=on') })).rejects.toThrow(
        'the database is read-only',
      )
    }
  })

  it('in the store of durable keys, a delayed write cannot overwrite a newer write', async () => {
    await admin.query(`create schema late;
      create table late.replicas (node text primary key, opening bigint not null);
      create table late.replica_records (node text, id bigint, bytes bytea not null, primary key (node, id));
      insert into late.replicas values ('web-0', 4);
      insert into late.replica_records values ('web-0', 9, 'old')`)
    const sent: [string, unknown[] | undefined][] = []
    const pool = intercepted(
      (client, text, values) => (sent.push([text, values]), client.query(text, values)),
    )
    const keys = await loaded({ pool, schema: 'late' })
    await keys.write(new Map([[1, Buffer.from('stale')]]))
    const late = sent.splice(0)
    await keys.write(new Map([[1, Buffer.from('new')]]))
    for (const [text, values] of late) await admin.query(text, values)
    await keys.write(new Map([[2, Buffer.from('next')]]))

    expect([...(await keys.load())].map(String).toSorted()).toEqual(['1,new', '2,next', '9,old'])
  })

  it('a locked entity row does not delay the other writes of the same batch', async () => {
    const store = await opened({ url, schema: 'locked' })
    await store.write(write)
    const session = await admin.connect()
    await session.query('begin; select from locked.entities for update')
    const blocked = store.write({ ...write, after: 1 })
    expect(await store.write({ ...write, id: 'b' })).toEqual(WRITTEN)
    await session.query('commit')
    session.release()

    expect(await blocked).toEqual(WRITTEN)
  })

  it.each(['read\\ committed', 'serializable'])(
    'each revision is written only once when two concurrent batches write the same entities in opposite order (isolation: %s)',
    async (level) => {
      const options = { url: urlWith(`default_transaction_isolation=${level}`), schema: level }
      const [one, other] = await Promise.all([opened(options), opened(options)])
      const ids = Array.from({ length: 200 }, (_, i) => `e${i}`)
      for (let after = 0; after < 5; after++) {
        const outcomes = await Promise.all([
          ...ids.map((id) => one.write({ ...write, id, after })),
          ...ids.toReversed().map((id) => other.write({ ...write, id, after })),
        ])
        expect(outcomes.filter(({ type }) => type === 'Written')).toHaveLength(ids.length)
      }
    },
  )

  it("the entity store's queries read fewer than 120 database pages each on tables with 50,000 rows", async () => {
    const pages: number[] = []
    const pool = intercepted(async (client, text, values) => {
      if (text.startsWith('select *')) {
        // The first run loads the catalog and plans the queries.
        for (const isWarm of [false, true]) {
          await client.query('begin')
          const { rows } = await client.query<{
            'QUERY PLAN': [{ Plan: Record<`Shared ${'Hit' | 'Read'} Blocks`, number> }]
          }>(`explain (analyze, buffers, format json) ${text}`, values)
          await client.query('rollback')
          if (isWarm)
            for (const {
              'QUERY PLAN': [{ Plan }],
            } of rows)
              pages.push(Plan['Shared Hit Blocks'] + Plan['Shared Read Blocks'])
        }
      }
      return client.query(text, values)
    })
    const store = await opened({ pool, schema: 'large' })
    const analyze = () => admin.query('analyze large.entities, large.events, large.entity_tags')
    const callAll = async (id: string) => {
      await store.load(id, 1)
      await store.write({ ...write, id, epoch: 1 })
      await store.events('journal', 20_000, 10)
      await store.ids({ after: 'e2', limit: 10 })
      await store.ids({ tag: 'many', after: 'e2', limit: 10 })
      await store.due?.({ until: 9, after: { dueAt: 5, id: 'e3' }, limit: 10 })
    }
    await analyze()
    await callAll('first')
    await admin.query(`insert into large.entities (id, revision, epoch, is_kept, tags, due_at)
        select 'e' || i, 0, 0, true, '{many}', 5 from generate_series(1, 50000) i;
      insert into large.events select 'journal', i, 1, 'x' from generate_series(1, 50000) i`)
    await callAll('e7')
    await analyze()
    await callAll('e8')

    expect(pages).toHaveLength(18)
    expect(Math.max(...pages), String(pages)).toBeLessThan(120)
  })
})
