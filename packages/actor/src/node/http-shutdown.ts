import type { ActorSystem } from '../actor-system.ts'
import { ActorError } from '../errors.ts'
import { timerTask, type TimerTask } from '../platform.ts'
import { checkNames } from '../system/unknown-name.ts'

/** A server of `node:http` or `node:https`, as far as we need it; frameworks hand out theirs. */
export interface HttpServer {
  /** Whether it takes connections. */
  readonly listening: boolean
  /** Takes no further connections; calls back when none is left. */
  close(callback: () => void): unknown
  /** Ends those that wait for a next request. */
  closeIdleConnections(): void
  /** Ends all. */
  closeAllConnections(): void
  /** Hears of requests before those who answer them. */
  prependListener(
    event: 'request',
    listener: (request: unknown, response: HttpResponse) => void,
  ): unknown
  /** Hears of connections that become something else, a WebSocket mostly. */
  prependListener(
    event: 'upgrade',
    listener: (request: UpgradeRequest, socket: UpgradedSocket) => void,
  ): unknown
  /** Hears of listeners before they are added. */
  on(event: 'newListener', listener: (event: string | symbol) => void): unknown
  /** How many there are. */
  listenerCount(event: 'upgrade'): number
}

/** What a connection asks to become. */
export interface UpgradeRequest {
  /** `upgrade` names it. */
  readonly headers: { readonly upgrade?: string | undefined }
}

/** A connection that is none of the server any more. */
export interface UpgradedSocket {
  /** Sends bytes. */
  write(bytes: Uint8Array): unknown
  /** Cuts it off. */
  destroy(): unknown
  /** When it has ended. */
  once(event: 'close', listener: () => void): unknown
}

/** An answer that is being written. */
export interface HttpResponse {
  /** Whether it is too late for `setHeader`. */
  readonly headersSent: boolean
  /** Adds a header. */
  setHeader(name: string, value: string): unknown
  /** `close`: when it was sent, or its client has gone. */
  once(event: 'close', listener: () => void): unknown
}

/** How a server goes down with its system. */
export interface CloseWithSystemOptions {
  /**
   * For how long it goes on taking connections and requests, in milliseconds, while `GET /ready` says 503
   * already: as long as those who send requests need to notice. Default 5,000, which is also how long Node.js
   * keeps an idle connection open. 0: not at all, for tests. Ctrl-C (SIGINT) does not wait for it either, nor
   * does a node that its cluster has written off: what it would answer may be outdated.
   */
  readonly drainMs?: number
}

/**
 * Has `server` go down with `system`, in order, before entities move and actors stop. For `drainMs` it answers
 * as ever, but ends each connection with its next answer, so that clients open another one, elsewhere. Then it
 * takes no further connections, ends idle ones and answers the requests that it has. WebSockets are told to go
 * away then (1001), of whatever library they are. What is still open when the time of the phase
 * `service-requests-done` is nearly up is cut off.
 *
 * Closing a server at once resets clients that are just about to use their connection again; and
 * `server.close()` alone waits for as long as clients keep using the connections they have.
 *
 * Throws INVALID_SETTING when `drainMs` is no time.
 */
export function closeWithSystem(
  system: ActorSystem,
  server: HttpServer,
  options: CloseWithSystemOptions = {},
): void {
  checkNames(options, { drainMs: true })
  const { drainMs = DRAIN_MS } = options
  if (!(drainMs >= 0 && drainMs < Infinity)) {
    throw new ActorError('INVALID_SETTING', `drainMs must be >= 0 ms, got ${drainMs}`)
  }
  const { coordinatedShutdown } = system
  const open = new Set<HttpResponse>()
  const upgraded = upgradedSockets(server)
  let isGoing = false
  let closed: Promise<void> | undefined
  server.prependListener('request', (_request, response) => {
    open.add(response)
    if (isGoing) isLast(response)
    response.once('close', () => {
      open.delete(response)
      if (closed !== undefined) server.closeIdleConnections()
    })
  })
  coordinatedShutdown.phaseTimeoutMin('service-unbind', drainMs + MARGIN_MS)
  coordinatedShutdown.addTask('service-unbind', 'take no more requests', async ({ reason }) => {
    isGoing = true
    for (const response of open) isLast(response)
    // Somebody at a terminal sends the requests himself, and waits for his prompt.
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
    const cutOff = startTimer(system, timeoutMs * PATIENCE, () => {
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
 * The connections of `server` that have become something else, and what. It knows them no more, and yet waits
 * for their end. We listen only if others do: a request to upgrade that nobody hears is answered as any.
 */
function upgradedSockets(server: HttpServer): ReadonlyMap<UpgradedSocket, string | undefined> {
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

/** Its connection ends with it. */
function isLast(response: HttpResponse): void {
  if (!response.headersSent) response.setHeader('connection', 'close')
}

function startTimer({ platform }: ActorSystem, delayMs: number, fire: () => void): TimerTask {
  const timer: TimerTask = timerTask(fire)
  platform.timers.start(timer, delayMs)
  return timer
}

/** The frame that closes a WebSocket with code 1001. Its library answers the client's, and ends the connection. */
const GOING_AWAY = Uint8Array.of(0x88, 2, 1_001 >> 8, 1_001 & 0xff)
const DRAIN_MS = 5_000
/** What the phase has for closing the port. */
const MARGIN_MS = 1_000
/** Which part of its phase requests may take. */
const PATIENCE = 0.9
