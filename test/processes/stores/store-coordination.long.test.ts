import { ActorSystem } from '@troupe/actor'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { pino } from 'pino'
import { defineApp, entity, start, storeArbiter } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { Cluster, ClusterSingleton } from 'troupe/cluster'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { storeLeases } from '../../../packages/troupe/src/store/coordination/lease-store.ts'
import { recordsOf } from '../../../packages/troupe/src/store/open-store.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { troupe } from '../support/troupe-command.ts'

const counter = entity('counter', {
  state: { count: 0 },
  methods: { add: (self) => ++self.state.count },
})
const logger = pino({ level: 'silent' })
const node = (store: string, name = 'shop', cluster = {}) =>
  start(defineApp({ name, entities: { counter }, durableKeys: ['views'] }), {
    store,
    logger,
    cluster,
  })
const programs = postgresPrograms()
const folder = mkdtempSync(join(tmpdir(), 'troupe-coordination-'))
const migrate = (...args: string[]) => troupe(folder, ['migrate', ...args]).ended
let server: Awaited<ReturnType<typeof startPostgres>> | undefined
let stores = 0

beforeAll(async () => {
  if (programs === undefined) return
  server = await startPostgres(programs)
  await sql(server.url, "create role app login; create role with_password login password 'right'")
})
afterAll(async () => {
  await server?.stop()
  rmSync(folder, { recursive: true })
})

async function sql(url: string, text: string) {
  const client = new pg.Client(url)
  await client.connect()
  try {
    return (await client.query(text)).rows
  } finally {
    await client.end()
  }
}

async function newDatabase() {
  await sql(server!.url, `create database db${++stores}`)
  return server!.url.replace('/postgres?', `/db${stores}?`)
}

describe.each(programs ? ['a folder', 'PostgreSQL'] : ['a folder'])(
  'cluster coordination through %s',
  (kind) => {
    const newStore = async () => (kind === 'a folder' ? join(folder, `${++stores}`) : newDatabase())

    it('lets two plain actor systems form a cluster with storeArbiter', async () => {
      const store = await newStore()
      async function member() {
        const arbiter = await storeArbiter(store)
        const system = ActorSystem.create(Behaviors.empty, 'shop', { logger })
        const cluster = await Cluster.start(system, { host: '127.0.0.1', arbiter })
        await cluster.whenUp({ timeoutMs: 30_000 })
        return { arbiter, system, cluster }
      }
      const [first, second] = [await member(), await member()]
      expect(second.cluster.state.members).toHaveLength(2)
      first.arbiter.read = () => Promise.reject(new Error('unreachable'))
      await first.cluster.remoting.shutdown()
      await vi.waitFor(() => expect(second.cluster.state.members).toHaveLength(1), 30_000)
      expect(second.cluster.selfMember?.status).toBe('Up')
      for (const { system, arbiter } of [second, first]) {
        await system.coordinatedShutdown.run('test ended', 'cluster-shutdown')
        await arbiter.close()
      }
    })

    it('lets exactly one of several concurrent compare-and-swap writes succeed for each version', async () => {
      const store = await newStore()
      const won: number[] = []
      const compete = async () => {
        const records = await recordsOf(store, false)
        await records.open()
        while (won.length < 30) {
          const { version = 0, value = '0' } = (await records.read('../a name')) ?? {}
          expect(value).toBe(`${version}`)
          if (await records.swap('../a name', version, `${version + 1}`)) won.push(version)
        }
        await records.close()
      }
      await Promise.all([compete(), compete(), compete(), compete()])
      expect(won.toSorted((a, b) => a - b)).toEqual(won.map((_, i) => i))
    })

    it('joins two unnamed nodes into one cluster and assigns them distinct names', async () => {
      const store = await newStore()
      const nodes = await Promise.all([node(store), node(store)])
      expect(nodes.map(({ name }) => name).sort()).toEqual(['node-1', 'node-2'])
      expect(nodes.map(({ cluster }) => cluster.state.members.length)).toEqual([2, 2])
      await Promise.all(nodes.map((each) => each.stop()))
    })

    it('refuses to start an app under a new name until troupe migrate --rename-app is run', async () => {
      const store = await newStore()
      const first = await node(store)
      await first.client.counter('a').add()
      await first.stop()
      for (const cluster of [{}, { seeds: [] }])
        await expect(node(store, 'bank', cluster)).rejects.toThrow(
          'belongs to the app "shop", not to "bank"',
        )
      expect(await migrate('--store', store, '--rename-app', 'bank')).toMatchObject({ code: 0 })
      await using renamed = await node(store, 'bank')
      expect(await renamed.client.counter('a').add()).toBe(2)
    })

    it('runs a singleton under a store lease that another owner can acquire only after the node stops', async () => {
      const store = await newStore()
      const leases = await storeLeases(store)
      const running = await node(store)
      const started = vi.fn(() => Behaviors.empty)
      ClusterSingleton.get(running.system).init({
        name: 'one',
        behavior: started,
        lease: (owner) => leases.lease('one', owner),
      })
      await vi.waitFor(() => expect(started).toHaveBeenCalled(), 30_000)
      const other = leases.lease('one', { address: 'other:1', uid: 'other' })
      expect(await other.acquire()).toBe(false)
      await running.stop()
      await vi.waitFor(async () => expect(await other.acquire()).toBe(true), 30_000)
      await leases.close()
      expect(other.check()).toBe(false)
    })
  },
)

