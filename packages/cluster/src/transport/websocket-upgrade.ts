import type { IncomingMessage, RequestListener } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type ClientOptions, WebSocket, WebSocketServer } from 'ws'
import { FRAME_BYTES_MAX } from '../links/protocol.ts'

// From an HTTP request to a WebSocket.

/**
 * Reverse HTTP (draft-lentczner-rhttp-00): after this upgrade requests travel from the one who was dialled
 * to the one who has dialled.
 *
 * Nodes of release 0.1.0 dial with it, so it is still accepted. This node never asks for it.
 */
export const REVERSE_HTTP = 'PTTH/1.0'

const PATH = '/troupe'

/** Asks for a WebSocket at `origin`. */
export function requestWebSocket(origin: string, options: ClientOptions): WebSocket {
  return new WebSocket(origin + PATH, SUBPROTOCOL, {
    ...options,
    ...socketOptions(),
  })
}

/** Grants a request for reverse HTTP, and asks for a WebSocket the other way. */
export function requestBack(socket: Socket): WebSocket {
  const granted = ['HTTP/1.1 101 Switching Protocols', 'Connection: Upgrade']
  socket.write([...granted, `Upgrade: ${REVERSE_HTTP}`, '\r\n'].join('\r\n'))
  // `ws` hands the signal on to the request, whose types it does not know. Its own timeout would
  // only end silence.
  const inTime: object = { signal: AbortSignal.timeout(REQUEST_BACK_TIMEOUT_MS) }
  const options = { ...inTime, createConnection: () => socket }
  return requestWebSocket('ws://dialler', options)
}

export function webSocketServer(): WebSocketServer {
  return new WebSocketServer({
    noServer: true,
    clientTracking: false,
    ...socketOptions(),
    handleProtocols: (offered) => (offered.has(SUBPROTOCOL) ? SUBPROTOCOL : false),
  })
}

/** What both ends of a WebSocket are told. */
function socketOptions() {
  return {
    perMessageDeflate: false,
    skipUTF8Validation: true,
    maxPayload: FRAME_BYTES_MAX,
    allowSynchronousEvents: true,
    ...LIMITS,
  }
}

/** The answer to who does not ask for an upgrade. */
export const answerPlainly: RequestListener = (_request, response) => {
  response.writeHead(426, { 'content-type': 'text/plain', connection: 'close' })
  response.end('This port speaks the Troupe cluster protocol over WebSocket.\n')
}

/** Turns away a request that is not for a link, and tells whether it was one. */
export function isRefused(request: IncomingMessage, socket: Duplex): boolean {
  const refusal = refusalOf(request, socket)
  if (refusal === undefined) return false
  const [status, text] = refusal
  const length = Buffer.byteLength(text)
  // Otherwise a stranger that does not close its end would keep the socket for ever.
  socket.once('finish', () => socket.destroy())
  socket.end(
    `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: ${length}\r\n\r\n${text}`,
  )
  return true
}

/** Why a request to open a link is turned away, as status and sentence. */
function refusalOf(
  { url, headers, socket: connection }: IncomingMessage,
  socket: Duplex,
): readonly [status: string, text: string] | undefined {
  if (url !== PATH) return ['404 Not Found', `the cluster endpoint is ${PATH}`]
  if (headers.origin !== undefined)
    return ['403 Forbidden', 'requests with an Origin header are refused']
  // The HTTP server of Node.js still uses the connection for an earlier reply, or in version 26 for the body.
  // An assertion of Node.js would end the process if a link used it too.
  if (connection.bytesWritten > 0 || socket !== connection)
    return ['400 Bad Request', 'the upgrade must be the first request, and have no body']
  if (headers.upgrade === REVERSE_HTTP) return undefined
  if (headers['sec-websocket-version'] !== '13') {
    return ['400 Bad Request', 'version 13 of WebSocket expected']
  }
  const offered = headers['sec-websocket-protocol'] ?? ''
  if (!offered.split(',').some((each) => each.trim() === SUBPROTOCOL)) {
    return ['400 Bad Request', `subprotocol ${SUBPROTOCOL} expected`]
  }
  return undefined
}

const SUBPROTOCOL = 'troupe.v1'
/** How long a dialler may take to answer our request. */
const REQUEST_BACK_TIMEOUT_MS = 5_000
/**
 * Frames are sent whole, so that more than a few fragments are no node's. `closeTimeout`: how long a peer
 * may leave the closing handshake unanswered, in milliseconds. Newer than their types.
 */
const LIMITS: object = { closeTimeout: 2_000, maxFragments: 64, maxPendingAutoPongs: 60 }
