import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../support/loopback.ts'
import {
  expectMirrored,
  type MirrorNode,
  type Release,
  startNode,
} from '../support/mirror-nodes.ts'
import { until } from '../support/postgres-copies.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { startSwitchboard } from '../support/switchboard.ts'
import { sampleFolder } from '../support/troupe-command.ts'

const programs = postgresPrograms()
const RELAY = new URL('../support/switchboard-client.mjs', import.meta.url)
const QUIET_LOTS = 300
const BUSY_LOTS = 40
let changes = 0

/** Changes lots through all nodes until `event` has ended. Some changes are confirmed before it, and some after. */
async function underTraffic(nodes: readonly MirrorNode[], event: () => Promise<unknown>) {
  const traffic = { isOver: false, confirmed: 0 }
  const writers = nodes.map(async (_, index) => {
    for (; !traffic.isOver; await sleep(10)) {
      const n = ++changes
      const lot = nodes[index]!.client.lot(`busy-${n % BUSY_LOTS}`, { timeout: '2s' })
      await (n % 11 === 0 ? lot.remove() : n % 7 === 0 ? lot.close() : lot.bid(n % 1_009)).then(
        () => traffic.confirmed++,
        () => {},
      )
    }
  })
  const someChanges = (before = traffic.confirmed) =>
    until('changes are confirmed', async () => traffic.confirmed > before + 10)
  try {
    await someChanges()
    await event()
    await someChanges()
  } finally {
    traffic.isOver = true
    await Promise.all(writers)
  }
}

it.skipIf(programs === undefined)(
  'three nodes keep a mirror equal to PostgreSQL through kills, a partition and a deploy that changes its function',
  { timeout: 600_000 },
  async () => {
    const project = sampleFolder('mirror-sample.ts')
    onTestFinished(() => rmSync(project, { recursive: true }))
    const server = await startPostgres(programs!, 'off', '127.0.0.1', await freePort())
    onTestFinished(() => server.stop())
    const board = await startSwitchboard()
    onTestFinished(() => board.close())
    const ports = [0, 0, 0]
    const start = async (index: number, release: Release) =>
      startNode(project, server.url, {
        RELEASE: release,
        TROUPE_CLUSTER_PORT: String((ports[index] = await freePort())),
        SWITCHBOARD: `${board.port} ${index}`,
        NODE_OPTIONS: `--import=${RELAY.href}`,
      })

    const nodes = [await start(0, 'open')]
    const lots = Array.from({ length: QUIET_LOTS }, (_, i) => [`quiet-${i}`, i + 1] as const)
    await Promise.all(lots.map(([id, cents]) => nodes[0]!.client.lot(id).bid(cents)))
    const quiet = await expectMirrored(nodes, server.url, 'open')
    expect(quiet).toEqual(Object.fromEntries(lots))
    expect((await nodes[0]!.read()).atSetup).toEqual({ prices: {}, scans: 1 })

    for (const index of [1, 2]) {
      nodes[index] = await start(index, 'open')
      expect((await nodes[index].read()).atSetup).toEqual({ prices: quiet, scans: 0 })
    }
    const restart = async (index: number) => {
      nodes[index] = await start(index, 'open')
      expect((await nodes[index].read()).atSetup.prices).toMatchObject(quiet)
    }

    // The survivors must repair the mirror without the scan of a starting node.
    await underTraffic(nodes, () => nodes[0]!.stop('SIGKILL'))
    await expectMirrored(nodes.slice(1), server.url, 'open')
    await restart(0)

    // This node has joined last, so it is the one that scans.
    await underTraffic(nodes, () => nodes[0]!.stop('SIGKILL').then(() => restart(0)))
    await expectMirrored(nodes, server.url, 'open')

    // Both sides reach the store, so the lone node stores changes that the others do not receive.
    await underTraffic(nodes, async () => {
      board.isCut = (client, port) =>
        ports.includes(port) && (client === '1') !== (port === ports[1])
      expect((await nodes[1]!.ended).code).toBe(1)
      board.isCut = () => false
    })
    await expectMirrored(nodes.toSpliced(1, 1), server.url, 'open')
    await restart(1)

    await underTraffic(nodes, async () => {
      for (const [index, node] of nodes.entries()) {
        await node.stop()
        nodes[index] = await start(index, 'even')
      }
    })
    const last = await expectMirrored(nodes, server.url, 'even')
    expect([last['quiet-0'], last['quiet-1']]).toEqual([undefined, -2])
  },
)
