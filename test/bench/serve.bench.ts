import { createClient } from '@redis/client'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from 'pg'
import { builtInDrive } from '../../apps/ad-server/src/demo/scenario/built-in.ts'
import { AdCluster } from '../apps/ad-server-cluster.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { Command } from '../processes/support/start-command.ts'
import { hasClient, openLoopClient } from './ad-latency.ts'
import {
  type AdProcess,
  checkedLoad,
  cleanUps,
  close,
  load,
  owned,
  pathsOf,
  scratch,
  startNodes,
  times,
} from './ad-nodes.ts'
import type { BenchCase, Contender, Suite } from './harness/bench-case.ts'
import { ratioAtLeast, ratioAtMost } from './harness/goals.ts'
import { percentile, verify } from './harness/measure.ts'

/** The ad server over HTTP, with the load in another process, and its index against two databases. */
export const suite: Suite = ({ quick, against }) => {
  const [roundMs, warmUpMs] = quick ? [300, 0] : [5_000, 25_000]
  const lookups = quick ? 100 : 1_000
  const http = { roundMs, warmUpMs, against }
  return [
    ...(hasClient ? LATENCY_CASES : [])
      .slice(0, quick ? 1 : undefined)
      .map(([name, scale, count]) => latencyCase(name, scale, count, http)),
    throughputCase(http),
    lookupCase('the replica', lookups),
    ...(spawnSync('redis-server', ['--version']).error
      ? []
      : [lookupCase('Redis', lookups, openRedis)]),
    ...(postgresPrograms() ? [lookupCase('PostgreSQL', lookups, openPostgres)] : []),
  ].map((each) => ({ rounds: { rounds: 3, warmUps: 1 }, ...each, close }))
}

interface HttpOptions {
  readonly roundMs: number
  readonly warmUpMs: number
  /** A checkout whose ad server is the baseline, in place of `node:http`. */
  readonly against: string | undefined
}

/** The built-in campaigns, with budgets that last. */
const { scenario } = builtInDrive({ slotsPerDay: 1e11 })
const pages = scenario.sites.flatMap((site) =>
  site.pages.map(({ slots }) => ({ site: site.siteId, slots: slots.map((slot) => slot.slotId) })),
)

const LATENCY_CASES = [
  ['one node', 1, 1],
  ['one node with ten times the catalog', 10, 1],
  ['one node with 100 times the catalog', 100, 1],
  ['three nodes', 1, 3],
] as const

function latencyCase(name: string, scale: number, count: number, options: HttpOptions): BenchCase {
  const { roundMs, warmUpMs, against } = options
  const catalog = times(scale, scenario)
  const paths = pathsOf(catalog)
  // Billing lags behind the traffic, so each round begins with a lead-in.
  const leadInMs = Math.min(warmUpMs, 4_000)
  let send: ReturnType<typeof openLoopClient>
  let ours: Contender
  let raw: Contender

  async function roundOf(nodes: AdProcess[], beforeMs: number, forMs: number) {
    const cpuSeconds = () => nodes.reduce((sum, node) => sum + node.cpuSeconds(), 0)
    const [chargedBefore, cpuBefore] = [await nodes[0]!.chargedMicros(), cpuSeconds()]
    const loads = await Promise.all(
      nodes.map(({ adPort }) => send(adPort, 1_000 / count, beforeMs, forMs)),
    )
    const cores = (1e3 * (cpuSeconds() - cpuBefore)) / (beforeMs + forMs)
    const sum = (field: 'requests' | 'ads' | 'micros') =>
      loads.reduce((all, each) => all + each[field], 0)
    const charged = async () => (await nodes[0]!.chargedMicros()) - chargedBefore
    for (let tries = 0; tries < 40 && (await charged()) !== sum('micros'); tries++) await sleep(250)
    verify('the charges', await charged(), sum('micros'))
    const isFilled = sum('ads') >= 0.98 * 3 * sum('requests')
    return { isFilled, cores, latencies: loads.flatMap((each) => each.latencies) }
  }

  async function contender(checkout?: string): Promise<[Contender, AdProcess]> {
    const nodes = await startNodes(catalog, count, checkout, WITH_THREAD)
    for (const node of nodes) await indexFilled(node, scale)
    await roundOf(nodes, warmUpMs, roundMs)
    const round = async () => {
      const { isFilled, cores, latencies } = await roundOf(nodes, leadInMs, roundMs)
      verify('98 % of the slots were filled', isFilled, true)
      return figureOf(latencies, { '% of a core': 100 * cores })
    }
    return [round, nodes[0]!]
  }

  return {
    name: `${name} at 1,000 requests/s, p99 at the client`,
    unit: 'us',
    rawName: against ?? 'a static node:http reply',
    rounds: { rounds: 5, warmUps: 1 },
    goals: count === 1 ? [ratioAtMost(scale < 100 ? 2 : 3)] : [],
    async open() {
      send = openLoopClient(paths)
      const [round, node] = await contender()
      ours = round
      if (against !== undefined) return void ([raw] = await contender(against))
      const port = await startStatic(node, paths[0]!)
      raw = async () => figureOf((await send(port, 1_000, leadInMs / 4, roundMs)).latencies)
      // The static server's sample was an ad too.
      await sleep(2_000)
    },
    ours: () => ours(),
    raw: () => raw(),
  }
}

