import { pino } from 'pino'
import { defineApp, entity, start } from 'troupe'
import { postgresStore } from 'troupe/persistence/postgres'
import { postgresStore as keyStore } from 'troupe/replicator/postgres'
import { describe, expect, it, onTestFinished } from 'vitest'
import { PostgresRecords } from '../../../packages/troupe/src/store/coordination/postgres-records.ts'
import { openStore } from '../../../packages/troupe/src/store/open-store.ts'
import { postgresCopies, sql, until } from '../support/postgres-copies.ts'
import { postgresPrograms } from '../support/postgres-server.ts'
import { succeed, troupe } from '../support/troupe-command.ts'

const player = entity('player', {
  state: { score: 0 },
  indexes: { byScore: (state) => [state.score] },
  methods: { win: (self) => ++self.state.score },
})
const app = defineApp({ name: 'game', entities: { player } })
const programs = postgresPrograms()
const PORT = 5432

async function primary() {
  const servers = await postgresCopies(programs!)
  onTestFinished(() => servers.remove())
  await servers.init('primary')
  await servers.start('primary', PORT)
  const url = servers.urlOf(PORT)
  const node = async () => {
    const started = await start(app, { store: url, logger: pino({ level: 'silent' }) })
    onTestFinished(() => started.stop())
    return started
  }
  return { ...servers, url, node }
}

describe.skipIf(programs === undefined)('on PostgreSQL', () => {
  it("a node's store refuses each operation on a standby that lags, and scripts and commands still read it", async () => {
    const servers = await primary()
    const { url } = servers
    const node = await servers.node()
    await node.client.player('old').win()
    await servers.baseBackup(url, 'lagging')
    await node.client.player('new').win()
    await node.stop()
    const [store, script] = [postgresStore({ url }), postgresStore({ url })]
    const [keys, records] = [keyStore({ url, node: 'a' }), new PostgresRecords(url, true)]
    for (const each of [store, script, keys, records]) onTestFinished(() => each.close())
    await Promise.all([openStore(store), script.open(), keys.load(), records.open()])
    await servers.stop('primary')
    await servers.asOwner('touch', 'lagging/standby.signal')
    await servers.start('lagging', PORT)

    const [rows, indexes] = [store.rows!, store.stateIndexes!]
    const page = { limit: 10, bytesMax: 1_000, reverse: false }
    const state = { version: 1, bytes: Uint8Array.of(1) }
    const operations: Record<string, () => Promise<unknown>> = {
      open: () => store.open(),
      load: () => store.load('player|old', 1),
      write: () =>
        store.write({
          id: 'player|x',
          epoch: 1,
          after: 0,
          events: [],
          tags: [],
          forgetUpTo: 0,
          state,
        }),
      peek: () => store.peek!('player|old'),
      'peek of a missing row': () => store.peek!('player|new'),
      'peek of a head': () => store.peek!('player|new', 16),
      events: () => store.events('player|old', 0, 10),
      ids: () => store.ids({ limit: 10 }),
      due: () => store.due!({ until: 1, limit: 10 }),
      get: () => rows.get('player|old', ['a']),
      range: () => rows.range('player|old', { from: 'a', to: 'z', ...page }),
      expiring: () => rows.expiring({ until: 1, limit: 10 }),
      find: () => indexes.find({ index: 'player|byScore', from: '00', to: 'ff', ...page }),
      rounds: () => indexes.rounds(),
      begin: () => indexes.begin('player|other'),
      missing: () => indexes.missing('player|byScore', '', 10),
      finish: () => indexes.finish('player|byScore', '1'),
      'read of the roster': () => records.read('roster'),
      'swap of a record': () => records.swap('other', 0, '{}'),
      'write of durable keys': () => keys.write(new Map([[1, Uint8Array.of(1)]])),
      'load of durable keys': () => keys.load(),
    }
    for (const [name, operation] of Object.entries(operations))
      await expect(operation(), name).rejects.toThrow(/read.only/)

    const revisions = [await script.peek!('player|old'), await script.peek!('player|new')]
    expect(revisions.map(({ revision }) => revision > 0)).toEqual([true, false])
    const exported = await troupe(servers.folder, ['export', '--store', url, '--out', 'all']).ended
    expect(exported.output).toContain('Exported 1 entity')
  })

  it('two nodes under traffic lose no confirmed write in a switchover', async () => {
    const servers = await primary()
    const nodes = [await servers.node(), await servers.node()]
    await servers.baseBackup(servers.url, 'standby', '-R')
    await servers.start('standby', PORT + 1)
    const scores = [0, 0]
    const traffic = new AbortController()
    const callers = nodes.map(async ({ client }, id) => {
      while (!traffic.signal.aborted)
        expect(await client.player(`${id}`, { timeout: '60s' }).win()).toBe(++scores[id]!)
    })
    const progress = () => {
      const before = [...scores]
      return until('calls succeed', async () => scores.every((now, id) => now > before[id]! + 20))
    }
    await progress()

    // A clean stop sends the rest of the log to the standby. The name then leads to a standby, until its promotion.
    await servers.run('pg_ctl', '-D', 'primary', '-m', 'fast', 'stop')
    await servers.run('pg_ctl', '-D', 'standby', '-m', 'fast', 'stop')
    await succeed(servers.folder, ['truncate', '-s', '0', 'standby/postgresql.auto.conf'])
    await servers.start('standby', PORT)
    await sql(servers.url, 'select pg_sleep(2), pg_promote()')
    await progress()
    traffic.abort()
    await Promise.all(callers)

    expect(nodes.map(({ system }) => system.coordinatedShutdown.reason)).toEqual([
      undefined,
      undefined,
    ])
    await Promise.all(nodes.map((node) => node.stop()))
    const { client } = await servers.node()
    for (const [id, score] of scores.entries())
      expect(await client.player(`${id}`).win()).toBe(score + 1)
  })
})
