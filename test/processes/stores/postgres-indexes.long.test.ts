import type { IndexStore, PersistenceStore } from '@troupe/persistence'
import { migrationSql, postgresStore } from '@troupe/persistence/postgres'
import pg from 'pg'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { begun, completed, idsIn, indexed } from '../../persistence/index-conformance.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const programs = postgresPrograms()
const server = programs === undefined ? undefined : await startPostgres(programs)
afterAll(() => server?.stop())

const WRITTEN = { type: 'Written' }
/** The size of the tables in the test of the plans. */
const ROWS = Number(process.env['PLAN_ROWS'] ?? 30_000)

/** A store on one connection, whose statements `spy` sees first. */
async function connected(
  schema: string,
  spy?: (text: string, values?: unknown[]) => Promise<void>,
) {
  const client = new pg.Client(server?.url).on('error', () => {})
  await client.connect()
  onTestFinished(() => client.end())
  const query = async (text: string, values?: unknown[]) => {
    await spy?.(text, values)
    return await client.query(text, values)
  }
  const pool = { connect: async () => ({ query, release() {}, on() {}, off() {} }) }
  const store: PersistenceStore = postgresStore({ pool, schema })
  await store.open({ callTimeoutMs: 100_000 })
  const value = async (select: string) => Object.values((await client.query(select)).rows[0])[0]
  return { client, store, value, indexes: store.stateIndexes as IndexStore }
}

/** As a node of release 0.2.0 writes. */
const oldWrite = (schema: string, id: string, base: number) =>
  `select from ${schema}.write_entities(1000, false,
    '[{"place":0,"id":"${id}","epoch":1,"base":${base},"tags":["t"],"state":[1,1,1]}]', 'x')`

describe.skipIf(programs === undefined)('state indexes in PostgreSQL', () => {
  it('become incomplete when a write in the format of release 0.2.0 changes or creates an entity', async () => {
    const { client, store, indexes, value } = await connected('old')
    await client.query(`create role old_app; grant usage on schema old to old_app;
      grant select, insert, update on old.entities to old_app`)
    await store.write(indexed('t|a', 0, '01'))
    for (const [id, base] of [['t|a', 1] as const, ['t|b', 0] as const]) {
      await completed(indexes, 't|i')
      await client.query(`set role old_app; ${oldWrite('old', id, base)}; reset role`)
      expect(await idsIn(indexes, 't|i')).toBeUndefined()
    }
    expect(await value('select count(*)::int from old.entity_index_entries')).toBe(0)
    expect((await indexes.missing('t|i', '', 9)).ids).toEqual(['t|a', 't|b'])
  })

  it('cannot start a rebuild while a write in the format of release 0.2.0 is uncommitted', async () => {
    const [writer, filler] = [await connected('race'), await connected('race')]
    await writer.client.query(`begin; ${oldWrite('race', 't|a', 0)}`)
    expect(await begun(filler.indexes, 't|i')).toBeUndefined()
    await writer.client.query('commit')
    expect(await begun(filler.indexes, 't|i')).toBeDefined()
  })

  it('a write in the format of release 0.2.0 fails if its transaction snapshot predates an index rebuild', async () => {
    const [writer, filler] = [await connected('snapshot'), await connected('snapshot')]
    await writer.client.query('begin isolation level repeatable read; select 1')
    await completed(filler.indexes, 't|i')
    await expect(writer.client.query(oldWrite('snapshot', 't|a', 0))).rejects.toMatchObject({
      code: '40001',
    })
  })

  it('the index trigger runs for a write that changes an index entry, but not for a write that keeps it', async () => {
    const { client, store, indexes, value } = await connected('plain')
    await client.query(migrationSql({ schema: 'plain' }))
    await completed(indexes, 't|i')
    for (const id of ['t|a', 't|b']) await store.write(indexed(id, 0, '01'))
    const triggered = `select coalesce(pg_stat_get_xact_function_calls('plain.reindex_tags'::regproc), 0)::int`
    await client.query(`begin; set local track_functions = 'pl'`)
    await store.write(indexed('t|a', 1, '01'))
    expect(await value(triggered)).toBe(0)
    await store.write(indexed('t|a', 2, '02'))
    expect(await value(triggered)).toBe(1)
    await client.query('commit')

    const entries = 'select count(*)::int from plain.entity_index_entries'
    await client.query(`delete from plain.entities where id = 't|a'`)
    expect([await value(entries), await idsIn(indexes, 't|i')]).toEqual([1, ['t|b']])
    await client.query('truncate plain.entities')
    expect([await value(entries), await idsIn(indexes, 't|i')]).toEqual([0, []])
  })

  it('work for a database role that has only the grants from migrationSql', async () => {
    const { client, store, indexes } = await connected('granted')
    await client.query('create role new_app')
    await client.query(migrationSql({ schema: 'granted', role: 'new_app' }))
    await client.query('set role new_app')
    await completed(indexes, 't|i')
    expect(await store.write(indexed('t|a', 0, '01'))).toEqual(WRITTEN)
    expect(await indexes.missing('t|i', '', 9)).toEqual({ ids: [], next: undefined })
    expect(await idsIn(indexes, 't|i')).toEqual(['t|a'])
  })

  it('read fewer than 120 database pages per query on large tables, with stale or fresh planner statistics', async () => {
    const pages: number[] = []
    const { client, store, indexes } = await connected('large', async (text, values) => {
      // The first run loads the catalog and plans the queries.
      for (const isWarm of /^select (\* from|\S+write_state)/.test(text) ? [false, true] : []) {
        await client.query('begin')
        const { rows } = await client.query(
          `explain (analyze, buffers, format json) ${text}`,
          values,
        )
        await client.query('rollback')
        const [{ Plan }] = rows[0]['QUERY PLAN']
        if (isWarm) pages.push(Plan['Shared Hit Blocks'] + Plan['Shared Read Blocks'])
      }
    })
    const callAll = async (id: string) => {
      await completed(indexes, 't|i')
      for (const reverse of [false, true])
        await idsIn(indexes, 't|i', { from: '31', to: '39', limit: 10, reverse })
      for (const after of ['', 't|12345']) await indexes.missing('t|i', after, 20)
      await indexes.missing('a|i', '', 20)
      for (const [after, key] of ['01', '02', null].entries())
        expect(await store.write(indexed(id, after, key))).toEqual(WRITTEN)
    }
    await client.query('analyze')
    await callAll('t|first')
    const many = `from generate_series(10000, ${9_999 + ROWS}) i`
    await client.query(`set session_replication_role = replica;
      insert into large.entities (id, revision, epoch, is_kept, tags, state, version)
        select 't|' || i, 1, 0, true, '{t}', 'x', 1 ${many};
      insert into large.entity_index_entries select 't|i', (i || 't|' || i)::bytea, 't|' || i ${many};
      reset session_replication_role`)
    await callAll('t|second')
    await client.query('analyze')
    await callAll('t|third')

    expect(pages).toHaveLength(30)
    expect(Math.max(...pages), String(pages)).toBeLessThan(120)
  }, 600_000)
})
