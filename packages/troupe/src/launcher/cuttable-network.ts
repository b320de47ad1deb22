import type { Link, LinkHandlers, Listener, Network } from '@troupe/actor'
import { webSocketNetwork } from '@troupe/cluster/spi'

/**
 * The real network of one local node, with injected faults. A node sends only on links that it has
 * dialled, so a partition is a `cut` on the nodes of both sides.
 */
export class CuttableNetwork implements Network {
  readonly #network = webSocketNetwork()
  /** With the port that each was dialled to. */
  readonly #dialled = new Map<Link, number>()
  #isCut: (port: number) => boolean = () => false

  readonly #onListening: ((port: number) => void) | undefined

  constructor(onListening?: (port: number) => void) {
    this.#onListening = onListening
  }

  async listen(host: string, port: number, onLink: (link: Link) => void): Promise<Listener> {
    const listener = await this.#network.listen(host, port, onLink)
    this.#onListening?.(listener.port)
    return listener
  }

  connect(host: string, port: number, handlers: LinkHandlers): Link {
    const link = this.#network.connect(host, port, {
      onOpen: () => (this.#isCut(port) ? link.close(GOING_AWAY, 'partition') : handlers.onOpen()),
      onFrame: (frame) => {
        if (!this.#isCut(port)) handlers.onFrame(frame)
      },
      onDrain: () => handlers.onDrain(),
      onClose: (reason) => {
        this.#dialled.delete(link)
        handlers.onClose(reason)
      },
    })
    this.#dialled.set(link, port)
    return link
  }

  /** Replaces the previous cut. `cut(() => false)` heals. */
  cut(isCut: (port: number) => boolean): void {
    this.#isCut = isCut
    for (const [link, port] of this.#dialled) if (isCut(port)) link.close(GOING_AWAY, 'partition')
  }
}

const GOING_AWAY = 1001
