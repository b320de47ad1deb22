import { appendFile, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { launch, type LaunchEvent, type LocalCluster } from 'troupe/launcher'
import { Agent, request } from 'undici'
import { AdServerError } from '../../errors.ts'
import type { NodeStats } from '../../admin/node-stats.ts'
import type { ScenarioOrigin } from '../../scenario-clock.ts'
import type { CatalogData } from '../../catalog/catalog-data.ts'
import type { NodeErrors, ObservedNode } from '../report/summary.ts'
import { type EarlierCounts, withEnded } from './earlier-counts.ts'
import type { NodePorts } from './http-ports.ts'
import {
  errorIn,
  faultsAfter,
  type InjectedFault,
  endsMembership,
  type NodeStatus,
  phaseOf,
} from './node-health.ts'

interface Settings {
  readonly ports: readonly NodePorts[]
  readonly folder: string
  readonly adminToken: string
  readonly onNotice: (text: string) => void
}

interface Seen {
  pid?: number | undefined
  starts: number
  status?: NodeStatus
  errors?: NodeErrors
  stats?: NodeStats | undefined
  /** Whether `stats` is outdated, because the latest poll has got no reply. */
  isStale?: boolean
  faults: readonly InjectedFault[]
  earlier?: EarlierCounts
  /** Whether the node's current process has logged the end of its membership. */
  isRemoved?: boolean
}

/** The ids of one type's running sharded actors, by the name of their node. */
type Placement = ReadonlyMap<string, readonly string[]>

/** Runs the demo's node processes, and monitors and configures them over HTTP. */
export class LocalNodes {
  cluster: LocalCluster | undefined
  readonly #settings: Settings
  readonly #seen = new Map<string, Seen>()
  readonly #agent = new Agent({ bodyTimeout: 15_000 })
  #polls = 0
  #auctioneers: Placement = new Map()
  #campaigns: Placement = new Map()

  constructor(settings: Settings) {
    this.#settings = settings
  }

  get observed(): ObservedNode[] {
    // The entity of a deleted campaign runs for a while longer, to settle its leases.
    const listed = new Set(
      this.#seen
        .values()
        .flatMap(({ stats, isStale }) => (isStale ? [] : (stats?.campaigns ?? [])))
        .map(({ campaignId }) => campaignId),
    )
    return (this.cluster?.nodes ?? []).map(({ name, state, pid }, i) => {
      const { status, ...seen } = this.#seenOf(name)
      return {
        ...seen,
        name,
        pid,
        phase: phaseOf(state === 'up' && seen.isStale ? 'no reply' : state, status),
        shards: status?.answer?.types.flatMap(({ shards }) => shards).length ?? 0,
        auctioneers: (pid && this.#auctioneers.get(name)) || [],
        campaigns: (pid && this.#campaigns.get(name)?.filter((id) => listed.has(id))) || [],
        httpPort: this.#settings.ports[i]?.httpPort ?? 0,
      }
    })
  }

  /**
   * The URLs at which running nodes serve ads. Each node has a separate port for ads. Until `poll` has learned that
   * port, the node's main port is used.
   */
  get urls(): string[] {
    return (this.cluster?.nodes ?? [])
      .filter(({ state }) => state === 'up')
      .map(({ name, pid, url }) => {
        const seen = this.#seen.get(name)
        const port = seen?.pid === pid ? seen?.stats?.servePort : undefined
        return port === undefined ? (url as string) : `http://127.0.0.1:${port}`
      })
  }

  faultsOf(name: string): readonly InjectedFault[] {
    const state = this.cluster?.nodes.find((node) => node.name === name)?.state
    // The event of a restart comes only when the node is up.
    return this.#seenOf(name).faults.filter((fault) => fault !== 'down' || state === 'down')
  }

  async start(scenario: CatalogData, origin: ScenarioOrigin, signal: AbortSignal): Promise<void> {
    const { ports, folder, adminToken } = this.#settings
    // Forward `signal` only during startup. Afterwards, the nodes must stay up for the final report.
    const starting = new AbortController()
    signal.addEventListener('abort', () => void (this.cluster ?? starting.abort()))
    try {
      this.cluster = await launch(fileURLToPath(new URL('../../../dist/app.js', import.meta.url)), {
        nodes: ports.length,
        port: 0,
        data: folder,
        env: {
          AD_ADMIN_TOKEN: adminToken,
          AD_CATALOG: this.#write(scenario),
          AD_CLOCK: JSON.stringify(origin),
          // Let the serving thread use any free port, since `--port` covers only two ports per node.
          AD_SERVE_PORT: '0',
          TROUPE_HOST: '127.0.0.1',
        },
        nodePorts: (i) => [ports[i]?.httpPort ?? 0, ports[i]?.clusterPort ?? 0],
        onEvent: (event) => this.#report(event),
        signal: starting.signal,
      })
    } catch (cause) {
      if (!signal.aborted)
        throw new AdServerError(
          'NODE_FAILED',
          `a node failed to start: ${(cause as Error).message}`,
          { cause },
        )
    }
  }

  /** Replaces the catalog, also for nodes that restart later. */
  async load(scenario: CatalogData): Promise<void> {
    this.#write(scenario)
    await this.request(`${this.cluster?.url}/v1/admin/catalog/reload`, 'POST')
  }

  async killAndRestart(name: string): Promise<void> {
    await this.cluster?.fault('kill', name)
    await sleep(1_000)
    await this.cluster?.fault('restart', name)
  }

  /** Fetches each node's statistics. An unresponsive node keeps its last values, which are marked as stale. */
  async poll(): Promise<void> {
    const polls = (this.cluster?.nodes ?? []).map(async ({ name, pid, state, url }) => {
      const seen = this.#seenOf(name)
      if (pid !== seen.pid) {
        if (seen.stats) seen.earlier = withEnded(seen.earlier, seen.stats)
        Object.assign(seen, {
          pid,
          stats: undefined,
          starts: seen.starts + (pid ? 1 : 0),
        })
      }
      const stats =
        state === 'up' &&
        (await this.request(`${url}/v1/admin/stats`, 'GET', POLL_MS).catch(() => {}))
      if (stats) seen.stats = stats as NodeStats
      seen.isStale = state === 'paused' || (state === 'up' && !stats)
    })
    // No event reports that a node is no longer fenced, or can use its store again. So while a node has either fault,
    // read the cluster status on every poll.
    const hasFault = this.observed.some(({ phase }) => phase === 'fenced' || phase === 'no store')
    if (this.#polls % 2 === 0) polls.push(this.#pollPlacement())
    if (this.#polls++ % 6 === 0 || hasFault) polls.push(this.#pollStatus())
    await Promise.allSettled(polls)
  }

  async placementOf(type: string, withinMs?: number): Promise<Placement> {
    type Report = { groups: { node: string; ids?: string[] }[] }
    const { groups } = await this.dashboard<Report>(`actors?name=${type}`, withinMs)
    return new Map(groups.map(({ node, ids = [] }) => [node, ids.toSorted()]))
  }

  /** Reads a route of the cluster's dashboard. */
  async dashboard<T>(path: string, withinMs?: number): Promise<T> {
    return (
      (await this.request(`${this.cluster?.url}/_troupe/${path}`, 'GET', withinMs)) as { result: T }
    ).result
  }

  /** Sends a request with the admin token. Resolves with the JSON reply, or with undefined for status 204. */
  async request(url: string, method = 'GET', withinMs = 15_000): Promise<unknown> {
    const { statusCode, body } = await request(url, {
      dispatcher: this.#agent,
      headers: { authorization: `Bearer ${this.#settings.adminToken}` },
      method,
      headersTimeout: withinMs,
    })
    const text = await body.text()
    if (statusCode >= 300) throw Object.assign(new Error(text), { statusCode })
    return text === '' ? undefined : JSON.parse(text)
  }

  async stop(): Promise<void> {
    await Promise.all([this.#agent.destroy(), this.cluster?.stop()])
  }

  #seenOf(name: string): Seen {
    const seen = this.#seen.get(name) ?? { starts: 0, faults: [] }
    this.#seen.set(name, seen)
    return seen
  }

  async #pollStatus(): Promise<void> {
    const { nodes } = await this.dashboard<{ nodes: NodeStatus[] }>('status', POLL_MS)
    for (const status of nodes) this.#seenOf(status.name).status = status
  }

  async #pollPlacement(): Promise<void> {
    ;[this.#auctioneers, this.#campaigns] = await Promise.all([
      this.placementOf('auctioneer', POLL_MS),
      this.placementOf('campaign', POLL_MS),
    ])
  }

  #write(scenario: CatalogData): string {
    const file = join(this.#settings.folder, IMPORTED_FILE)
    writeFileSync(`${file}.new`, JSON.stringify(scenario))
    renameSync(`${file}.new`, file)
    return file
  }

  #report(event: LaunchEvent): void {
    if (event.event === 'log') {
      appendFile(join(this.#settings.folder, `${event.node}.log`), `${event.line}\n`, () => {})
      const [seen, latest] = [this.#seenOf(event.node), errorIn(event.line)]
      if (endsMembership(event.line)) seen.isRemoved = true
      if (latest !== undefined)
        seen.errors = { count: (seen.errors?.count ?? 0) + 1, latest, atMs: performance.now() }
    }
    if (event.event !== 'node') return
    // Reset the counter so that the next poll reads the cluster status.
    this.#polls = 0
    const { node, message } = event
    const seen = this.#seenOf(node)
    for (const each of node === 'all' ? this.#seen.values() : [seen])
      each.faults = faultsAfter(each.faults, message)
    const isExit = message.startsWith('exited')
    const text =
      message.startsWith('exited (exit code 1)') && seen.isRemoved
        ? EVICTED
        : (NOTICES[message] ?? message)
    if (isExit || message === 'kill') seen.isRemoved = false
    if (message !== 'restart') this.#settings.onNotice(`${node} ${text}`)
  }
}

const NOTICES: Readonly<Record<string, string>> = {
  kill: 'was killed (SIGKILL)',
  isolate: 'was isolated',
  pause: 'was paused',
  resume: 'was resumed',
  'cut-store': 'was cut from the store',
  heal: 'healed',
  'is up': 'is back',
}

const EVICTED = 'was evicted; it restarts to rejoin'
/** How long the figures of the other nodes wait for a node's reply. The dashboard gives up on a node after 2 s. */
const POLL_MS = 3_000

export const IMPORTED_FILE = 'last-import.json'
