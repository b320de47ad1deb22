/** A subscription by name, and the time at which a node made or ended it. */
export type Claim = readonly [name: string, at: number]

/** The subscriptions of sharded actors on one node. Of two nodes that claim one, the later keeps it. A pure machine. */
export class ClaimTable {
  readonly #self: string
  readonly #held = new Map<string, { readonly at: number; readonly end: () => void }>()
  /** Never behind a claim that this node has seen, whatever the clocks say. */
  #latest = 0

  constructor(self: string) {
    this.#self = self
  }

  get held(): readonly Claim[] {
    return Array.from(this.#held, ([name, { at }]) => [name, at])
  }

  /** Without `end`, the subscription has ended here, and the claim only ends it on the other nodes. */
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
