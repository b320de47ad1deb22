import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { storeKinds } from '../../simulation/seeds.ts'
import { freePort } from '../support/loopback.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { startSwitchboard } from '../support/switchboard.ts'
import { TallyClients } from '../support/tally-clients.ts'
import { sampleFolder, troupeStart } from '../support/troupe-command.ts'

const PARTITIONS = Number(process.env['TROUPE_PARTITIONS'] ?? 2)
/** The lengths of the partitions, in turn. */
const SECONDS = [13, 12, 60, 5, 30, 8, 45, 20, 10, 37, 6]
const programs = postgresPrograms()

function removedLater(folder: string): string {
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function newStore(kind: string): Promise<{ url: string; port?: number }> {
  if (kind === 'a folder') return { url: removedLater(mkdtempSync(join(tmpdir(), 'troupe-'))) }
  const port = await freePort()
  const server = await startPostgres(programs!, 'off', '127.0.0.1', port)
  onTestFinished(() => server.stop())
  return { url: `postgres://postgres@127.0.0.1:${port}/postgres`, port }
}

describe.skipIf(programs === undefined)('three nodes with keys in memory', () => {
  it.each(storeKinds(['a folder', 'PostgreSQL']))(
    'on %s keep every write, removal and reset of both sides of a partition',
    { timeout: 120_000 + PARTITIONS * 150_000 },
    async (kind) => {
      const [project, store] = [removedLater(sampleFolder('tally-sample.ts')), await newStore(kind)]
      const board = await startSwitchboard()
      onTestFinished(() => board.close())
      const ports = [await freePort(), await freePort(), await freePort()]
      const start = async (index: number) => {
        const node = await troupeStart(project, {
          TROUPE_STORE: store.url,
          TROUPE_ADVERTISED_HOST: '127.0.0.1',
          TROUPE_CLUSTER_PORT: String(ports[index]),
          SWITCHBOARD: `${board.port} ${index}`,
        })
        onTestFinished(async () => void (await node.stop('SIGKILL')))
        return node
      }
      const nodes = [await start(0), await start(1), await start(2)]
      const urls = () => nodes.map(({ url }) => url)
      const clients = new TallyClients()
      let evictions = 0

      for (let round = 0; round < PARTITIONS; round++) {
        // In turn: a majority without the store, one node with it, and one without it.
        const first = Math.floor(round / 3) % 3
        const side = round % 3 === 0 ? [first, (first + 1) % 3] : [first]
        const hasStore = round % 3 === 1
        const isCut = (client: string, port: number) => {
          const isOnSide = side.includes(Number(client))
          return port === store.port
            ? isOnSide && !hasStore
            : isOnSide !== side.includes(ports.indexOf(port))
        }
        const partition = async () => {
          await sleep(1_000)
          board.isCut = isCut
          await sleep(1_000 * SECONDS[round % SECONDS.length]!)
          board.isCut = () => false
          // An eviction can follow a short partition by some seconds.
          await sleep(6_000)
        }
        await clients.writeDuring(
          partition(),
          urls,
          () => nodes[round % 2 === 0 ? first : (first + 2) % 3]!.url,
        )
        for (const [index, { url, ended }] of nodes.entries()) {
          const isReady = await fetch(`${url}/_troupe/ready`).then(
            ({ ok }) => ok,
            () => false,
          )
          if (isReady) continue
          const { code, output } = await ended
          expect([code, output]).toEqual([1, expect.stringContaining('handed over the last')])
          nodes[index] = await start(index)
          evictions++
        }
        const { count, billed, unbilled } = await clients.expectAllKept(urls())
        expect(billed + unbilled).toBe(count)
      }

      console.log(`${kind}: ${PARTITIONS} partitions, ${evictions} evictions`, clients.confirmed)
      expect(evictions).toBeGreaterThanOrEqual(PARTITIONS / 2)
      expect(clients.confirmed.resets).toBeGreaterThan(5 * PARTITIONS)
    },
  )
})