function figureOf(latencies: number[], also = {}) {
  return { value: percentile(latencies, 0.99), also: { p50: percentile(latencies, 0.5), ...also } }
}

/** Resolves when the first auctions are over. A larger catalog has more candidates for each slot. */
async function indexFilled(node: AdProcess, scale: number): Promise<void> {
  const least = scale * (scale < 10 ? 900 : scale < 100 ? 4_000 : 5_500)
  for (let before = 0, tries = 0; tries < 200; tries++) {
    const { indexEntries } = await node.stats()
    if (indexEntries === before && indexEntries >= least) return
    before = indexEntries
    await sleep(scale < 100 ? 1_000 : 5_000)
  }
  throw new Error('the index did not fill')
}

/** A release without a serving thread ignores it. */
const WITH_THREAD = { AD_SERVE_PORT: '0' }

function throughputCase(options: HttpOptions): BenchCase {
  const paths = pathsOf(scenario)
  let node: AdProcess
  let staticPort: number
  return {
    name: 'one node, throughput with three slots',
    unit: 'requests/s',
    rawName: 'a static node:http reply',
    goals: [ratioAtLeast(0.75)],
    async open() {
      node = await warmNode(options)
      staticPort = await startStatic(node, paths[0]!)
    },
    ours: async () => (await checkedLoad(node, paths, options.roundMs)).perSecond,
    raw: async () => (await load(staticPort, paths, options.roundMs)).perSecond,
  }
}

/** A node under full load until its index is full, its leases have grown and the warm-up is over. */
async function warmNode({ roundMs, warmUpMs }: HttpOptions): Promise<AdProcess> {
  const node = (await startNodes(scenario, 1, undefined, WITH_THREAD))[0]!
  for (let elapsedMs = roundMs; ; elapsedMs += roundMs) {
    const [result] = await Promise.allSettled([checkedLoad(node, pathsOf(scenario), roundMs)])
    if (result.status === 'fulfilled' && elapsedMs >= warmUpMs) return node
    if (result.status === 'rejected' && elapsedMs > 30_000) throw result.reason
  }
}

/** A `node:http` server that repeats one reply of `node`. Returns its port. */
async function startStatic(node: AdProcess, path: string): Promise<number> {
  const sample = await node.get(path)
  const headers = Object.fromEntries(
    [...sample.headers].filter(([name]) => !/^(date|connection|keep-alive)$/.test(name)),
  )
  const program = `const [headers, body] = ${JSON.stringify([headers, await sample.text()])}
    require('node:http').createServer((_, response) => response.writeHead(200, headers).end(body))
      .listen(0, '127.0.0.1', function () { console.log(this.address().port) })`
  return Number(await owned(new Command(['-e', program], {})).says(/\d+/))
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
      verify('slots in the index', flat.namespaces().length, 3 * pages.length)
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
        const found = lookup ? await lookup(keys) : slots.map((slot) => flat.read(site, slot))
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
