import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { defineApp, entity, start, storeLeases } from 'troupe'
import { describe, expect, it, onTestFinished } from 'vitest'
import { postgresCopies, sql, until } from '../support/postgres-copies.ts'
import { postgresPrograms } from '../support/postgres-server.ts'

const counter = entity('counter', {
  state: { count: 0 },
  methods: { add: (self) => ++self.state.count, get: (self) => self.state.count },
})
const app = defineApp({ name: 'shop', entities: { counter } })
const programs = postgresPrograms()
const PORT = 5432

/** A primary with two nodes whose counter is at 1. */
async function running() {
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
  const nodes = [await node(), await node()]
  const ada = nodes[0]!.client.counter('ada')
  await ada.add()
  const reasons = () => nodes.map(({ system }) => system.coordinatedShutdown.reason)
  const version = async () =>
    Number(
      (await sql(url, "select version from troupe.coordination where name = 'roster'"))[0].version,
    )
  return {
    ...servers,
    url,
    node,
    nodes,
    ada,
    reasons,
    /** Raises the counter to 2, and waits until both nodes have seen a later roster. */
    moveOn: async () => {
      const before = await version()
      await ada.add()
      await until('the roster has advanced', async () => (await version()) > before + 2)
    },
    expectAllStop: async () => {
      await Promise.all(nodes.map(({ system }) => system.whenTerminated))
      expect(reasons()).toEqual(
        Array(2).fill(expect.stringMatching(/^the store has gone back in time/)),
      )
    },
  }
}

describe.skipIf(programs === undefined)('running nodes on PostgreSQL', () => {
  it('shut down after pg_restore --clean, and a new node serves the restored data', async () => {
    const { run, url, node, moveOn, expectAllStop } = await running()
    await run('pg_dump', '-Fc', '-f', 'backup.dump', url)
    await moveOn()
    await run('pg_restore', '--clean', '-d', url, 'backup.dump')
    await expectAllStop()
    expect(await (await node()).client.counter('ada').get()).toBe(1)
  })

  it('shut down without writing when the database server is replaced by an older backup', async () => {
    const servers = await running()
    await servers.baseBackup(servers.url, 'older')
    await servers.moveOn()
    await servers.stop('primary')
    const late = servers.nodes[0]!.client.counter('new')
      .add()
      .catch(() => 'refused')
    await servers.start('older', PORT)
    await servers.expectAllStop()
    expect(await late).toBe('refused')
    expect(await sql(servers.url, 'select id from troupe.entities order by id')).toEqual([
      { id: '$troupe|shapes' },
      { id: 'counter|ada' },
    ])
  })

  it('survive a database crash and a failover to a synchronous standby', async () => {
    const servers = await running()
    const { url, nodes, ada } = servers
    await servers.stop('primary')
    await servers.start('primary', PORT, { synchronous_standby_names: '*' })
    await servers.baseBackup(url, 'standby', '-R')
    await servers.start('standby', PORT + 1)
    expect(await ada.add()).toBe(2)
    const leases = await storeLeases(url)
    const lease = leases.lease('job', nodes[0]!.cluster.self)
    expect(await lease.acquire()).toBe(true)

    await servers.run('pg_ctl', '-D', 'standby', 'promote')
    await until('the leases have ended', async () => !lease.check())
    await sleep(1_000)
    expect([lease.check(), ...nodes.map(({ cluster }) => !cluster.isFenced)]).toEqual([
      false,
      false,
      false,
    ])
    await leases.close()

    await Promise.all([servers.stop('primary'), servers.stop('standby')])
    await servers.start('standby', PORT)
    expect(await ada.add()).toBe(3)
    expect(servers.reasons()).toEqual([undefined, undefined])
  })
})
