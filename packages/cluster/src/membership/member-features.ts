import { nodeKey, nodeOfKey, type UniqueAddress } from '../node-address.ts'

/**
 * The wire features that all members share. Gossip does not carry features, so those of a member are
 * known only after a handshake with it. They cannot change, and are kept until the member is removed.
 */
export class MemberFeatures {
  /** The bits that every member is known to have. 0 while this node is not a member. */
  commonFeatures = 0
  /** Whether any caller has needed `commonFeatures`. Until then, no link is opened just to learn features. */
  wasQueried = false
  readonly #selfKey: string
  readonly #ownFeatures: number
  /** Each member's feature bits by node key; undefined until known. */
  #featuresByMember = new Map<string, number | undefined>()

  constructor(self: UniqueAddress, own: number) {
    this.#selfKey = nodeKey(self)
    this.#ownFeatures = own
  }

  /** The members with which no handshake has taken place. */
  get membersToDial(): readonly UniqueAddress[] {
    return [...this.#featuresByMember].flatMap(([key, bits]) =>
      bits === undefined ? nodeOfKey(key) : [],
    )
  }

  /** Replaces the member list. `featuresOf` returns the features from an earlier handshake, if any. */
  onMembersChanged(
    nodes: readonly UniqueAddress[],
    featuresOf: (node: UniqueAddress) => number | undefined,
  ): void {
    const before = this.#featuresByMember
    this.#featuresByMember = new Map()
    for (const node of nodes) {
      const key = nodeKey(node)
      const known = key === this.#selfKey ? this.#ownFeatures : before.get(key)
      this.#featuresByMember.set(key, known ?? featuresOf(node))
    }
    this.#updateCommonFeatures()
  }

  /** Records a member's features after a handshake. */
  onHandshake(node: UniqueAddress, features: number): void {
    const key = nodeKey(node)
    if (!this.#featuresByMember.has(key)) return
    this.#featuresByMember.set(key, features)
    this.#updateCommonFeatures()
  }

  #updateCommonFeatures(): void {
    let common = this.#featuresByMember.has(this.#selfKey) ? this.#ownFeatures : 0
    for (const bits of this.#featuresByMember.values()) common &= bits ?? 0
    this.commonFeatures = common
  }
}
