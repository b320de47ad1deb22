import type { ActorSystem } from '@troupe/actor'
import type { Timers } from '../timers.ts'

/**
 * Warns once if the host has closed its HTTP server, and that close is waiting for the WebSockets at `path`. It closes
 * no socket, because a host may be draining them. It polls, because Node.js emits `close` only after the last socket.
 */
export class CloseWatch {
  readonly #system: ActorSystem
  readonly #server: { readonly listening: boolean }
  readonly #path: string
  readonly #timers: Timers
  #sockets = 0
  #isPolling = false

  constructor(
    system: ActorSystem,
    timers: Timers,
    server: { readonly listening: boolean },
    path: string,
  ) {
    this.#system = system
    this.#server = server
    this.#path = path
    this.#timers = timers
  }

  add(socket: { once(event: 'close', listener: () => void): unknown }): void {
    // A server that only gets upgrades from another one never listens, and has no close that could wait.
    if (!this.#server.listening) return
    this.#sockets++
    socket.once('close', () => this.#sockets--)
    if (!this.#isPolling) void this.#poll()
  }

  async #poll(): Promise<void> {
    const { coordinatedShutdown, log } = this.#system
    this.#isPolling = true
    let closedMs = 0
    while (
      this.#sockets > 0 &&
      coordinatedShutdown.reason === undefined &&
      !this.#timers.isStopped
    ) {
      if (this.#server.listening) closedMs = 0
      else if (closedMs >= WARN_AFTER_MS) {
        log.warn(
          { path: this.#path, sockets: this.#sockets },
          "HTTP server is closing, but waits for Troupe's WebSockets, which stay open until the node stops. Await node.stop() before closing the server: in preClose with Fastify, or in beforeApplicationShutdown with NestJS",
        )
        break
      } else closedMs += POLL_MS
      await this.#timers.idle(POLL_MS)
    }
    this.#isPolling = false
  }
}

const POLL_MS = 1_000
const WARN_AFTER_MS = 5_000
