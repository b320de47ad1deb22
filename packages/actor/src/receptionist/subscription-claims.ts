/** A subscription's name, and the time at which a node created or ended it. */
export type Claim = readonly [name: string, at: number]

/**
 * Tracks the sharded actors' subscriptions that this node holds. If two nodes claim the same subscription, the later
 * claim wins. It performs no I/O.
 */
export class SubscriptionClaims {
  readonly #self: string
  readonly #ownClaims = new Map<string, { readonly at: number; readonly end: () => void }>()
  /** The highest claim timestamp seen. New claims exceed it, despite clock skew. */
  #latestTimestamp = 0

  constructor(self: string) {
    this.#self = self
  }

  get ownClaims(): readonly Claim[] {
    return Array.from(this.#ownClaims, ([name, { at }]) => [name, at])
  }

  /**
   * Claims a subscription, and calls `end` if another node takes it over. Without `end`, the claim cancels the
   * subscription on all nodes.
   */
  claim(name: string, now: number, end?: () => void): Claim {
    const at = (this.#latestTimestamp = Math.max(now, this.#latestTimestamp + 0.001))
    if (end === undefined) this.#ownClaims.delete(name)
    else this.#ownClaims.set(name, { at, end })
    return [name, at]
  }

  onRemoteClaim(node: string, [name, at]: Claim): void {
    this.#latestTimestamp = Math.max(this.#latestTimestamp, at)
    const held = this.#ownClaims.get(name)
    if (held === undefined || held.at > at || (held.at === at && this.#self > node)) return
    this.#ownClaims.delete(name)
    held.end()
  }
}
