import { nodeKey, nodeOfKey, type UniqueAddress } from '../node-address.ts'

/**
 * The wire features that all members share. Gossip does not carry features, so those of a member are
 * known only after a handshake with it. They cannot change, and are kept until the member is removed.
 */
export class MemberFeatures {
  /** The bits that every member is known to have. 0 while this node is not a member. */
  common = 0
  /** Whether any caller has needed `common`. Until then, no link is opened just to learn features. */
  isWanted = false
  readonly #selfKey: string
  readonly #own: number
  /** Each member's feature bits by node key; undefined until known. */
  #members = new Map<string, number | undefined>()

  constructor(self: UniqueAddress, own: number) {
    this.#selfKey = nodeKey(self)
    this.#own = own
  }

  /** The members with which no handshake has taken place. */
  get unknown(): readonly UniqueAddress[] {
    return [...this.#members].flatMap(([key, bits]) => (bits === undefined ? nodeOfKey(key) : []))
  }

  /** Replaces the member list. `featuresOf` returns the features from an earlier handshake, if any. */
  membersChanged(
    nodes: readonly UniqueAddress[],
    featuresOf: (node: UniqueAddress) => number | undefined,
  ): void {
    const before = this.#members
    this.#members = new Map()
    for (const node of nodes) {
      const key = nodeKey(node)
      const known = key === this.#selfKey ? this.#own : before.get(key)
      this.#members.set(key, known ?? featuresOf(node))
    }
    this.#update()
  }

  /** Records a member's features after a handshake. */
  met(node: UniqueAddress, features: number): void {
    const key = nodeKey(node)
    if (!this.#members.has(key)) return
    this.#members.set(key, features)
    this.#update()
  }

  #update(): void {
    let common = this.#members.has(this.#selfKey) ? this.#own : 0
    for (const bits of this.#members.values()) common &= bits ?? 0
    this.common = common
  }
}
