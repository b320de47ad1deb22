/** The limits on concurrent unauthenticated connections. */
export interface ConnectionLimits {
  readonly total: number
  readonly perAddress: number
}

/**
 * Limits unauthenticated connections. At a limit, a new connection evicts the oldest one: from the same address if that
 * address is at its limit, otherwise overall. A real node authenticates within milliseconds, so idle connections cannot
 * lock it out.
 */
export class PendingConnections<T> {
  readonly #limits: ConnectionLimits
  readonly #onEvicted: (each: T) => void
  /** Each connection's address. This map and the sets below are ordered oldest first. */
  readonly #addressByConnection = new Map<T, string>()
  readonly #byAddress = new Map<string, Set<T>>()

  /** `onEvicted` is called with each evicted connection, after its removal. */
  constructor(limits: ConnectionLimits, onEvicted: (each: T) => void) {
    this.#limits = limits
    this.#onEvicted = onEvicted
  }

  get count(): number {
    return this.#addressByConnection.size
  }

  add(each: T, address: string): void {
    const sameAddress = this.#byAddress.get(address)
    if (sameAddress !== undefined && sameAddress.size >= this.#limits.perAddress) {
      this.#evictOldest(sameAddress)
    } else if (this.#addressByConnection.size >= this.#limits.total)
      this.#evictOldest(this.#addressByConnection.keys())
    this.#addressByConnection.set(each, address)
    const siblings = this.#byAddress.get(address)
    if (siblings === undefined) this.#byAddress.set(address, new Set([each]))
    else siblings.add(each)
  }

  /** Removes a connection that has authenticated or closed. Idempotent. */
  remove(each: T): void {
    const address = this.#addressByConnection.get(each)
    if (address === undefined) return
    this.#addressByConnection.delete(each)
    const siblings = this.#byAddress.get(address)
    siblings?.delete(each)
    if (siblings?.size === 0) this.#byAddress.delete(address)
  }

  #evictOldest(waiting: Iterable<T>): void {
    for (const oldest of waiting) {
      this.remove(oldest)
      this.#onEvicted(oldest)
      return
    }
  }
}
