import { compareAge, isDownOrExiting, type Member, UP_NUMBER_NONE } from '../membership/member.ts'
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
  #instance: FoundInstance | undefined
  #lastStoppedEpoch = 0
  /** The Up members that may host the singleton, oldest first. */
  #upCandidates: readonly UniqueAddress[] = []
  /** Keys of the members that have promised never to host the singleton. */
  #declinedNodes = new Set<string>()
  #oldest: UniqueAddress | undefined

  constructor(role: string | undefined) {
    this.#role = role
  }

  get instance(): FoundInstance | undefined {
    return this.#instance
  }

  /** The oldest eligible member, which is queried while no instance is known. */
  get oldest(): UniqueAddress | undefined {
    return this.#oldest
  }

  /** The oldest Up member that can host an instance. */
  get successor(): UniqueAddress | undefined {
    return this.#upCandidates.find((node) => !this.#declinedNodes.has(nodeKey(node)))
  }

  /** Records that `node` will never host an instance. */
  onDeclined(node: UniqueAddress): void {
    this.#declinedNodes.add(nodeKey(node))
  }

  /** Updates the members. An Exiting host stays in use, because it passes on its backlog and announces when it stops. */
  onMembersChanged(members: readonly Member[]): void {
    const candidates = members.filter((member) => this.#mayHost(member)).sort(compareAge)
    this.#oldest = candidates[0]?.node
    this.#upCandidates = candidates.flatMap(({ status, node }) => (status === 'Up' ? node : []))
    this.#declinedNodes = new Set(
      this.#upCandidates.map(nodeKey).filter((key) => this.#declinedNodes.has(key)),
    )
    const found = this.#instance
    if (found === undefined) return
    const host = members.find(({ node }) => sameNode(node, found.node))
    const isServing = host !== undefined && (host.status === 'Exiting' || this.#mayHost(host))
    if (!isServing) this.onInstanceGone(found.epoch)
  }

  /** Records an instance's location. Returns false for a known or stale epoch. */
  onInstanceAt(node: UniqueAddress, epoch: number): boolean {
    if (epoch <= this.#lastStoppedEpoch || epoch <= (this.#instance?.epoch ?? 0)) return false
    this.#instance = { node, epoch }
    return true
  }

  /** Records that the instances up to `epoch` no longer accept messages. */
  onInstanceGone(epoch: number): void {
    this.#lastStoppedEpoch = Math.max(this.#lastStoppedEpoch, epoch)
    if (this.#instance !== undefined && this.#instance.epoch <= this.#lastStoppedEpoch)
      this.#instance = undefined
  }

  #mayHost(member: Member): boolean {
    const { status, roles, upNumber } = member
    if (status === 'Joining' || status === 'WeaklyUp' || upNumber === UP_NUMBER_NONE) return false
    return !isDownOrExiting(member) && (this.#role === undefined || roles.includes(this.#role))
  }
}
