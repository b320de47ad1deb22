import { compareAge, isLeavingForGood, type Member, UP_NUMBER_NONE } from '../membership/member.ts'
import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'

/** An instance that can be told things. */
export interface FoundInstance {
  readonly node: UniqueAddress
  readonly epoch: number
}

/**
 * Where the instance of a singleton is, as a proxy knows it. A pure machine. Of two claims the one with the
 * higher epoch is true; the epoch of an instance that is gone never counts again, however late the news.
 */
export class SingletonLocation {
  readonly #role: string | undefined
  #found: FoundInstance | undefined
  #goneEpoch = 0
  /** The members that are Up and may run it, oldest first. */
  #staying: readonly UniqueAddress[] = []
  /** The keys of those that have promised not to. */
  #declined = new Set<string>()
  #oldest: UniqueAddress | undefined

  constructor(role: string | undefined) {
    this.#role = role
  }

  get found(): FoundInstance | undefined {
    return this.#found
  }

  /** Whom to ask while nothing is found. */
  get oldest(): UniqueAddress | undefined {
    return this.#oldest
  }

  /** The oldest member that stays and can run an instance. */
  get successor(): UniqueAddress | undefined {
    return this.#staying.find((node) => !this.#declined.has(nodeKey(node)))
  }

  /** `node` will never run an instance. */
  declined(node: UniqueAddress): void {
    this.#declined.add(nodeKey(node))
  }

  /** These are the members now. `servesWhileExiting`: the host loses no message, and says when it takes no more. */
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

  /** An instance of `epoch` runs on `node`. False when that is no news. */
  isAt(node: UniqueAddress, epoch: number): boolean {
    if (epoch <= this.#goneEpoch || epoch <= (this.#found?.epoch ?? 0)) return false
    this.#found = { node, epoch }
    return true
  }

  /** The instance of `epoch`, and with it all before it, takes no messages any more. */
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
