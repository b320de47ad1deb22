import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, isIP } from 'node:net'
import { checkKnownOptions, timerTask } from '@troupe/actor/spi'
import type { Cluster } from '../cluster.ts'
import { clusterError, ClusterError, listenError } from '../errors.ts'
import { formatAddress } from '../node-address.ts'
import { isLoopback } from '../settings.ts'
import { ClusterSingleton } from '../singleton/cluster-singleton.ts'
import {
  type Health,
  runHealthChecks,
  type HealthCheck,
  type WithTimeout,
  isReadyStatus,
} from './health.ts'
import { managementView } from './management-view.ts'

/** Where the endpoint listens, and what it allows. */
export interface ManagementOptions {
  /**
   * The host to listen on. Default `127.0.0.1`. A non-loopback host requires `isExposed`, because any client can read
   * the member list.
   */
  readonly host?: string
  /** The port. Default 7626; 0 picks a free one. */
  readonly port?: number
  /** Allows `host` beyond loopback, and any host name in requests other than probes. Default false. */
  readonly isExposed?: boolean
  /** Allows requests that change something: leave and down. Default false. */
  readonly isWritable?: boolean
  /** Additional checks for `/ready`, by name. Each times out after 1 s. */
  readonly readyChecks?: Readonly<Record<string, HealthCheck>>
  /**
   * JSON reports served at `GET /reports/{name}`. Maps become objects, Sets arrays, and bigints strings. Each times out
   * after 1 s.
   */
  readonly reports?: Readonly<Record<string, () => unknown>>
  /**
   * Produces the Prometheus text for `GET /metrics` within 10 s, such as prom-client's `() => registry.metrics()`.
   * Default: no such route.
   */
  readonly metrics?: () => string | Promise<string>
}

/** A node's running management endpoint. */
export interface Management {
  /** The endpoint's `host:port`. */
  readonly address: string
  /** Stops the endpoint. System termination also stops it. */
  close(): Promise<void>
}

/**
 * Starts an HTTP endpoint for health probes and operators. `GET /alive` and `/ready` respond with 200 or 503. `GET
 * /cluster/members` lists members and singleton locations as JSON. `isWritable` enables `PUT
 * /cluster/members/{host:port}?operation=leave` or `down`. Rejects with ADDRESS_IN_USE, LISTEN_FAILED or INSECURE_BIND.
 */
export async function startManagement(
  cluster: Cluster,
  options: ManagementOptions = {},
): Promise<Management> {
  checkKnownOptions(options, OPTIONS, ClusterError)
  const { host = '127.0.0.1', port = 7_626, isExposed = false } = options
  if (!isLoopback(host) && !isExposed) {
    throw clusterError(
      'INSECURE_BIND',
      `${formatAddress(host, port)} can be reached from other machines; set isExposed: true to accept that`,
    )
  }
  // Node.js enforces the timeouts only at the checking interval, which is 30 s by default.
  const server = createServer(
    { requestTimeout: REQUEST_MS, headersTimeout: REQUEST_MS, connectionsCheckingInterval: 1_000 },
    (request, response) =>
      void handleRequest(cluster, options, request, response).catch(() => response.destroy()),
  )
  // Also ends a client that never reads its response.
  server.timeout = METRICS_MS + REQUEST_MS
  server.maxConnections = CONNECTIONS_MAX
  await listen(server, host, port)
  server.on('error', (err) => {
    cluster.system.log.warn({ err }, 'management endpoint failed to accept a connection')
  })
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve())
      server.closeAllConnections()
    })
  cluster.system.coordinatedShutdown.addTask('before-actor-system-terminate', 'management', close)
  return { address: formatAddress(host, (server.address() as AddressInfo).port), close }
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const where = formatAddress(host, port)
    server.once('error', (error) => reject(listenError(where, 'startManagement', error)))
    server.listen(port, host, () => resolve())
  })
}

async function handleRequest(
  cluster: Cluster,
  options: ManagementOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  request.resume()
  const [path = '', query = ''] = (request.url ?? '').split('?')
  try {
    const refusal = refuseIfFromBrowser(request, path, options)
    send(response, refusal ?? (await route(cluster, options, request.method ?? '', path, query)))
  } catch (err) {
    send(response, [500, { error: "internal error; see the node's log" }])
    cluster.system.log.error({ err, path }, 'management request failed; responded with 500')
  }
}

/** The body is sent as JSON unless the headers name a content type. */
type HttpReply = readonly [
  status: number,
  body: unknown,
  headers?: Readonly<Record<string, string>>,
]

/** Encodes the body first, so that a failure can still be answered with 500. */
function send(response: ServerResponse, [status, body, headers = {}]: HttpReply): void {
  const bytes = Buffer.from(
    'content-type' in headers
      ? (body as string)
      : `${JSON.stringify(body, jsonReplacer) ?? 'null'}\n`,
  )
  response.writeHead(status, {
    'content-type': 'application/json',
    'content-length': bytes.length,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...headers,
  })
  response.end(bytes)
}

/**
 * Refuses requests from web pages, including those that reach the endpoint through DNS rebinding. Probes
 * take any Host: a local proxy forwards them with the machine's name, and they reveal only the node's health.
 */
