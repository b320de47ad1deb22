// Production nodes of the ad server on PostgreSQL, and a lean load for them.
import { once } from 'node:events'
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { CatalogData } from '../../apps/ad-server/src/catalog/catalog-data.ts'
import type { NodeStats } from '../../apps/ad-server/src/admin/node-stats.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { Command, type Ended, root } from '../processes/support/start-command.ts'
import { verify } from './harness/measure.ts'

export const cleanUps: (() => unknown)[] = []

export async function close() {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
}

export function owned(command: Command): Command {
  cleanUps.push(() => (command.process.kill('SIGKILL'), command.ended))
  return command
}

export function scratch(): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-serve-'))
  cleanUps.push(() => rmSync(folder, { recursive: true }))
  return folder
}

/** Makes a node collect its garbage on SIGUSR2, and print its heap. */
const HEAP_PROBE = `data:text/javascript,let n = 0; process.on('SIGUSR2', () => { gc(); console.log('heap', ++n, process.memoryUsage().heapUsed) })`

export class AdProcess {
  readonly port: number
  /** The serving thread's port, if there is one. */
  adPort: number
  readonly #command: Command
  #heapReadings = 0
  /** What the node has logged as a warning or an error. */
  readonly warnings: string[] = []

  constructor(command: Command, port: number) {
    this.#command = command
    this.port = this.adPort = port
    command.process.stdout?.on('data', (text: string) => {
      for (const line of text
        .split('\n')
        .filter((each) => /"level":([456]0|"(warn|error))/.test(each)))
        if (this.warnings.push(line) <= 10) console.error(line)
    })
  }

  get(path: string, method = 'GET', body?: object): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.port}${path}`, {
      method,
      headers: {
        authorization: 'Bearer the-token-of-the-benchmark',
        'content-type': 'application/json',
      },
      ...(body && { body: JSON.stringify(body) }),
      signal: AbortSignal.timeout(60_000),
    })
  }

  /** The first sample of a metric; `series` is a regular expression. NaN if there is none. */
  async metric(series: string): Promise<number> {
    return (await this.metrics([series]))[0]!
  }

  /** The same for several metrics, from one scrape. */
  async metrics(all: readonly string[]): Promise<number[]> {
    const page = await (await this.get('/_troupe/metrics')).text()
    return all.map((series) =>
      Number(new RegExp(`^${series}(?:\\{.*\\})? (.*)`, 'm').exec(page)?.[1]),
    )
  }

  get ended(): Promise<Ended> {
    return this.#command.ended
  }

  stop(signal: NodeJS.Signals): Promise<Ended> {
    this.#command.process.kill(signal)
    return this.ended
  }

  async stats(): Promise<NodeStats> {
    return (await (await this.get('/v1/admin/stats')).json()) as NodeStats
  }

  async chargedMicros(): Promise<number> {
    return (await this.stats()).campaigns.reduce((sum, each) => sum + each.spentMicros, 0)
  }

  /** User and system time, from Linux's clock ticks of 10 ms. */
  cpuSeconds(): number {
    const fields = readFileSync(`/proc/${this.#command.process.pid}/stat`, 'utf8')
      .split(') ')[1]!
      .split(' ')
    return (Number(fields[11]) + Number(fields[12])) / 100
  }

  async heapBytes(): Promise<number> {
    this.#command.process.kill('SIGUSR2')
    return Number((await this.#command.says(new RegExp(`heap ${++this.#heapReadings} (\\d+)`)))[1])
  }
}

/** Starts nodes on default settings. */
export async function startNodes(catalog: CatalogData, count = 1, checkout = root, env = {}) {
  const { start } = await openStore(catalog)
  return Promise.all(Array.from({ length: count }, (_, i) => start(`node-${i + 1}`, checkout, env)))
}

/** An empty store for nodes with this catalog: PostgreSQL, or a folder on a machine without it. */
export async function openStore(catalog: CatalogData, logFile?: string) {
  const folder = scratch()
  const programs = postgresPrograms()
  const server = programs === undefined ? undefined : await startPostgres(programs, 'on')
  cleanUps.push(() => server?.stop())
  writeFileSync(join(folder, 'catalog.json'), JSON.stringify(catalog))
  const flags = '--host 127.0.0.1 --cluster-host 127.0.0.1 --port 0 --cluster-port 0'.split(' ')
  flags.push('--admin-token', 'the-token-of-the-benchmark', '--store', server?.url ?? folder)
  flags.push('--catalog', join(folder, 'catalog.json'))

  async function start(name: string, checkout = root, env = {}): Promise<AdProcess> {
    const program = join(checkout, 'apps/ad-server/bin/troupe-ad-server.js')
    const args = ['--expose-gc', '--import', HEAP_PROBE, program, 'node', ...flags, '--name', name]
    const node = owned(new Command(args, { TROUPE_SECRET: folder, ...env }))
    if (logFile !== undefined)
      for (const output of [node.process.stdout, node.process.stderr])
        output?.on('data', (text: string) => appendFileSync(logFile, text))
    const ads = new AdProcess(node, Number((await node.says(/"port":(\d+).*node is ready/))[1]))
    ads.adPort = (await ads.stats()).servePort ?? ads.port
    return ads
  }
  return { url: server?.url, start }
}

/** `count` copies of each site and campaign. */
export function times(count: number, { sites, campaigns, ...rest }: CatalogData): CatalogData {
  const copies = Array.from({ length: count }, (_, i) => i)
  return {
    ...rest,
    sites: copies.flatMap((i) => sites.map((site) => ({ ...site, siteId: `${site.siteId}-${i}` }))),
    campaigns: copies.flatMap((i) =>
      campaigns.map((campaign) => ({
        ...campaign,
        campaignId: `${campaign.campaignId}-${i}`,
        creatives: campaign.creatives.map((each) => ({
          ...each,
          creativeId: `${each.creativeId}-${i}`,
        })),
      })),
    ),
  }
}

/** One request for each page, with all its slots. */
export function pathsOf({ sites }: CatalogData): string[] {
  return sites.flatMap(({ siteId, pages }) =>
    pages.map(
      ({ slots }) =>
        `/v1/serve?site=${siteId}${slots.map(({ slotId }) => `&slot=${slotId}`).join('')}`,
    ),
  )
}

/** A load of pages with three slots, checked against the node's counters. */
export async function checkedLoad(node: AdProcess, paths: readonly string[], forMs: number) {
  const before = await node.stats()
  const result = await load(node.adPort, paths, forMs)
  const after = await node.stats()
  verify('requests', after.requests - before.requests, result.times.length)
  verify(
    '98 % of the slots were filled',
    after.ads - before.ads >= 0.98 * 3 * result.times.length,
    true,
  )
  return result
}

/**
 * 32 connections, each with one request at a time. They are bare sockets: an HTTP client costs more than
 * the static server, and would hide the difference between the two servers.
 */
export async function load(port: number, paths: readonly string[], forMs: number) {
  const requests = paths.map((path) =>
    Buffer.from(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`),
  )
  const buffer = Buffer.alloc(65_536)
  const times: number[] = []
  const startedAt = performance.now()
  await Promise.all(
    Array.from({ length: 32 }, async () => {
      let sentAt = 0
      const send = () => {
        sentAt = performance.now()
        socket.write(requests[times.length % requests.length]!)
      }
      const next = () => {
        if (performance.now() - startedAt >= forMs) socket.end()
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
