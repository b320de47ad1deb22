/** The limits on concurrent unauthenticated connections. */
export interface WaitingRoomLimits {
  readonly total: number
  readonly perAddress: number
}

/**
 * Limits unauthenticated connections. At a limit, a new connection evicts the oldest one: from the same address if that
 * address is at its limit, otherwise overall. A real node authenticates within milliseconds, so idle connections cannot
 * lock it out.
 */
export class WaitingRoom<T> {
  readonly #limits: WaitingRoomLimits
  readonly #turnAway: (each: T) => void
  /** Each connection's address. This map and the sets below are ordered oldest first. */
  readonly #addresses = new Map<T, string>()
  readonly #byAddress = new Map<string, Set<T>>()

  /** `turnAway` is called with each evicted connection, after its removal. */
  constructor(limits: WaitingRoomLimits, turnAway: (each: T) => void) {
    this.#limits = limits
    this.#turnAway = turnAway
  }

  get count(): number {
    return this.#addresses.size
  }

  enter(each: T, address: string): void {
    const sameAddress = this.#byAddress.get(address)
    if (sameAddress !== undefined && sameAddress.size >= this.#limits.perAddress) {
      this.#evictFirst(sameAddress)
    } else if (this.#addresses.size >= this.#limits.total) this.#evictFirst(this.#addresses.keys())
    this.#addresses.set(each, address)
    const siblings = this.#byAddress.get(address)
    if (siblings === undefined) this.#byAddress.set(address, new Set([each]))
    else siblings.add(each)
  }

  /** Removes a connection that has authenticated or closed. Idempotent. */
  leave(each: T): void {
    const address = this.#addresses.get(each)
    if (address === undefined) return
    this.#addresses.delete(each)
    const siblings = this.#byAddress.get(address)
    siblings?.delete(each)
    if (siblings?.size === 0) this.#byAddress.delete(address)
  }

  #evictFirst(waiting: Iterable<T>): void {
    for (const oldest of waiting) {
      this.leave(oldest)
      this.#turnAway(oldest)
      return
    }
  }
}
