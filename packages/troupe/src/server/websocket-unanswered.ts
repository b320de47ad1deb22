/** Closes upgrade requests that the app ignores, because Node.js applies no timeout to them. */
import { subscribe } from 'node:diagnostics_channel'
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'

/** Returns a function that checks whether the upgrade got a response. Call before passing the upgrade to the app. */
export function watchUpgrade(request: IncomingMessage, socket: Duplex): () => boolean {
  // The request of a test helper, such as Fastify's `injectWS`, has no socket.
  const connection = (request.socket ?? socket) as Socket
  // Remember the bytes written so far, because earlier requests may have used this connection.
  const { bytesWritten } = connection
  socket.on('error', () => socket.destroy())
  if (!isSubscribed) subscribe('http.server.response.finish', afterReply)
  isSubscribed = true
  upgraded.set(connection, socket)
  return () => bytesWritten === undefined || connection.bytesWritten !== bytesWritten
}

export function closeIfUnanswered(request: IncomingMessage, socket: Duplex): void {
  const isAnswered = watchUpgrade(request, socket)
  closeUnless(isAnswered, socket, ANSWER_MS)
}

/**
 * Closes a connection that has requested an upgrade, unless the app reads from it within `READ_MS` of an HTTP response.
 * The response alone does not prove that the upgrade was handled, because it may belong to an earlier pipelined
 * request.
 */
function afterReply(message: unknown): void {
  const socket = upgraded.get((message as { socket: Socket }).socket)
  if (socket !== undefined) closeUnless(() => socket.readableFlowing !== null, socket, READ_MS)
}

function closeUnless(isInUse: () => boolean, socket: Duplex, delayMs: number): void {
  setTimeout(() => isInUse() || socket.destroy(), delayMs).unref()
}

const upgraded = new WeakMap<Socket, Duplex>()
let isSubscribed = false

const ANSWER_MS = 30_000
const READ_MS = 2_000
