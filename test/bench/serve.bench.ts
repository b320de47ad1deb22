import { createClient } from '@redis/client'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from 'pg'
import { LatencyHistogram } from '../../apps/ad-server/src/latency-histogram.ts'
import type { NodeStats } from '../../apps/ad-server/src/admin/node-stats.ts'
import { builtInDrive } from '../../apps/ad-server/src/demo/scenario/built-in.ts'
import { AdCluster } from '../apps/ad-server-cluster.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { Command, startReal } from '../processes/support/start-command.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { ratioAtLeast, valueAtMost } from './harness/goals.ts'
import { percentile, verify } from './harness/measure.ts'

/** The ad server over HTTP, with the load in another process, and its index against two databases. */
export const suite: Suite = ({ quick }) => {
  const roundMs = quick ? 300 : 2_000
  const lookups = quick ? 100 : 1_000
  return [
    latencyCase(roundMs),
    throughputCase(roundMs),
    ...(quick ? [] : [clusterCase]),
    lookupCase('the replica', lookups),
    ...(spawnSync('redis-server', ['--version']).error
      ? []
      : [lookupCase('Redis', lookups, openRedis)]),
    ...(postgresPrograms() ? [lookupCase('PostgreSQL', lookups, openPostgres)] : []),
  ].map((each) => ({ rounds: { rounds: 3, warmUps: 1 }, ...each, close }))
}

/** The built-in campaigns, with budgets that last. */
const { scenario } = builtInDrive({ slotsPerDay: 1e11 })
const pages = scenario.sites.flatMap((site) =>
  site.pages.map(({ slots }) => ({ site: site.siteId, slots: slots.map((slot) => slot.slotId) })),
)
const paths = pages.map(({ site, slots }) => `/v1/serve?site=${site}&slot=${slots.join('&slot=')}`)
const cleanUps: (() => unknown)[] = []

async function close() {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
}

function latencyCase(roundMs: number): BenchCase {
  let port: number
  return {
    name: 'one node at 1,000 requests/s, p99 in the server',
    unit: 'us',
    rounds: { rounds: 5, warmUps: 1 },
    goals: [valueAtMost(1_000)],
    open: async () => void (port = await startNode(roundMs)),
    async ours() {
      const { perSecond, times, handling } = await checkedLoad(port, roundMs, 1_000)
      const also = {
        p50: 1e3 * handling.quantile(0.5),
        'p99 at the client': 1e3 * percentile(times, 0.99),
        'requests/s': perSecond,
      }
      return { value: 1e3 * handling.quantile(0.99), also }
    },
  }
}

function throughputCase(roundMs: number): BenchCase {
  let port: number
  let staticPort: number
  return {
    name: 'one node, throughput with three slots',
    unit: 'requests/s',
    rawName: 'a static node:http reply',
    goals: [ratioAtLeast(0.5)],
    async open() {
      port = await startNode(roundMs)
      const sample = await fetch(`http://127.0.0.1:${port}${paths[0]}`)
      const headers = Object.fromEntries(
        [...sample.headers].filter(([name]) => !/^(date|connection|keep-alive)$/.test(name)),
      )
      const program = `const [headers, body] = ${JSON.stringify([headers, await sample.text()])}
        require('node:http').createServer((_, response) => response.writeHead(200, headers).end(body))
          .listen(0, '127.0.0.1', function () { console.log(this.address().port) })`
      staticPort = Number(await owned(new Command(['-e', program], {})).says(/\d+/))
    },
    ours: async () => (await checkedLoad(port, roundMs)).perSecond,
    raw: async () => (await load(staticPort, roundMs)).perSecond,
  }
}

const clusterCase: BenchCase = {
  name: 'npm start -- --rate 1000, HTTP p99 over 20 s',
  unit: 'ms',
  rounds: { rounds: 1, warmUps: 0 },
  goals: [valueAtMost(20)],
  async ours() {
    const { stdout } = await owned(
      startReal('--rate 1000 --for 20s --json --page-port 0'.split(' ')),
    ).ended
    const { httpMs, decisionMs, httpErrors, served, requests, requestsPerSecond, skipped } =
      JSON.parse(stdout)
    verify('errors', httpErrors, 0)
    verify('90 % of the requests got ads', served > 0.9 * requests, true)
    return {
      value: httpMs.p99,
      also: {
        p50: httpMs.p50,
        'decision p99': decisionMs.p99,
        'requests/s': requestsPerSecond,
        skipped,
      },
    }
  },
}

/** The candidates of each `site|slot`. */
type Lookup = (keys: string[]) => Promise<unknown[][]>

