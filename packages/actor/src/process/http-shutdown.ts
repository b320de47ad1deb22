import type { ActorSystem } from '../api/actor-system.ts'
import { ActorError } from '../base/errors.ts'
import { timerTask, type TimerTask } from '../platform/platform.ts'
import { checkKnownOptions } from '../base/unknown-name.ts'

/**
 * The part of a `node:http` or `node:https` server that `closeWithSystem` uses. Frameworks expose their underlying
 * server.
 */
export interface HttpServer {
  /** Whether the server accepts connections. */
  readonly listening: boolean
  /** Stops accepting connections, and calls back when all have closed. */
  close(callback: () => void): unknown
  /** Closes idle keep-alive connections. */
  closeIdleConnections(): void
  /** Closes all connections. */
  closeAllConnections(): void
  /** Adds a request listener before the existing ones. */
  prependListener(
    event: 'request',
    listener: (request: unknown, response: HttpResponse) => void,
  ): unknown
  /** Adds a listener for protocol upgrades, usually to WebSocket. */
  prependListener(
    event: 'upgrade',
    listener: (request: UpgradeRequest, socket: UpgradedSocket) => void,
  ): unknown
  /** Calls `listener` before any listener is added. */
  on(event: 'newListener', listener: (event: string | symbol) => void): unknown
  /** Counts the upgrade listeners. */
  listenerCount(event: 'upgrade'): number
}

/** An HTTP upgrade request. @internal */
export interface UpgradeRequest {
  /** The headers. `upgrade` names the requested protocol. */
  readonly headers: { readonly upgrade?: string | undefined }
}

/** An upgraded connection, which the HTTP server no longer manages. @internal */
export interface UpgradedSocket {
  /** Sends bytes. */
  write(bytes: Uint8Array): unknown
  /** Closes the socket immediately. */
  destroy(): unknown
  /** Calls `listener` when the socket closes. */
  once(event: 'close', listener: () => void): unknown
}

/** An HTTP response in progress. @internal */
export interface HttpResponse {
  /** Whether it is too late for `setHeader`. */
  readonly headersSent: boolean
  /** Adds a header. */
  setHeader(name: string, value: string): unknown
  /** Calls `listener` when the response is sent or the client disconnects. */
  once(event: 'close', listener: () => void): unknown
}

/** Options for `closeWithSystem`. */
export interface CloseWithSystemOptions {
  /**
   * How long the server keeps accepting connections and requests while `GET /ready` already returns 503, in
   * milliseconds. Allow enough time for load balancers to notice. Default 5,000, which matches Node's keep-alive
   * timeout. Use 0 in tests. Ctrl-C (SIGINT) skips this wait, as does a downed node, whose responses could be stale.
   */
  readonly drainMs?: number
}

/**
 * Closes `server` gracefully when `system` shuts down, before entities move and actors stop. For `drainMs` it keeps
 * serving, but closes each connection after its next response, so that clients reconnect elsewhere. Then it stops
 * listening, closes idle connections, finishes pending requests, and sends close code 1001 to WebSockets of any
 * library. Remaining connections are destroyed shortly before the `service-requests-done` phase times out.
 *
 * Closing immediately would reset clients that are about to reuse a connection, and `server.close()` alone waits for as
 * long as clients keep using theirs.
 *
 * Throws INVALID_SETTING if `drainMs` is negative or not finite.
 */
export function closeWithSystem(
  system: ActorSystem,
  server: HttpServer,
  options: CloseWithSystemOptions = {},
): void {
  checkKnownOptions(options, { drainMs: true })
  const { drainMs = DRAIN_MS } = options
  if (!(drainMs >= 0 && drainMs < Infinity)) {
    throw new ActorError('INVALID_SETTING', `drainMs must be >= 0 ms, got ${drainMs}`)
  }
  const { coordinatedShutdown } = system
  const open = new Set<HttpResponse>()
  const upgraded = trackUpgradedSockets(server)
  let isGoing = false
  let closed: Promise<void> | undefined
  server.prependListener('request', (_request, response) => {
    open.add(response)
    if (isGoing) closeAfterResponse(response)
    response.once('close', () => {
      open.delete(response)
      if (closed !== undefined) server.closeIdleConnections()
    })
  })
  coordinatedShutdown.phaseTimeoutMin('service-unbind', drainMs + MARGIN_MS)
  coordinatedShutdown.addTask('service-unbind', 'take no more requests', async ({ reason }) => {
    isGoing = true
    for (const response of open) closeAfterResponse(response)
    // Ctrl-C comes from a developer's terminal, with no load balancer to wait for.
    const isAtOnce = reason === 'SIGINT' || coordinatedShutdown.isFailure
    if (server.listening && drainMs > 0 && !isAtOnce) {
      await new Promise<void>((resolve) => void startTimer(system, drainMs, resolve))
    }
    closed = new Promise((resolve) => server.close(() => resolve()))
    for (const [socket, protocol] of upgraded) {
      if (protocol?.toLowerCase() === 'websocket') socket.write(GOING_AWAY)
    }
  })
  coordinatedShutdown.addTask('service-requests-done', 'answer requests', async ({ timeoutMs }) => {
    const cutOff = startTimer(system, timeoutMs * TIMEOUT_SHARE, () => {
      const fields = { requests: open.size, upgraded: upgraded.size }
      system.log.warn(
        fields,
        'HTTP requests still open at the shutdown timeout; closing their connections',
      )
      server.closeAllConnections()
      for (const socket of upgraded.keys()) socket.destroy()
    })
    await closed
    system.platform.timers.cancel(cutOff)
  })
}

/**
 * Tracks upgraded sockets and their protocols, because the server waits for them but cannot close them. Listens only if
 * other upgrade listeners exist: without any, Node.js treats an upgrade as an ordinary request.
 */
function trackUpgradedSockets(server: HttpServer): ReadonlyMap<UpgradedSocket, string | undefined> {
  const sockets = new Map<UpgradedSocket, string | undefined>()
  let isListening = false
  const listen = (): void => {
    if (isListening) return
    isListening = true
    server.prependListener('upgrade', ({ headers }, socket) => {
      sockets.set(socket, headers.upgrade)
      socket.once('close', () => void sockets.delete(socket))
    })
  }
  if (server.listenerCount('upgrade') > 0) listen()
  server.on('newListener', (event) => {
    if (event === 'upgrade') listen()
  })
  return sockets
}

/** Closes the connection after this response. */
function closeAfterResponse(response: HttpResponse): void {
  if (!response.headersSent) response.setHeader('connection', 'close')
}

function startTimer({ platform }: ActorSystem, delayMs: number, fire: () => void): TimerTask {
  const timer: TimerTask = timerTask(fire)
  platform.timers.start(timer, delayMs)
  return timer
}

/**
 * A WebSocket close frame with code 1001. The WebSocket library handles the client's reply, and ends the connection.
 */
const GOING_AWAY = Uint8Array.of(0x88, 2, 1_001 >> 8, 1_001 & 0xff)
const DRAIN_MS = 5_000
/** The time allowed beyond `drainMs` for closing the port. */
const MARGIN_MS = 1_000
/** The fraction of the phase's timeout that pending requests may use. */
const TIMEOUT_SHARE = 0.9
