import type { IncomingMessage, RequestListener } from 'node:http'
import type { Duplex } from 'node:stream'
import { type ClientOptions, WebSocket, WebSocketServer } from 'ws'
import { FRAME_BYTES_MAX } from '../links/protocol.ts'

// Upgrades HTTP requests to the WebSockets of cluster links.

const PATH = '/troupe'

/** Opens a cluster WebSocket to `origin`. */
export function requestWebSocket(origin: string, options: ClientOptions): WebSocket {
  return new WebSocket(origin + PATH, SUBPROTOCOL, {
    ...options,
    ...socketOptions(),
  })
}

export function webSocketServer(): WebSocketServer {
  return new WebSocketServer({
    noServer: true,
    clientTracking: false,
    ...socketOptions(),
    handleProtocols: (offered) => (offered.has(SUBPROTOCOL) ? SUBPROTOCOL : false),
  })
}

/** Returns the `ws` options for both client and server. */
function socketOptions() {
  return {
    perMessageDeflate: false,
    skipUTF8Validation: true,
    maxPayload: FRAME_BYTES_MAX,
    allowSynchronousEvents: true,
    ...LIMITS,
  }
}

/** Rejects a request without an upgrade. */
export const refusePlainHttp: RequestListener = (_request, response) => {
  response.writeHead(426, { 'content-type': 'text/plain', connection: 'close' })
  response.end('This port speaks the Troupe cluster protocol over WebSocket.\n')
}

/** Rejects an upgrade that is not a valid link request. Returns true if it did. */
export function refuseIfInvalid(request: IncomingMessage, socket: Duplex): boolean {
  const refusal = refusalOf(request, socket)
  if (refusal === undefined) return false
  const [status, text] = refusal
  const length = Buffer.byteLength(text)
  // Otherwise a client could keep the socket open indefinitely.
  socket.once('finish', () => socket.destroy())
  socket.end(
    `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: ${length}\r\n\r\n${text}`,
  )
  return true
}

/** Returns the HTTP status and message for an invalid link request. */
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
/**
 * Options that the types of `ws` lack. A proxy may split the largest frame into fragments of 1 KiB. `closeTimeout`
 * limits the closing handshake, in milliseconds.
 */
const LIMITS: object = {
  closeTimeout: 2_000,
  maxFragments: FRAME_BYTES_MAX / 1_024 + 1,
  maxPendingAutoPongs: 60,
}
