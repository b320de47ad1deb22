import { closeWithSystem, type Logger } from '@troupe/actor'
import { randomUUID } from 'node:crypto'
import { createServer, type Server } from 'node:http'
import type { HttpListener } from '../api/app.ts'
import { acceptClients } from './edge/websocket-server.ts'
import type { TimelineSink } from '../entity/timeline/types.ts'
import { TroupeError } from '../errors.ts'
import { acceptSockets } from './live/websocket-server.ts'
import type { NodeOptions, RunningNode } from '../node/running-node.ts'
import { AppSockets } from './websocket-app-routes.ts'
import { markOwnServer } from './websocket-upgrades.ts'
import { type Launched, startNode, type StartOptions } from '../node/start.ts'
import { reportSlowStart } from '../node/start-wait.ts'
import type { Access } from './access.ts'
import { gateway, isGatewayPath } from './gateway/http-gateway.ts'
import { listen, refuse } from './http-listen.ts'
import { backendOf, type Served, servedOf, shedsRequest, STARTING } from './gateway/node-backend.ts'
import { metricsOf } from './gateway/metrics-page.ts'
import { keepTicksFast } from './fast-ticks.ts'

keepTicksFast()

export interface HttpOptions extends Pick<NodeOptions, 'allocation' | 'code'> {
  readonly host: string
  readonly port: number
  readonly access: Access
  /**
   * How long requests are still served after a shutdown has begun, unless SIGINT or a failure caused the shutdown.
   * After SIGTERM, this is also the longest wait for running tasks.
   */
  readonly drainMs: number
  readonly keepAliveMs?: number
  readonly timeline?: TimelineSink
  readonly launched?: Launched
  /** The error with which each load of a stored actor fails. */
  readonly loadRefusal?: Error | undefined
}

export interface ServedNode extends Required<Served> {
  readonly port: number
}

/** Starts a node with its HTTP port. The port opens first, so liveness probes pass while the node joins. */
export async function serveNode(
  app: unknown,
  options: StartOptions & { readonly logger: Logger },
  http: HttpOptions,
): Promise<ServedNode> {
  // Log unhandled rejections instead of crashing. Calls are retried on other nodes, so one missing `await` could
  // otherwise crash every node.
  const { logger } = options
  process.on('unhandledRejection', (err) =>
    logger.error({ err }, 'unhandled promise rejection; look for a missing await'),
  )
  let served: ServedNode | undefined
  let node: RunningNode | undefined
  let starting: RunningNode | undefined
  let appRoutes: HttpListener = (_, response) => refuse(response, 503, 'NODE_STOPPED', STARTING)
  const server = serverOf(
    () => served,
    () => appRoutes,
    http.access,
    { starting: () => starting },
  )
  if (http.keepAliveMs !== undefined) server.keepAliveTimeout = http.keepAliveMs
  const port = await listen(server, http.host, http.port)
  try {
    node = await startNode(app, options, {
      opensLater: true,
      launched: http.launched,
      timeline: http.timeline,
      drainMs: http.drainMs,
      allocation: http.allocation,
      code: http.code,
      loadRefusal: http.loadRefusal,
      onCreated: (created) => void (starting = created),
    })
    const sockets = new AppSockets(node)
    node.appStep = 'http'
    appRoutes = await routesOf(node, sockets.server).finally(reportSlowStart(node))
    node.appStep = undefined
    markOwnServer(server, sockets)
    acceptClients(node, server, http.access === 'local')
    acceptSockets(node, server, http.access)
    closeWithSystem(node.system, server, { drainMs: http.drainMs })
    node.open()
    return (served = { ...servedOf(node), port })
  } catch (error) {
    server.close().closeAllConnections()
    await node?.stop()
    throw error
  }
}

/** Creates the HTTP server of `troupe start` for tests. The server has no token, and does not listen. */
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
    { onError },
  )
}

interface ServerHooks {
  readonly starting?: () => RunningNode | undefined
  readonly onError?: (error: unknown) => void
}

function serverOf(
  current: () => Served | undefined,
  appRoutes: () => HttpListener,
  access: Access,
  { starting, onError }: ServerHooks,
): Server {
  const backend = backendOf(current, starting)
  const ownRoutes = gateway(backend, access)
  return createServer(TIMEOUTS, (request, response) => {
    const fail = (err: unknown): void => {
      onError?.(err)
      const logId = randomUUID()
      backend.logError({ logId, err }, 'HTTP listener of the app failed')
      refuse(response, 500, 'INTERNAL', `internal error; search the log for ${logId}`)
    }
    const isOwn = isGatewayPath(request)
    const node = current()?.node
    if (!isOwn && node !== undefined && shedsRequest(node, response)) return
    try {
      const handled = (isOwn ? ownRoutes : appRoutes())(request, response)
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

const noRoutes: HttpListener = ({ url }, response) => {
  if (url === '/') response.writeHead(302, { location: '_troupe/' }).end()
  else refuse(response, 404, 'NOT_FOUND', 'this app has no routes; add http(node) to defineApp')
}

/** Load balancers commonly reuse idle connections for 60 s, so a shorter keep-alive would cause 502s. */
const TIMEOUTS = { keepAliveTimeout: 75_000 }