function refuseIfFromBrowser(
  { headers }: IncomingMessage,
  path: string,
  { isExposed }: ManagementOptions,
): HttpReply | undefined {
  const { host = 'localhost', origin } = headers
  const name = host
    .toLowerCase()
    .replace(/:\d*$/, '')
    .replace(/^\[(.*)\]$/, '$1')
  const canBeRebound = name !== 'localhost' && isIP(name) === 0
  if (origin !== undefined && (canBeRebound || origin !== `http://${host}`)) {
    return [403, { error: 'requests from web pages are refused; send no Origin header' }]
  }
  if (!canBeRebound || isExposed === true || PROBES.includes(path)) return undefined
  return [
    403,
    {
      error:
        'the Host header must be localhost or an IP address; set isExposed to allow other names',
    },
  ]
}

async function route(
  cluster: Cluster,
  options: ManagementOptions,
  method: string,
  encodedPath: string,
  query: string,
): Promise<HttpReply> {
  let path: string
  try {
    path = decodeURIComponent(encodedPath)
  } catch {
    return [400, { error: 'invalid percent-encoding in the path' }]
  }
  const allowed = path.startsWith('/cluster/members/') ? ['PUT'] : ['GET', 'HEAD']
  if (!allowed.includes(method)) {
    return [
      405,
      { error: `method not allowed; use ${allowed.join(' or ')}` },
      { allow: allowed.join(', ') },
    ]
  }
  if (method === 'PUT') return changeMembership(cluster, options, path, query)
  if (path === '/metrics' && options.metrics !== undefined) {
    const text = await timeoutWrapper(cluster, METRICS_MS)(options.metrics())
    if (text === 'late') return TIMED_OUT
    return [200, text, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }]
  }
  switch (path) {
    case '/alive':
      return healthReply(
        await runHealthChecks({ member: () => !cluster.isShutDown }, timeoutWrapper(cluster)),
      )
    case '/ready': {
      const member = (): boolean => isReadyStatus(cluster.selfMember?.status) && !cluster.isFenced
      // A node that is shutting down should receive no new work.
      const { reason, isAborted } = cluster.system.coordinatedShutdown
      const stays = (): boolean => reason === undefined || isAborted
      const checks = { ...options.readyChecks, member, stays }
      return healthReply(await runHealthChecks(checks, timeoutWrapper(cluster)))
    }
    case '/cluster/members': {
      const { locations } = ClusterSingleton.get(cluster.system)
      return [200, managementView(cluster.self, cluster.state, locations)]
    }
    default:
      return serveReport(cluster, options, path)
  }
}

async function serveReport(
  cluster: Cluster,
  options: ManagementOptions,
  path: string,
): Promise<HttpReply> {
  const reports = new Map(Object.entries(options.reports ?? {}))
  const read = reports.get(/^\/reports\/([^/]{1,100})$/.exec(path)?.[1] ?? '')
  if (read === undefined) {
    const names = [...reports.keys()].map((name) => `/reports/${name}`)
    if (options.metrics !== undefined) names.unshift('/metrics')
    const all = ['/alive', '/ready', '/cluster/members', ...names].join(', ')
    return [404, { error: `not found; available paths: ${all}` }]
  }
  const result = await timeoutWrapper(cluster)(
    Promise.resolve(read()).then((body): HttpReply => [200, body]),
  )
  return result === 'late' ? TIMED_OUT : result
}

function jsonReplacer(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value)
  if (value instanceof Set) return [...value]
  return value instanceof Map ? Object.fromEntries(value as Map<string, unknown>) : value
}

function changeMembership(
  cluster: Cluster,
  options: ManagementOptions,
  path: string,
  query: string,
): HttpReply {
  if (options.isWritable !== true) return [403, { error: 'read-only; see isWritable' }]
  const address = /^\/cluster\/members\/([^/]{1,300})$/.exec(path)?.[1] ?? ''
  const isThere = cluster.state.members.some((member) => member.node.address === address)
  if (!isThere) return [404, { error: 'no such member' }]
  const operation = new URLSearchParams(query).get('operation')?.toLowerCase()
  if (operation !== 'leave' && operation !== 'down') {
    return [400, { error: 'operation=leave or operation=down' }]
  }
  cluster.system.log.warn(
    { address, operation },
    'membership change requested through the management endpoint',
  )
  if (operation === 'leave') cluster.leave(address)
  else cluster.down(address)
  return [202, { address, operation }]
}

function healthReply({ isHealthy, failed }: Health): HttpReply {
  return [isHealthy ? 200 : 503, { isHealthy, failed }]
}

/**
 * Creates a timeout wrapper that cancels its timer, because leftover timers from frequent probes would delay process
 * exit.
 */
function timeoutWrapper({ system }: Cluster, timeoutMs: number = CHECK_MS): WithTimeout {
  const { timers } = system.platform
  return async (answer) => {
    let resolve: (late: 'late') => void = () => {}
    const late = new Promise<'late'>((settle) => (resolve = settle))
    const timer = timerTask(() => resolve('late'))
    timers.start(timer, timeoutMs)
    try {
      return await Promise.race([answer, late])
    } finally {
      timers.cancel(timer)
    }
  }
}

const PROBES: readonly string[] = ['/alive', '/ready']
const TIMED_OUT: HttpReply = [503, { error: 'timed out' }]
const METRICS_MS = 10_000
const CHECK_MS = 1_000
const REQUEST_MS = 5_000
const CONNECTIONS_MAX = 100

const OPTIONS: Readonly<Record<keyof ManagementOptions, true>> = {
  host: true,
  port: true,
  isExposed: true,
  isWritable: true,
  readyChecks: true,
  reports: true,
  metrics: true,
}
