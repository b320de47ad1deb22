import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Link, LinkHandlers, Listener, Network } from '@troupe/actor'
import { WebSocket } from 'ws'
import { HANDSHAKE_FRAME_BYTES_MAX, HANDSHAKE_FRAMES } from '../links/protocol.ts'
import { formatAddress } from '../node-address.ts'
import type { TlsSettings } from '../security-settings.ts'
import { PendingConnections } from '../security/pending-connections.ts'
import type { BusyPoll } from './busy-poll.ts'
import {
  tlsOptions,
  tlsClientOptions,
  withTlsHint,
  tlsRefusalReason,
} from './websocket-certificates.ts'
import { reasonOf, TlsLink, WebSocketLink } from './websocket-link.ts'
import {
  refusePlainHttp,
  refuseIfInvalid,
  requestWebSocket,
  webSocketServer,
} from './websocket-upgrade.ts'

/**
 * Creates a network of WebSocket links, with one binary message per frame and no compression.
 *
 * The server accepts only cluster links: a plain HTTP request gets 426, and an upgrade with an Origin header, as from a
 * browser, gets 403. Timeouts are short, because a real node sends its request within seconds. With `tls`, both ends
 * must present a certificate first.
 */
export function webSocketNetwork(
  tls?: TlsSettings,
  poll?: BusyPoll,
  onRefused?: OnRefused,
): WebSocketNetwork {
  let current = tls
  let server: Server | undefined
  return {
    async listen(host, port, onLink) {
      server = serverFor(current)
      const own = port === 0 && (await isClusterWorker()) ? await freePort(host) : port
      return await listen(server, host, own, onLink, poll, onRefused)
    },
    connect: (host, port, handlers) => dial(host, port, handlers, current, poll),
    reloadTls(next) {
      const secure = server as TlsServer | undefined
      secure?.setSecureContext(tlsOptions(next))
      current = next
    },
  }
}

export interface WebSocketNetwork extends Network {
  /** Replaces the certificates for new links. Requires a network created with `tls`. */
  reloadTls(tls: TlsSettings): void
}

/** Called for a connection that is refused before it becomes a link, such as for its certificate. */
export type OnRefused = (remote: string, reason: string) => void

/** Opens a link, without a timeout: the caller closes a link that takes too long. */
function dial(
  host: string,
  port: number,
  handlers: LinkHandlers,
  tls: TlsSettings | undefined,
  poll: BusyPoll | undefined,
): Link {
  const address = formatAddress(host, port)
  const link = new WebSocketLink(address, poll)
  link.attach(handlers)
  try {
    if (tls === undefined) link.bindSocket(requestWebSocket(`ws://${address}`, {}))
    else {
      // `ws` passes these options to `tls.connect`, although its types do not declare them.
      const webSocket = requestWebSocket(`wss://${address}`, tlsClientOptions(host, tls) as object)
      link.bindSocket(webSocket, (error) => withTlsHint(reasonOf(error), tls))
    }
  } catch (error) {
    // The address may not form a valid URL. Defer the failure until the caller has the link.
    queueMicrotask(() => link.close(1011, reasonOf(error)))
  }
  return link
}

function listen(
  server: Server,
  host: string,
  port: number,
  onLink: (link: Link) => void,
  poll: BusyPoll | undefined,
  onRefused: OnRefused | undefined,
): Promise<Listener> {
  const pending = limitPendingConnections(server)
  const sockets = webSocketServer()
  const accepted = new Set<WebSocket>()
  const accept = (webSocket: WebSocket, socket: Socket): void => {
    const link = acceptedLink(socket, poll)
    accepted.add(webSocket)
    webSocket.on('close', () => accepted.delete(webSocket))
    webSocket.on('error', () => {})
    pending.remove(remoteAddressOf(socket))
    link.bindSocket(webSocket)
    onLink(link)
    limitHandshakeBytes(link, webSocket, socket)
  }
  server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => socket.destroy())
    try {
      if (refuseIfInvalid(request, socket)) return
      sockets.handleUpgrade(request, socket, head, (webSocket) => accept(webSocket, request.socket))
    } catch (error) {
      onRefused?.(remoteAddressOf(request.socket), reasonOf(error))
      socket.destroy()
    }
  })
  server.on('tlsClientError', (error: Error, socket: TLSSocket) => {
    const reason = tlsRefusalReason(error, socket)
    if (reason !== undefined) onRefused?.(remoteAddressOf(socket), reason)
  })
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, host, () => {
      server.off('error', reject)
      server.on('error', () => {})
      resolve({
        host,
        port: (server.address() as AddressInfo).port,
        close: () => closeServer(server, accepted),
      })
    })
  })
}

