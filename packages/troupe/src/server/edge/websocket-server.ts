import { randomBytes } from 'node:crypto'
import type { IncomingMessage, Server } from 'node:http'
import type { WebSocket } from 'ws'
import type { NodeContext } from '../../api/app.ts'
import { TroupeError } from '../../errors.ts'
import { isLoopbackHost } from '../access.ts'
import { RunningNode } from '../../node/running-node.ts'
import type { UpgradeOptions } from '../upgrade-options.ts'
import { addSocketRoute, applyUpgradeOptions, checkServer } from '../websocket-upgrades.ts'
import { Close, EDGE_PATH, FRAME_BYTES_MAX } from '../../edge/protocol.ts'
import { Hub } from './hub.ts'
import { Session } from './session.ts'

/** Like `serveEdge(node, server)`, with options. */
export function serveEdge(
  node: NodeContext,
  server: Server,
  options: UpgradeOptions | undefined,
): void
/**
 * Accepts `troupe/edge` clients at `/_troupe/edge` on your own HTTP or HTTPS server, until the node stops. `troupe dev`
 * and `troupe start` do this automatically.
 */
export function serveEdge(node: NodeContext, server: Server): void
export function serveEdge(node: NodeContext, server: Server, options?: UpgradeOptions): void {
  if (!(node instanceof RunningNode) || node.app.edge === undefined)
    throw new TroupeError(
      'INVALID_SETTING',
      'serveEdge needs a node from start() whose app has the edge option',
    )
  checkServer(server, 'serveEdge')
  applyUpgradeOptions(server, options)
  acceptClients(node, server, false)
}

/** Accepts edge clients. With `isLocal`, the Host header must be loopback, to prevent DNS rebinding. */
export function acceptClients(node: RunningNode, server: Server, isLocal: boolean): void {
  const { edge } = node.app
  if (edge === undefined) return
  const { origins = [], clientsMax = 10_000 } = edge
  const hub = new Hub(node.system, node.data, edge, randomBytes(6).toString('base64url'))
  const sessions = new Set<Session>()

  const accept = (socket: WebSocket, request: IncomingMessage): void => {
    const session = new Session(hub, {
      authorize: (token) => edge.authorize({ token, request }, node),
      // `setImmediate` yields to the event loop, so that one large download does not delay the other clients.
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
    // Refuse clients only after the WebSocket upgrade, because browsers hide a failed upgrade's HTTP status from the
    // page.
    const { host = '', origin } = request.headers
    if (isLocal && !isLoopbackHost(host))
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

  const close = (): void => {
    for (const session of sessions) session.close(Close.goingAway, 'the node is stopping')
  }
  if (
    addSocketRoute(node.system, server, {
      path: EDGE_PATH,
      frameBytesMax: FRAME_BYTES_MAX,
      timers: node.timers,
      accept,
      close,
    })
  )
    return
  throw new TroupeError(
    'INVALID_SETTING',
    'this server already accepts edge clients; call serveEdge once',
  )
}
