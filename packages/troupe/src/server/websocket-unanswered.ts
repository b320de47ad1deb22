/** Finds the upgrades that the app has ignored. Node.js applies none of its timeouts to their connections. */
import { subscribe } from 'node:diagnostics_channel'
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'

/** Call it before the app gets an upgrade. The result tells whether the connection has been written to since. */
export function watchUpgrade(request: IncomingMessage, socket: Duplex): () => boolean {
  // The request of a test helper, such as Fastify's `injectWS`, has no socket.
  const connection = (request.socket ?? socket) as Socket
  // Earlier requests may have used this connection.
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

/** The late reply to a pipelined request looks like an answer. If the app has accepted the upgrade, it also reads. */
function afterReply(message: unknown): void {
  const socket = upgraded.get((message as { socket: Socket }).socket)
  if (socket !== undefined) closeUnless(() => socket.readableFlowing !== null, socket, READ_MS)
}

function closeUnless(isInUse: () => boolean, socket: Duplex, delayMs: number): void {
  setTimeout(() => isInUse() || socket.destroy(), delayMs).unref()
}

/** By connection. */
const upgraded = new WeakMap<Socket, Duplex>()
let isSubscribed = false

const ANSWER_MS = 30_000
const READ_MS = 2_000
