/** Accepts WebSockets at Troupe's paths of an HTTP server, and leaves other requests to their owners. */
import type { ActorSystem } from '@troupe/actor'
import type { IncomingMessage, Server } from 'node:http'
import type { Socket } from 'node:net'
import { type ServerOptions, WebSocket, WebSocketServer } from 'ws'
import { TroupeError } from '../errors.ts'
import { Close } from '../sockets/platform.ts'
import { intercept } from './intercept.ts'

export interface SocketRoute {
  readonly path: string
  readonly frameBytesMax: number
  /** Pings are not answered by default. */
  accept(socket: WebSocket, request: IncomingMessage): void
  /** The node is stopping. Further upgrades get a 503. */
  close(): void
}

/** Until the system terminates. False if the server has this path already. */
export function addSocketRoute(system: ActorSystem, server: Server, route: SocketRoute): boolean {
  const routes = routesOf.get(server) ?? routesOn(server)
  if (routes.open.has(route.path)) return false
  if (routes.open.size === 0) server.off('upgrade', routes.listener).on('upgrade', routes.listener)
  routes.open.add(route.path)
  const sockets = new WebSocketServer(optionsOf(route.frameBytesMax))
  routes.upgrades.set(route.path, (request, socket, head) => {
    const { headers } = request
    request.headers = { ...headers, [KEY]: request.headersDistinct[KEY]?.join() }
    sockets.handleUpgrade(request, socket, head, (accepted) => route.accept(accepted, request))
    request.headers = headers
  })
  system.coordinatedShutdown.addTask(
    'service-unbind',
    `close the connections of ${route.path}`,
    () => {
      sockets.close()
      route.close()
    },
  )
  void system.whenTerminated.then(() => {
    routes.open.delete(route.path)
    if (routes.open.size === 0) server.off('upgrade', routes.listener)
  })
  return true
}

/** On a node's own port, `toApp` gets the upgrades for other paths. Those that it declines are served as plain requests. */
export function markOwnServer(server: Server, toApp: Upgrade<boolean>): void {
  ownServers.set(server, toApp)
  if (!routesOf.has(server)) server.on('upgrade', routesOn(server).listener)
}

/** `name` is the public function that was given `server`. */
export function checkServer(server: Server, name: string): void {
  if (typeof server?.closeAllConnections === 'function') return
  const message = `${name} needs a node:http server: the result of app.listen() in Express, or fastify.server`
  throw new TroupeError('INVALID_SETTING', message)
}

type Upgrade<Result = void> = (request: IncomingMessage, socket: Socket, head: Buffer) => Result

interface Routes {
  /** The path of a stopped node stays, or its clients would send their tokens to a WebSocket of the app. */
  readonly upgrades: Map<string, Upgrade>
  /** The paths whose node runs. */
  readonly open: Set<string>
  readonly listener: Upgrade
}

function routesOn(server: Server): Routes {
  const upgrades = new Map<string, Upgrade>()
  const open = new Set<string>()
  const pathOf = ({ url }: IncomingMessage): string => url?.split('?')[0] ?? ''
  const listener: Upgrade = (request, socket, head) => {
    const upgrade = upgrades.get(pathOf(request))
    if (upgrade !== undefined) return upgrade(request, socket, head)
    const toOthers = ownServers.get(server) ?? toOtherListeners
    if (request.headers.upgrade === 'h2c' || !toOthers(request, socket, head))
      serveWithoutUpgrade(server, request, socket, head)
  }
  const toOtherListeners: Upgrade<boolean> = (_request, socket) => {
    if (server.listenerCount('upgrade') === 1) return false
    closeIfUnanswered(socket)
    return true
  }
  const claim: Upgrade<boolean> = (request, socket, head) => {
    const path = pathOf(request)
    if (open.has(path)) hideHandshake(request, socket)
    const isClaimed = !open.has(path) && (upgrades.has(path) || request.headers.upgrade === 'h2c')
    if (isClaimed) listener(request, socket, head)
    return isClaimed
  }
  if (!ownServers.has(server)) intercept(server, 'upgrade', claim)
  const routes = { upgrades, open, listener }
  routesOf.set(server, routes)
  return routes
}

/**
 * Lets the app's listeners log or refuse an upgrade, but not accept it. A `ws` server answers every upgrade that it
 * sees. It checks the key before its path and its hooks, so without the key it only sends a 400, which is dropped.
 */
function hideHandshake(request: IncomingMessage, socket: Socket): void {
  // An invalid key has to get that same reply.
  if (!/^[+/\dA-Za-z]{22}==$/.test(request.headers[KEY] ?? '')) return
  delete request.headers[KEY]
  const end = socket.end.bind(socket) as (...args: unknown[]) => Socket
  socket.end = (...args: unknown[]): Socket =>
    String(args[0]).endsWith('invalid Sec-WebSocket-Key header') ? socket : end(...args)
}

/**
 * A server with an upgrade listener no longer answers requests that merely offer an upgrade, as Java's
 * HttpClient and `curl --http2` do. This hands such a request back to it without the offer.
 */
export function serveWithoutUpgrade(
  server: Server,
  request: IncomingMessage,
  socket: Socket,
  head: Buffer,
): void {
  const lines = [
    `${request.method} ${request.url} HTTP/${request.httpVersion}`,
    'connection: close',
  ]
  for (const [name, values = []] of Object.entries(request.headersDistinct)) {
    if (name !== 'upgrade' && name !== 'connection')
      lines.push(...values.map((value) => `${name}: ${value}`))
  }
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]))
  server.emit('encrypted' in socket ? 'secureConnection' : 'connection', socket)
}

function closeIfUnanswered(socket: Socket): void {
  socket.on('error', () => socket.destroy())
  setTimeout(() => socket.bytesWritten === 0 && socket.destroy(), 30_000).unref()
}

function optionsOf(
  maxPayload: number,
): ServerOptions & { closeTimeout: number; maxFragments: number } {
  /** Adds a reason where `ws` closes with a bare code, and keeps each within the 123 bytes of a close frame. */
  class ExplainingSocket extends WebSocket {
    override close(code?: number, reason?: string | Buffer): void {
      if (code === undefined || Buffer.isBuffer(reason)) return super.close(code, reason)
      reason ??=
        code === Close.tooLarge
          ? `a frame is larger than ${maxPayload} bytes`
          : 'invalid WebSocket frame'
      super.close(code, reason.replaceAll(/[^ -~]/g, '?').slice(0, 123))
    }
  }
  return {
    noServer: true,
    clientTracking: false,
    autoPong: false,
    maxPayload,
    maxFragments: 64,
    closeTimeout: 2_000,
    WebSocket: ExplainingSocket as typeof WebSocket,
  }
}

const KEY = 'sec-websocket-key'
const ownServers = new WeakMap<Server, Upgrade<boolean>>()
const routesOf = new WeakMap<Server, Routes>()
