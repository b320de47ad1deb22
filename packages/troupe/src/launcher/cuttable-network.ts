import type { Link, LinkHandlers, Listener, Network } from '@troupe/actor'
import { webSocketNetwork } from '@troupe/cluster/spi'
import { DelayedLink } from './delayed-link.ts'

/**
 * The real network of one local node, with injected faults. A node sends messages only on links that it dialed, so a
 * partition needs a `cut` on both sides.
 */
export class CuttableNetwork implements Network {
  injectedDelayMs = 0
  readonly #network = webSocketNetwork()
  readonly #dialled = new Map<DelayedLink, number>()
  #isCut: (port: number) => boolean = () => false
  #delayMsTo: (port: number) => number = () => 0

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
    const dial = (inner: LinkHandlers): Link => this.#network.connect(host, port, inner)
    const link: DelayedLink = new DelayedLink(dial, {
      onOpen: () => (this.#isCut(port) ? link.abort(GOING_AWAY, 'partition') : handlers.onOpen()),
      onFrame: (frame) => {
        if (!this.#isCut(port)) handlers.onFrame(frame)
      },
      onDrain: () => handlers.onDrain(),
      onClose: (reason) => {
        this.#dialled.delete(link)
        handlers.onClose(reason)
      },
    })
    link.delay(this.#delayMsTo(port))
    this.#dialled.set(link, port)
    return link
  }

  cut(isCut: (port: number) => boolean): void {
    this.#isCut = isCut
    for (const [link, port] of this.#dialled) if (isCut(port)) link.abort(GOING_AWAY, 'partition')
  }

  /** Delays dialed links in each direction, replacing the previous delay. */
  delay(delayMsTo: (port: number) => number): void {
    this.#delayMsTo = delayMsTo
    for (const [link, port] of this.#dialled) link.delay(delayMsTo(port))
  }
}

const GOING_AWAY = 1001
