import type { EntityCall } from './handles.ts'
import type { SocketClient } from './socket-client.ts'

type Socket = Pick<SocketClient, 'call' | 'nodes' | 'open'>

/**
 * Spreads the calls of a busy service over the nodes behind a load balancer, which balances connections and not calls.
 * Runs in browsers too.
 *
 * It opens further sockets beside the client's main one, and keeps replacing the oldest, so that nodes that join later
 * get their share. A replaced socket finishes its calls, and closes like any idle one.
 */
export class SocketPool {
  readonly #main: Socket
  readonly #create: () => Socket
  readonly #elapsed: () => number
  /** Oldest first. */
  #extras: Socket[] = []
  /** By entity id. Overlapping calls to one entity share a socket, and so keep their order. */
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

  /** An extra socket is used only while it is online, so no call depends on a further connection being possible. */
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

/** A client is busy if it makes this many calls within `RENEW_MS`. */
const SAMPLE_CALLS = 200
const RENEW_MS = 10_000
const SOCKETS_MAX = 8
