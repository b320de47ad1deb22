import { closeWithSystem, type HttpServer } from '@troupe/actor'
import type { Duplex } from 'node:stream'
import type { RunningNode } from '../node/running-node.ts'

/** Stands in for a node's HTTP port, so that a deploy runs the drain of `troupe start`. */
export class TestPort implements HttpServer {
  listening = true
  readonly #connections = new Set<Duplex>()
  #onClosed: (() => void) | undefined

  /** Makes the node's shutdown keep serving for the default time, and then wait for the open requests. */
  drainAtShutdown({ system }: RunningNode): void {
    if (system.coordinatedShutdown.reason === undefined) closeWithSystem(system, this)
  }

  accept(connection: Duplex): void {
    this.#connections.add(connection)
    const onDone = (): void => {
      if (this.#connections.delete(connection) && this.#connections.size === 0) this.#onClosed?.()
    }
    // A connection whose response is complete stays open until the test reads it, which it need not do.
    connection.once('finish', onDone).once('close', onDone)
  }

  close(onClosed: () => void): void {
    this.listening = false
    this.#onClosed = onClosed
    if (this.#connections.size === 0) onClosed()
  }

  closeAllConnections(): void {
    for (const connection of this.#connections) connection.destroy()
  }

  // A connection of `t.fetch` carries one request, so none is idle or upgraded.
  closeIdleConnections(): void {}

  prependListener(): void {}

  on(): void {}

  listenerCount(): number {
    return 0
  }
}
