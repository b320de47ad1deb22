import { randomBytes } from 'node:crypto'
import type { IncomingMessage, Server } from 'node:http'
import type { Socket } from 'node:net'
import { type ServerOptions, WebSocket, WebSocketServer } from 'ws'
import type { NodeContext } from '../../app.ts'
import { TroupeError } from '../../errors.ts'
import { RunningNode } from '../../node/running-node.ts'
import { Close, EDGE_PATH, FRAME_BYTES_MAX } from '../protocol.ts'
import { Hub } from './hub.ts'
import { Session } from './session.ts'

/**
 * Accepts `troupe/edge` clients at `/_troupe/edge` of your own HTTP or HTTPS server, until the node stops.
 * `troupe dev` and `troupe start` do this by themselves.
 */
export function serveEdge(node: NodeContext, server: Server): void {
  if (!(node instanceof RunningNode) || node.app.edge === undefined)
    throw new TroupeError(
      'INVALID_SETTING',
      'serveEdge needs a node from start() whose app has the edge option',
    )
  if (typeof server?.closeAllConnections !== 'function')
    throw new TroupeError(
      'INVALID_SETTING',
      'serveEdge needs a node:http server: the result of app.listen() in Express, or fastify.server',
    )
  acceptClients(node, server, { isLocal: false, isShared: true })
}

interface Hosting {
  /** Accepts only loopback names as Host, against DNS rebinding. */
  readonly isLocal: boolean
  /** The user's own listeners may handle other upgrades. */
  readonly isShared: boolean
}

export function acceptClients(
  node: RunningNode,
  server: Server,
  { isLocal, isShared }: Hosting,
): void {
  const { edge } = node.app
  if (edge === undefined) return
  if (serving.has(server))
    throw new TroupeError(
      'INVALID_SETTING',
      'this server already accepts edge clients; call serveEdge once',
    )
  serving.add(server)
  const { origins = [], clientsMax = 10_000 } = edge
  const hub = new Hub(node.system, node.data, edge, randomBytes(6).toString('base64url'))
  const sockets = new WebSocketServer(SOCKET_OPTIONS)
  const sessions = new Set<Session>()

  const accept = (socket: WebSocket, request: IncomingMessage): void => {
    const session = new Session(hub, {
      authorize: (token) => edge.authorize({ token, request }, node),
      // Yields to the event loop, so that one large download does not delay the other clients.
      send: (frame, onSent) => socket.send(frame, () => setImmediate(onSent)),
      close: (code, reason) => socket.close(code, reason),
    })
    sessions.add(session)
    socket.on('message', (frame: Buffer, isBinary) => {
      if (isBinary) session.receive(frame)
      else session.close(Close.malformed, 'expected a binary frame')
    })
    socket.on('ping', (payload) => {
      if (session.admit() && socket.bufferedAmount === 0) socket.pong(payload)
    })
    socket.on('pong', () => session.admit())
    socket.on('error', (error) => session.close(Close.malformed, error.message))
    socket.on('close', () => {
      sessions.delete(session)
      session.release()
    })
    // Refused after the upgrade, because a page cannot see the status of a failed one.
    const { host = '', origin } = request.headers
    if (isLocal && !/^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i.test(host))
      session.close(
        Close.unauthorized,
        'a local cluster refuses a foreign Host; use localhost or 127.0.0.1',
      )
    else if (
      origin !== undefined &&
      ![`http://${host}`, `https://${host}`, ...origins].some(
        (each) => each === origin || each === '*',
      )
    )
      session.close(Close.unauthorized, "this page's origin is not listed in edge.origins")
    else if (hub.metrics.clients > clientsMax)
      session.close(Close.unavailable, `the node has reached edge.clientsMax (${clientsMax})`)
  }

  const onUpgrade = (request: IncomingMessage, socket: Socket, head: Buffer): void => {
    if (request.url?.split('?')[0] === EDGE_PATH)
      sockets.handleUpgrade(request, socket, head, accept)
    else if (
      !isShared ||
      server.listenerCount('upgrade') === 1 ||
      request.headers.upgrade === 'h2c'
    )
      serveWithoutUpgrade(server, request, socket, head)
    else closeIfUnanswered(socket)
  }
  server.on('upgrade', onUpgrade)
  node.system.coordinatedShutdown.addTask('service-unbind', 'close edge connections', () => {
    // Further upgrades get a 503.
    sockets.close()
    for (const session of sessions) session.close(Close.goingAway, 'the node is stopping')
  })
  void node.system.whenTerminated.then(() => {
    server.off('upgrade', onUpgrade)
    serving.delete(server)
  })
}

/**
 * A server with an upgrade listener no longer answers requests that merely offer an upgrade, as Java's
 * HttpClient and `curl --http2` do. This hands such a request back to it without the offer.
 */
function serveWithoutUpgrade(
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

/** Adds a reason where `ws` closes with a bare code, and keeps each within the 123 bytes of a close frame. */
class ExplainingSocket extends WebSocket {
  override close(code?: number, reason?: string | Buffer): void {
    if (code === undefined || Buffer.isBuffer(reason)) return super.close(code, reason)
    reason ??=
      code === Close.tooLarge
        ? `a frame is larger than ${FRAME_BYTES_MAX} bytes`
        : 'invalid WebSocket frame'
    super.close(code, reason.replaceAll(/[^ -~]/g, '?').slice(0, 123))
  }
}

const serving = new WeakSet<Server>()
const SOCKET_OPTIONS: ServerOptions & { closeTimeout: number; maxFragments: number } = {
  noServer: true,
  clientTracking: false,
  autoPong: false,
  maxPayload: FRAME_BYTES_MAX,
  maxFragments: 64,
  closeTimeout: 2_000,
  WebSocket: ExplainingSocket as typeof WebSocket,
}