/** Only a child process can be a worker of `node:cluster`, so other processes need not load that module. */
async function isClusterWorker(): Promise<boolean> {
  return process.send !== undefined && (await import('node:cluster')).default.isWorker
}

/**
 * Finds a port for a worker of `node:cluster`, because all workers would share port 0, and so one address. The worker
 * still listens through the primary, which may await its `listening` event in a reload.
 */
async function freePort(host: string): Promise<number> {
  const probe = createServer().listen({ port: 0, host, exclusive: true })
  await once(probe, 'listening')
  const { port } = probe.address() as AddressInfo
  await once(probe.close(), 'close')
  return port
}

function serverFor(tls: TlsSettings | undefined): Server {
  const times = {
    headersTimeout: 5_000,
    requestTimeout: 10_000,
    connectionsCheckingInterval: 1_000,
    maxHeaderSize: 8_192,
    // An idle inbound link sends nothing, so only TCP keep-alive can detect a vanished peer.
    keepAlive: true,
    keepAliveInitialDelay: 60_000,
  }
  const server =
    tls === undefined
      ? createServer(times, refusePlainHttp)
      : createTlsServer(
          {
            ...times,
            ...tlsOptions(tls),
            requestCert: true,
            rejectUnauthorized: true,
            handshakeTimeout: 5_000,
          },
          refusePlainHttp,
        )
  server.maxConnections = CONNECTIONS_MAX
  return server
}

/** Limits the anonymous connections that have not yet upgraded to a link. They also time out within seconds. */
function limitPendingConnections(server: Server): PendingConnections<string> {
  const sockets = new Map<string, Socket>()
  const pending = new PendingConnections<string>(PENDING_LIMITS, (key) =>
    sockets.get(key)?.destroy(),
  )
  server.on('connection', (socket: Socket) => {
    const key = remoteAddressOf(socket)
    sockets.set(key, socket)
    pending.add(key, socket.remoteAddress ?? 'unknown')
    socket.once('close', () => {
      sockets.delete(key)
      pending.remove(key)
    })
  })
  return pending
}

/** Returns the remote address, which identifies both a TCP socket and its TLS wrapper. */
function remoteAddressOf(socket: Socket): string {
  return formatAddress(socket.remoteAddress ?? 'unknown', socket.remotePort ?? 0)
}

function acceptedLink(socket: Socket, poll: BusyPoll | undefined): WebSocketLink {
  const remote = remoteAddressOf(socket)
  if (!(socket instanceof TLSSocket)) return new WebSocketLink(remote, poll)
  return new TlsLink(remote, poll, socket.getPeerX509Certificate())
}

/**
 * Keeps an unauthenticated peer from making the node buffer a full-size frame. `ws` has one fixed limit per
 * socket, so bytes are counted here until the link has survived the last frame of the handshake.
 */
function limitHandshakeBytes(link: Link, webSocket: WebSocket, socket: Socket): void {
  let frames = 0
  let bytes = 0
  let isAuthenticated = false
  const refuse = (): void => link.close(1009, 'handshake too large')
  const beforeFrame = (frame: Buffer): void => {
    if (frame.length > HANDSHAKE_FRAME_BYTES_MAX) refuse()
  }
  const afterFrame = (): void => {
    if (++frames < HANDSHAKE_FRAMES || webSocket.readyState !== WebSocket.OPEN) return
    isAuthenticated = true
    webSocket.off('message', beforeFrame).off('message', afterFrame)
    socket.off('data', afterChunk)
  }
  // Runs after `ws` has emitted the frames in the chunk, which may end the handshake.
  const afterChunk = (chunk: Buffer): void => {
    bytes += chunk.length
    if (isAuthenticated || bytes <= HANDSHAKE_BYTES_MAX) return
    refuse()
    // A reset could discard the close frame. The close timeout destroys the socket.
    webSocket.pause()
    socket.end()
  }
  webSocket.prependListener('message', beforeFrame).on('message', afterFrame)
  socket.on('data', afterChunk)
}

function closeServer(server: Server, accepted: ReadonlySet<WebSocket>): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve())
    for (const each of accepted) each.terminate()
    server.closeAllConnections()
  })
}

const HANDSHAKE_BYTES_MAX = 16 * HANDSHAKE_FRAME_BYTES_MAX
const CONNECTIONS_MAX = 4_096
/** The limits on connections that have not yet upgraded to a link. */
const PENDING_LIMITS = { total: 1_024, perAddress: 128 }
