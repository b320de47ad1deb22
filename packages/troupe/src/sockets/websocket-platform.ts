import type { Socket } from 'node:net'
import type { WebSocket as NodeWebSocket } from 'ws'
import { corkBriefly } from './cork.ts'
import type { ClientSocket, SocketEvents, SocketPlatform } from './platform.ts'

const host = globalThis as unknown as Partial<EventTarget> & {
  WebSocket?: typeof NodeWebSocket
  process?: { versions?: { node?: string } }
}

/**
 * Returns the platform for browsers and Node.js. Bundlers replace `ws` with its browser stub.
 *
 * With `isWeak`, timers and sockets do not keep the process alive. `hint` is appended to connection errors.
 */
export function hostPlatform(hint: string, isWeak: boolean): SocketPlatform {
  return {
    after(delayMs, callback) {
      const timer = setTimeout(callback, delayMs)
      if (isWeak) timer.unref?.()
      return () => clearTimeout(timer)
    },
    elapsed: () => performance.now(),
    random: () => Math.random(),
    secret,
    connect: (url, events) => connect(url, events, hint, isWeak),
    watchNetwork(listener) {
      const events = ['online', 'offline']
      for (const event of events) host.addEventListener?.(event, listener)
      return () => events.forEach((event) => host.removeEventListener?.(event, listener))
    },
  }
}

/** Returns 128 random bits, in hexadecimal. */
export function secret(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) =>
    n.toString(16).padStart(8, '0'),
  ).join('')
}

/** The class from `ws`. It is loaded on demand, so that a program without connections does not load that package. */
let WsSocket: typeof NodeWebSocket | undefined

/** Loads `ws` in advance if needed, so that a later `connect` throws synchronously for an invalid URL. */
export async function loadSocket(isWeak: boolean): Promise<void> {
  if (needsWs(isWeak)) WsSocket ??= (await import('ws')).default
}

/**
 * Checks whether `ws` is needed: the built-in WebSocket may be missing, and it lacks the `unref` that `isWeak`
 * requires.
 */
function needsWs(isWeak: boolean): boolean {
  return host.WebSocket === undefined || (isWeak && host.process?.versions?.node !== undefined)
}

function connect(url: string, events: SocketEvents, hint: string, isWeak: boolean): ClientSocket {
  const usesWs = needsWs(isWeak)
  const fail = ({ message }: { readonly message?: string }): void => {
    // Only `ws` reports the HTTP status of a refused upgrade. Without `ws`, any connection failure could have been a
    // 404.
    const mayBeNotFound = !usesWs || message?.endsWith('response: 404') === true
    events.close(
      1006,
      `${message || 'connection failed'}; ${hint}${mayBeNotFound ? EXCLUSIVE_HINT : ''}`,
    )
  }
  const Socket = usesWs ? WsSocket : host.WebSocket
  if (Socket === undefined) {
    let [opened, isClosed]: [ClientSocket | undefined, boolean] = [undefined, false]
    loadSocket(isWeak)
      .then(() => (opened = isClosed ? undefined : connect(url, events, hint, isWeak)))
      .catch(fail)
    return {
      send: (frame) => opened?.send(frame),
      close() {
        isClosed = true
        opened?.close()
      },
    }
  }
  let stream: Parameters<typeof corkBriefly>[0] | undefined
  const options: NodeWebSocket.ClientOptions = {
    // Nodes never accept compression, so `ws` need not offer it.
    perMessageDeflate: false,
    finishRequest(request) {
      if (isWeak) request.once('socket', (dialed) => (stream = dialed.unref()))
      request.end()
    },
  }
  if (!usesWs) unrefEdgeSockets()
  const socket = usesWs ? new Socket(url, options) : new Socket(url)
  socket.binaryType = 'arraybuffer'
  socket.addEventListener('open', () => events.open())
  socket.addEventListener('message', ({ data }) =>
    events.frame(typeof data === 'string' ? data : new Uint8Array(data as ArrayBuffer)),
  )
  socket.addEventListener('close', ({ code, reason }) => events.close(code, reason))
  socket.addEventListener('error', fail)
  return {
    send(frame) {
      if (stream !== undefined) corkBriefly(stream)
      socket.send(frame)
    },
    close() {
      stream?.uncork()
      // Terminate, because a closing handshake with an unreachable node would keep Node.js alive.
      if (socket.terminate) socket.terminate()
      else socket.close()
    },
  }
}

let isUnrefSubscribed = false

/**
 * Lets Node.js exit while an edge client's built-in WebSocket awaits the peer's close, which has no timeout. An open connection still
 * keeps the process alive, through its heartbeat timer. `ws` could terminate the socket instead, but it ignores the
 * process's proxy, and bundles may lack it.
 */
function unrefEdgeSockets(): void {
  if (isUnrefSubscribed) return
  isUnrefSubscribed = true
  globalThis.process
    ?.getBuiltinModule?.('node:diagnostics_channel')
    .subscribe('undici:client:sendHeaders', (message) => {
      const { request, socket } = message as { request: { path: string }; socket: Socket }
      if (request.path.endsWith('/_troupe/edge')) socket.unref()
    })
}

const EXCLUSIVE_HINT =
  '. If the server replies 404, as @fastify/websocket does, pass { exclusive: true } to serveGateway, serveLive or serveEdge'
