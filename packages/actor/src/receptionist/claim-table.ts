/** A subscription's name, and the time at which a node created or ended it. */
export type Claim = readonly [name: string, at: number]

/**
 * Tracks the sharded actors' subscriptions that this node holds. If two nodes claim the same subscription, the later
 * claim wins. It performs no I/O.
 */
export class ClaimTable {
  readonly #self: string
  readonly #held = new Map<string, { readonly at: number; readonly end: () => void }>()
  /** The highest claim timestamp seen. New claims exceed it, despite clock skew. */
  #latest = 0

  constructor(self: string) {
    this.#self = self
  }

  get held(): readonly Claim[] {
    return Array.from(this.#held, ([name, { at }]) => [name, at])
  }

  /**
   * Claims a subscription, and calls `end` if another node takes it over. Without `end`, the claim cancels the
   * subscription on all nodes.
   */
  claim(name: string, now: number, end?: () => void): Claim {
    const at = (this.#latest = Math.max(now, this.#latest + 0.001))
    if (end === undefined) this.#held.delete(name)
    else this.#held.set(name, { at, end })
    return [name, at]
  }

  claimedBy(node: string, [name, at]: Claim): void {
    this.#latest = Math.max(this.#latest, at)
    const held = this.#held.get(name)
    if (held === undefined || held.at > at || (held.at === at && this.#self > node)) return
    this.#held.delete(name)
    held.end()
  }
}
