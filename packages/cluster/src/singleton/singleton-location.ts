import { compareAge, isLeavingForGood, type Member, UP_NUMBER_NONE } from '../membership/member.ts'
import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'

/** A singleton instance that accepts messages. */
export interface FoundInstance {
  readonly node: UniqueAddress
  readonly epoch: number
}

/**
 * A pure state machine that tracks a singleton's location for a proxy. The announcement with the highest epoch wins,
 * and a late announcement of a stopped instance is ignored.
 */
export class SingletonLocation {
  readonly #role: string | undefined
  #found: FoundInstance | undefined
  #goneEpoch = 0
  /** The Up members that may host the singleton, oldest first. */
  #staying: readonly UniqueAddress[] = []
  /** Keys of the members that have promised never to host the singleton. */
  #declined = new Set<string>()
  #oldest: UniqueAddress | undefined

  constructor(role: string | undefined) {
    this.#role = role
  }

  get found(): FoundInstance | undefined {
    return this.#found
  }

  /** The oldest eligible member, which is queried while no instance is known. */
  get oldest(): UniqueAddress | undefined {
    return this.#oldest
  }

  /** The oldest Up member that can host an instance. */
  get successor(): UniqueAddress | undefined {
    return this.#staying.find((node) => !this.#declined.has(nodeKey(node)))
  }

  /** Records that `node` will never host an instance. */
  declined(node: UniqueAddress): void {
    this.#declined.add(nodeKey(node))
  }

  /**
   * Updates the members. With `servesWhileExiting`, an Exiting host stays in use, because it passes on its backlog and
   * announces when it stops.
   */
  viewed(members: readonly Member[], servesWhileExiting = false): void {
    const candidates = members.filter((member) => this.#mayRun(member)).sort(compareAge)
    this.#oldest = candidates[0]?.node
    this.#staying = candidates.flatMap(({ status, node }) => (status === 'Up' ? node : []))
    this.#declined = new Set(this.#staying.map(nodeKey).filter((key) => this.#declined.has(key)))
    const found = this.#found
    if (found === undefined) return
    const host = members.find(({ node }) => sameNode(node, found.node))
    const isServing = servesWhileExiting && host?.status === 'Exiting'
    if (!isServing && (host === undefined || !this.#mayRun(host))) this.gone(found.epoch)
  }

  /** Records an instance's location. Returns false for a known or stale epoch. */
  isAt(node: UniqueAddress, epoch: number): boolean {
    if (epoch <= this.#goneEpoch || epoch <= (this.#found?.epoch ?? 0)) return false
    this.#found = { node, epoch }
    return true
  }

  /** Records that the instances up to `epoch` no longer accept messages. */
  gone(epoch: number): void {
    this.#goneEpoch = Math.max(this.#goneEpoch, epoch)
    if (this.#found !== undefined && this.#found.epoch <= this.#goneEpoch) this.#found = undefined
  }

  #mayRun(member: Member): boolean {
    const { status, roles, upNumber } = member
    if (status === 'Joining' || status === 'WeaklyUp' || upNumber === UP_NUMBER_NONE) return false
    return !isLeavingForGood(member) && (this.#role === undefined || roles.includes(this.#role))
  }
}
