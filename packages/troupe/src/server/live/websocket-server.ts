import type { IncomingMessage, Server } from 'node:http'
import type { WebSocket } from 'ws'
import type { NodeContext } from '../../api/app.ts'
import { TroupeError } from '../../errors.ts'
import { type Access, FOREIGN_REQUEST, isLocalRequest, isSameToken } from '../access.ts'
import { RunningNode } from '../../node/running-node.ts'
import { corkBriefly } from '../../sockets/cork.ts'
import { Close } from '../../sockets/platform.ts'
import type { UpgradeOptions } from '../upgrade-options.ts'
import { addSocketRoute, applyUpgradeOptions, checkServer } from '../websocket-upgrades.ts'
import { FRAME_BYTES_MAX, LIVE_PATH, SERVICE_PATH } from '../../client/live-protocol.ts'
import { Session } from './session.ts'
import { type Entrance, Sessions, userEntrance } from './sessions.ts'

/** Like `serveLive(node, server)`, with options. */
export function serveLive(
  node: NodeContext,
  server: Server,
  options: UpgradeOptions | undefined,
): void
/**
 * Accepts users at `/_troupe/live` on your own HTTP or HTTPS server, until the node stops. `troupe dev` and `troupe
 * start` do this automatically.
 */
export function serveLive(node: NodeContext, server: Server): void
export function serveLive(node: NodeContext, server: Server, options?: UpgradeOptions): void {
  if (!(node instanceof RunningNode) || node.app.authenticate === undefined)
    throw new TroupeError(
      'INVALID_SETTING',
      'serveLive needs a node from start() whose app has authenticate',
    )
  checkServer(server, 'serveLive')
  applyUpgradeOptions(server, options)
  if (acceptUsers(node, server)) return
  throw new TroupeError('INVALID_SETTING', 'this server already accepts users; call serveLive once')
}

export function acceptSockets(node: RunningNode, server: Server, access: Access): void {
  acceptUsers(node, server)
  acceptServices(node, server, access)
}

export function acceptServices(node: RunningNode, server: Server, access: Access): boolean {
  const entrance: Entrance = {
    audience: access === 'local' ? 'Local' : 'Service',
    identify: async (token) =>
      access === 'local' || isSameToken(token, access.token ?? '') || undefined,
  }
  return addRoute(node, server, SERVICE_PATH, entrance, ({ headers }) => {
    if (access === 'local')
      return isLocalRequest(headers.host, headers.origin)
        ? undefined
        : [Close.forbidden, FOREIGN_REQUEST]
    return access.token === undefined
      ? [Close.notFound, 'the gateway is off; set TROUPE_TOKEN']
      : undefined
  })
}

/** Accepts users from any origin. This is safe because browsers never send the token automatically. */
function acceptUsers(node: RunningNode, server: Server): boolean {
  return addRoute(node, server, LIVE_PATH, userEntrance(node), () =>
    node.app.authenticate === undefined
      ? [Close.notFound, 'the app has no authenticate function, so it accepts no users']
      : undefined,
  )
}

function addRoute(
  node: RunningNode,
  server: Server,
  path: string,
  entrance: Entrance,
  refusalOf: (request: IncomingMessage) => readonly [code: number, reason: string] | undefined,
): boolean {
  const sessions = Sessions.of(node)
  return addSocketRoute(node.system, server, {
    path,
    frameBytesMax: FRAME_BYTES_MAX,
    timers: node.timers,
    accept(socket, request) {
      const session = sessionOn(socket, request, sessions, entrance)
      // Refuse clients only after the WebSocket upgrade, because browsers hide a failed upgrade's HTTP status from the
      // page.
      const refusal = refusalOf(request)
      if (refusal !== undefined) session.close(...refusal)
    },
    close() {
      for (const session of sessions.all) session.close(Close.goingAway, 'the node is stopping')
    },
  })
}

function sessionOn(
  socket: WebSocket,
  { socket: stream }: IncomingMessage,
  sessions: Sessions,
  entrance: Entrance,
): Session {
  const session = new Session(
    sessions,
    {
      send(frame, onSent) {
        corkBriefly(stream)
        socket.send(frame, onSent)
      },
      ping: () => socket.ping(),
      pause: (isPaused) => (isPaused ? socket.pause() : socket.resume()),
      close: (code, reason) => socket.close(code, reason),
      terminate() {
        // Flush the close frame, which may still be corked.
        stream.uncork()
        socket.terminate()
      },
    },
    entrance,
  )
  // Abort the connection if a frame arrives in many tiny chunks, because `ws` buffers each chunk with hundreds of bytes
  // of overhead.
  let spareChunks = SPARE_CHUNKS
  const completed = (): void => void (spareChunks = SPARE_CHUNKS)
  socket.on('message', completed).on('ping', completed).on('pong', completed)
  stream.prependListener('data', ({ length }: Buffer) => {
    session.read(length)
    spareChunks += length / CHUNK_BYTES_MIN - 1
    if (spareChunks < 0) session.abort('a frame arrives in too many small pieces')
  })
  socket.on('message', (frame: Buffer, isBinary) => {
    if (isBinary) session.close(Close.malformed, 'expected a text frame')
    else session.receive(frame.toString())
  })
  socket.on('ping', (payload) => {
    session.control(payload.length)
    if (socket.bufferedAmount === 0) socket.pong(payload)
  })
  socket.on('pong', (payload) => session.control(payload.length))
  socket.on('error', (error) => session.close(Close.malformed, error.message))
  socket.on('close', () => session.release())
  return session
}

const SPARE_CHUNKS = 128
/** The minimum average size of the chunks in which a frame arrives. It is under half of a full TCP segment. */
const CHUNK_BYTES_MIN = 256