/** A database gets its best case: one round trip for a page, over a Unix socket, with no other load. */
function lookupCase(
  source: string,
  count: number,
  open?: (rows: [string, string][]) => Promise<Lookup>,
): BenchCase {
  let ads: AdCluster
  let lookup: Lookup | undefined
  return {
    name: `candidates of three slots from ${source}, p50`,
    unit: 'us',
    async open() {
      ads = await AdCluster.start(scenario, { nodes: 1 })
      await ads.cluster.clock.advance('5s')
      ads.cluster.stop()
      const { flat } = ads.at(0)
      verify('slots in the index', flat.slots, 3 * pages.length)
      lookup = await open?.(
        Array.from(flat.namespaces(), (key) => [key, JSON.stringify(flat.viewsOf(key))]),
      )
    },
    async ours() {
      const { flat } = ads.at(0)
      const times: number[] = []
      for (let i = 0; i < count; i++) {
        const { site, slots } = pages[i % pages.length]!
        const keys = slots.map((slot) => `${site}|${slot}`)
        const startedAt = performance.now()
        const found = lookup ? await lookup(keys) : slots.map((slot) => flat.read(site, slot, 0))
        times.push(1e3 * (performance.now() - startedAt))
        verify('candidates', found.flat().length, keys.flatMap((key) => flat.viewsOf(key)).length)
      }
      return { value: percentile(times, 0.5), also: { p99: percentile(times, 0.99) } }
    },
  }
}

async function openRedis(rows: [string, string][]): Promise<Lookup> {
  const path = join(scratch(), 'redis.sock')
  const server = spawn('redis-server', ['--port', '0', '--unixsocket', path, '--save', ''], {
    stdio: 'ignore',
  })
  cleanUps.push(() => server.kill() && once(server, 'exit'))
  const client = createClient({
    socket: { path, tls: false, reconnectStrategy: (tries) => tries < 200 && 50 },
  })
  await client.on('error', () => {}).connect()
  cleanUps.push(() => client.destroy())
  await client.mSet(rows)
  return async (keys) => (await client.mGet(keys)).map((text) => JSON.parse(text ?? ''))
}

async function openPostgres(rows: [string, string][]): Promise<Lookup> {
  const server = await startPostgres(postgresPrograms() as string)
  const client = new Client(server.url)
  cleanUps.push(
    () => server.stop(),
    () => client.end(),
  )
  await client.connect()
  await client.query('create table slots (key text primary key, views json)')
  for (const row of rows) await client.query('insert into slots values ($1, $2)', row)
  const query = { name: 'lookup', text: 'select views from slots where key = any($1)' }
  return async (keys) =>
    (await client.query({ ...query, values: [keys] })).rows.map(({ views }) => views)
}

/** A production node on default settings, under load until its index is full and its leases have grown. */
async function startNode(roundMs: number): Promise<number> {
  const folder = scratch()
  const catalog = join(folder, 'catalog.json')
  writeFileSync(catalog, JSON.stringify(scenario))
  const flags = 'node --host 127.0.0.1 --port 0 --drain-ms 0 --admin-token bench'.split(' ')
  const node = owned(startReal([...flags, '--store', folder, '--catalog', catalog]))
  const port = Number((await node.says(/"port":(\d+).*node is ready/))[1])
  for (let tries = 0; ; tries++) {
    try {
      await checkedLoad(port, roundMs)
      return port
    } catch (error) {
      if (tries * roundMs > 30_000) throw error
    }
  }
}

async function checkedLoad(port: number, forMs: number, rate?: number) {
  const stats = async () =>
    (await (
      await fetch(`http://127.0.0.1:${port}/v1/admin/stats`, {
        headers: { authorization: 'Bearer bench' },
      })
    ).json()) as NodeStats
  const before = await stats()
  const result = await load(port, forMs, rate)
  const after = await stats()
  verify('requests', after.requests - before.requests, result.times.length)
  verify(
    '98 % of the slots were filled',
    after.ads - before.ads >= 0.98 * 3 * result.times.length,
    true,
  )
  const handling = new LatencyHistogram()
  handling.merge(after.handlingMs)
  return { ...result, handling: handling.since(before.handlingMs) }
}

/**
 * 32 connections, each with one request at a time. They are bare sockets: an HTTP client costs more than
 * the static server, and would hide the difference between the two servers.
 */
async function load(port: number, forMs: number, rate = Infinity) {
  const requests = paths.map((path) =>
    Buffer.from(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`),
  )
  const buffer = Buffer.alloc(65_536)
  const times: number[] = []
  const startedAt = performance.now()
  let sent = 0
  await Promise.all(
    Array.from({ length: 32 }, async () => {
      let sentAt = 0
      const send = () => {
        sentAt = performance.now()
        socket.write(requests[times.length % requests.length]!)
      }
      const next = () => {
        const elapsedMs = performance.now() - startedAt
        const waitMs = (1e3 * sent++) / rate - elapsedMs
        if (elapsedMs >= forMs) socket.end()
        else if (waitMs > 0) void sleep(waitMs).then(send)
        else send()
      }
      const callback = (length: number) => {
        // A 200 ends with its list of ads, and a 204 with its headers.
        const tail = buffer.toString('latin1', length - 2, length)
        if (tail !== ']}' && tail !== '\r\n') return true
        times.push(performance.now() - sentAt)
        next()
        return true
      }
      const socket = connect(
        { port, host: '127.0.0.1', noDelay: true, onread: { buffer, callback } },
        next,
      )
      await once(socket, 'close', { signal: AbortSignal.timeout(forMs + 20_000) })
    }),
  )
  return { times, perSecond: (1e3 * times.length) / (performance.now() - startedAt) }
}

function owned(command: Command): Command {
  cleanUps.push(() => (command.process.kill(), command.ended))
  return command
}

function scratch(): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-serve-'))
  cleanUps.push(() => rmSync(folder, { recursive: true }))
  return folder
}
