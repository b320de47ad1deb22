import { closeWithSystem, type Logger } from '@troupe/actor'
import { randomUUID } from 'node:crypto'
import { createServer, type Server } from 'node:http'
import type { HttpListener } from '../api/app.ts'
import { acceptClients } from './edge/websocket-server.ts'
import type { TimelineSink } from '../entity/timeline/types.ts'
import { TroupeError } from '../errors.ts'
import { acceptSockets } from './live/websocket-server.ts'
import type { RunningNode } from '../node/running-node.ts'
import { AppSockets } from './websocket-app-routes.ts'
import { markOwnServer } from './websocket-upgrades.ts'
import { startNode, type StartOptions } from '../node/start.ts'
import type { Access } from './access.ts'
import { type Backend, gateway, isGatewayPath } from './gateway/http-gateway.ts'
import { listen, refuse } from './http-listen.ts'
import { Monitor } from '../node/monitor.ts'

export interface HttpOptions {
  readonly host: string
  readonly port: number
  readonly access: Access
  /** How long requests are still served after the shutdown has begun. */
  readonly drainMs: number
  readonly timeline?: TimelineSink
}

export interface ServedNode {
  readonly node: RunningNode
  readonly monitor: Monitor
  readonly port: number
  metrics(): Promise<string>
}

/** Starts a node with its HTTP port. The port opens first, so liveness probes pass while the node joins. */
export async function serveNode(
  app: unknown,
  options: StartOptions & { readonly logger: Logger },
  http: HttpOptions,
): Promise<ServedNode> {
  // Calls and reminders are retried on other nodes, so one missing `await` would end each node in turn.
  const { logger } = options
  process.on('unhandledRejection', (err) =>
    logger.error({ err }, 'unhandled promise rejection; look for a missing await'),
  )
  let served: ServedNode | undefined
  let appRoutes: HttpListener = (_, response) => refuse(response, 503, 'NODE_STOPPED', STARTING)
  const server = serverOf(
    () => served,
    () => appRoutes,
    http.access,
  )
  const port = await listen(server, http.host, http.port)
  let node: RunningNode | undefined
  try {
    node = await startNode(app, options, {
      opensLater: true,
      isDev: http.access === 'local',
      timeline: http.timeline,
    })
    const sockets = new AppSockets(node)
    appRoutes = await routesOf(node, sockets.server)
    markOwnServer(
      server,
      (request, socket, head) => !isGatewayPath(request) && sockets.upgrade(request, socket, head),
    )
    acceptClients(node, server, http.access === 'local')
    acceptSockets(node, server, http.access)
    closeWithSystem(node.system, server, { drainMs: http.drainMs })
    node.open()
    return (served = { node, port, monitor: new Monitor(node), metrics: metricsOf(node) })
  } catch (error) {
    server.close().closeAllConnections()
    await node?.stop()
    throw error
  }
}

/** The server that `troupe start` runs without a token, for tests. It does not listen. */
export async function unboundServer(
  node: RunningNode,
  onError: (error: unknown) => void,
): Promise<Server> {
  const routes = await routesOf(node, createServer())
  const served = { node, metrics: metricsOf(node) }
  return serverOf(
    () => served,
    () => routes,
    { token: undefined },
    onError,
  )
}

type Served = Pick<ServedNode, 'node' | 'metrics'> & Partial<Pick<ServedNode, 'monitor'>>

/** `current` returns undefined while the node starts. */
function serverOf(
  current: () => Served | undefined,
  appRoutes: () => HttpListener,
  access: Access,
  onError?: (error: unknown) => void,
): Server {
  const started = (): Served => {
    const served = current()
    if (served === undefined) throw new TroupeError('NODE_STOPPED', STARTING)
    return served
  }
  const backend: Backend = {
    isReady: () => current()?.node.isReady ?? false,
    now: () => current()?.node.timers.now() ?? Date.now(),
    call: (call) => started().node.callEncoded(call),
    ids: (...args) => started().node.ids(...args),
    inspect: (...args) => started().node.inspect(...args),
    page: (request) => started().node.page(request),
    repair: (request) => started().node.repair(request),
    gather: async (query) => (await started().monitor?.gather(query)) ?? [],
    metrics: () => started().metrics(),
    logError: (fields, phrase) => current()?.node.system.log.error(fields, phrase),
  }
  const ownRoutes = gateway(backend, access)
  return createServer(TIMEOUTS, (request, response) => {
    const fail = (err: unknown): void => {
      onError?.(err)
      const logId = randomUUID()
      backend.logError({ logId, err }, 'HTTP listener of the app failed')
      refuse(response, 500, 'INTERNAL', `internal error; search the log for ${logId}`)
    }
    try {
      const handled = (isGatewayPath(request) ? ownRoutes : appRoutes())(request, response)
      if (handled instanceof Promise) handled.catch(fail)
    } catch (error) {
      fail(error)
    }
  })
}

async function routesOf(node: RunningNode, upgrades: Server): Promise<HttpListener> {
  const routes = node.app.http === undefined ? noRoutes : await node.app.http(node, upgrades)
  if (typeof routes !== 'function') {
    throw new TroupeError(
      'INVALID_DEFINITION',
      'http(node) must return a request listener: an Express app, fastify.routing after fastify.ready(), or getRequestListener(hono.fetch)',
    )
  }
  return routes
}

/** Loads prom-client at the first scrape. Includes its default registry, where apps add their own series. */
function metricsOf({ system, name, workGauges }: RunningNode): () => Promise<string> {
  const create = async (): Promise<{ metrics(): Promise<string> }> => {
    const { Registry, collectDefaultMetrics, register: shared } = await import('prom-client')
    const { registerActorMetrics } = await import('@troupe/actor/prometheus')
    const register = new Registry()
    register.setDefaultLabels({ node_name: name })
    if (!shared.getSingleMetric('process_cpu_seconds_total')) collectDefaultMetrics({ register })
    registerActorMetrics(register, system)
    return {
      async metrics() {
        // An app that uses exemplars has switched to OpenMetrics, which allows one `# EOF` and no empty line.
        register.setContentType(shared.contentType)
        const [own, ofApp] = await Promise.all([register.metrics(), shared.metrics()])
        return own.replace(/# EOF\n$/, '') + ofApp.trimStart()
      },
    }
  }
  let registry: ReturnType<typeof create> | undefined
  return async () => {
    await workGauges.refresh()
    return (await (registry ??= create())).metrics()
  }
}

const noRoutes: HttpListener = ({ url }, response) => {
  if (url === '/') response.writeHead(302, { location: '_troupe/' }).end()
  else refuse(response, 404, 'NOT_FOUND', 'this app has no routes; add http(node) to defineApp')
}

/** Load balancers commonly reuse an idle connection for 60 s, and return 502 if it closes meanwhile. */
const TIMEOUTS = { requestTimeout: 60_000, keepAliveTimeout: 75_000 }
const STARTING = 'the node is starting; retry in a moment'