describe.skipIf(!programs)('start() on PostgreSQL', () => {
  const as = (url: string, user: string) => url.replace('//postgres@', `//${user}@`)
  const contents = (url: string) =>
    sql(
      url,
      "select tablename, table_to_xml(('troupe.' || tablename)::regclass, true, false, '') from pg_tables where schemaname = 'troupe' order by 1",
    )

  async function refused(url: string, attempt: () => Promise<unknown>, sentence: RegExp) {
    const before = await contents(url)
    const error = await attempt().catch((cause: unknown) => cause)
    expect(error).toMatchObject({ message: expect.stringMatching(sentence) })
    expect(String(error)).not.toMatch(/\n|hunter2/)
    expect(await contents(url)).toEqual(before)
  }

  it('rejects a wrong setting with a one-line explanation, and leaves the database unchanged', async () => {
    const url = await newDatabase()
    await refused(url, () => node(''), /store must be a folder or a URL/)
    await refused(url, () => node(`${url}-missing`), /check the host and port/)
    await refused(url, () => node(url.replace('/db', '/no')), /create the database/)
    await refused(
      url,
      () => node(as(url, 'with_password:hunter2')),
      /password authentication failed/,
    )
    await refused(url, () => node(url, 'shop', { secret: '' }), /at least 16 characters/)
    await refused(url, () => node(url, 'shop', { downing: {} }), /downing does not apply/)
    await refused(url, () => node(as(url, 'app')), /permission denied.*troupe migrate --role/)
  })

  it.each(['migrations', 'row_migrations', 'replica_migrations', 'coordination_migrations'])(
    'refuses a newer schema version in the table %s before it migrates anything',
    async (table) => {
      const url = await newDatabase()
      await sql(url, `create schema troupe; create table troupe.${table} as select 99 as version`)
      await refused(url, () => node(url), /version 99, newer than/)
    },
  )

  it.each(['applied', 'printed'])(
    'works for a role that has only the privileges from troupe migrate --role (the grant SQL is %s)',
    async (how) => {
      const url = await newDatabase()
      const { code, output } = await migrate(
        '--role',
        'app',
        ...(how === 'printed' ? ['--print'] : ['--store', url]),
      )
      expect(code).toBe(0)
      if (how === 'printed') await sql(url, output)
      const running = await node(as(url, 'app'))
      expect(await running.client.counter('a').add()).toBe(1)
      await running.stop()
      await sql(url, 'revoke delete on troupe.replica_records from app')
      await refused(url, () => node(as(url, 'app')), /lacks DELETE on replica_records/)
    },
  )
})
