import type { EntityCall } from './handles.ts'
import type { SocketClient } from './socket-client.ts'

type Socket = Pick<SocketClient, 'call' | 'nodes' | 'open'>

/**
 * Spreads a busy service's calls over several sockets, because a load balancer balances connections, not calls. Runs in
 * browsers too.
 *
 * The pool periodically replaces its oldest extra socket, so that new nodes receive calls too. A replaced socket
 * finishes its calls, then closes when idle.
 */
export class SocketPool {
  readonly #main: Socket
  readonly #create: () => Socket
  readonly #elapsed: () => number
  #extras: Socket[] = []
  /** The socket in use per entity id. Overlapping calls to an entity share one socket, so that they stay ordered. */
  readonly #routes = new Map<string, { readonly socket: Socket; calls: number }>()
  #turn = 0
  #sampledAt: number
  #renewAt = -Infinity

  constructor(main: Socket, create: () => Socket, elapsed: () => number) {
    this.#main = main
    this.#create = create
    this.#elapsed = elapsed
    this.#sampledAt = elapsed()
  }

  async call(call: EntityCall): Promise<unknown> {
    const route = this.#routes.get(call.id) ?? { socket: this.#next(), calls: 0 }
    if (route.calls++ === 0) this.#routes.set(call.id, route)
    try {
      return await route.socket.call(call)
    } finally {
      if (--route.calls === 0) this.#routes.delete(call.id)
    }
  }

  /**
   * Picks the socket for a call. An extra socket is used only while it is online, so no call depends on opening a
   * further connection.
   */
  #next(): Socket {
    if (++this.#turn % SAMPLE_CALLS === 0) this.#renew()
    const extra = this.#extras[this.#turn % (this.#extras.length + 1)]
    return extra?.nodes === undefined ? this.#main : extra
  }

  #renew(): void {
    const now = this.#elapsed()
    const isBusy = now - this.#sampledAt < RENEW_MS
    this.#sampledAt = now
    const { nodes } = this.#main
    if (nodes === undefined || now < this.#renewAt) return
    this.#renewAt = now + RENEW_MS
    const wanted = isBusy ? Math.min(nodes, SOCKETS_MAX) - 1 : 0
    const kept = this.#extras.slice(1).filter((each) => each.nodes !== undefined)
    this.#extras = Array.from({ length: wanted }, (_, i) => kept[i] ?? this.#opened())
  }

  #opened(): Socket {
    const socket = this.#create()
    socket.open()
    return socket
  }
}

/**
 * Extra sockets open if a client makes this many calls within `RENEW_MS`. Overlapping calls to one entity count once.
 */
const SAMPLE_CALLS = 200
const RENEW_MS = 10_000
const SOCKETS_MAX = 8
