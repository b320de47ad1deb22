import type { UniqueAddress } from '@troupe/cluster'
import type { Environment } from '../environment.ts'
import { homesOnMembers, isMember, oldestHost } from '../hosting-members.ts'
import type { CoordinatorMessage, RegionMessage, RegisterMessage } from '../messages.ts'

/**
 * The region's side of its talk with the coordinator: finds it, registers until that is answered, and lets
 * through what comes from nobody else.
 */
export class CoordinatorTalk {
  readonly #env: Environment
  /** What to register with. `term`: the highest heard of. */
  readonly #registration: (term: number) => RegisterMessage
  readonly #contact = new CoordinatorContact()

  constructor(env: Environment, registration: (term: number) => RegisterMessage) {
    this.#registration = registration
    this.#env = env
  }

  get node(): UniqueAddress | undefined {
    return this.#contact.node
  }

  get isRegistered(): boolean {
    return this.#contact.isRegistered
  }

  get isUnanswered(): boolean {
    return !this.#contact.isRegistered && !this.#contact.isBeginning
  }

  get wasRegistered(): boolean {
    return this.#contact.wasRegistered
  }

  /** Says it to the coordinator, if there is one. */
  tell(message: RegionMessage): void {
    const { node } = this.#contact
    if (node !== undefined) this.#env.links.toCoordinator(node, message)
  }

  register(): void {
    this.tell(this.#registration(this.#contact.term))
  }

  /** There was an owner of that term. Returns true when the coordinator has yet to begin one as late. */
  heardOfTerm(term: number): boolean {
    const isLater = this.#contact.heardOfTerm(term)
    if (isLater) this.register()
    return isLater
  }

  membersChanged(): void {
    const { cluster, coordinatorRole } = this.#env
    const oldest = oldestHost(cluster.state, coordinatorRole)
    if (this.#contact.membersChanged(oldest, (node) => isMember(cluster.state, node))) {
      this.register()
    }
  }

  /** Returns what is wrong when nobody has answered for so long that somebody should know. */
  retry(): string | undefined {
    const { isDue, isUnanswered } = this.#contact.tick()
    if (isDue) this.register()
    return isUnanswered ? this.trouble : undefined
  }

  /** Why we are not registered, as far as it has to do with entities: a node that is no member knows that. */
  get trouble(): string | undefined {
    const { self, state } = this.#env.cluster
    const { node, isBeginning, isRegistered } = this.#contact
    if (isRegistered || !isMember(state, self)) return undefined
    if (node === undefined) return NO_CANDIDATE
    return isBeginning ? NO_MAJORITY : NOT_STARTED
  }

  /** Returns what the region has to do something about. */
  receive(from: UniqueAddress, message: CoordinatorMessage): CoordinatorMessage | undefined {
    const { state } = this.#env.cluster
    if (message.type === 'Coordinating') {
      const { node, term } = message
      if (isMember(state, node) && this.#contact.named(node, term)) this.register()
      return undefined
    }
    if (!this.#contact.isFrom(from)) return undefined
    if (message.type === 'NotYet') {
      this.#contact.begins()
      return undefined
    }
    if (message.type === 'RegisterAck') {
      return this.#contact.acknowledged(message.term) ? message : undefined
    }
    // The coordinator may not have heard yet that a node is gone. Then we ask again.
    if (message.type === 'Home') return isMember(state, message.home.node) ? message : undefined
    if (message.type !== 'Homes') return message
    return { ...message, homes: homesOnMembers(message.homes, state) }
  }
}

const NO_CANDIDATE = 'no member has the role that coordinates the entity type'
const NO_MAJORITY =
  'shard coordinator cannot read its state from a majority; messages are buffered. Check that most nodes are reachable and have started DistributedData or an entity type'
const NOT_STARTED =
  'shard coordinator not responding; messages are buffered. Check that a reachable node with the coordinating role has started the entity type'

/**
 * Whom a region takes for the coordinator: the one of the highest term it has heard of. Before there
 * was one, and when its node is gone, that is the oldest node that may host, which is about to begin.
 *
 * Nobody → guessed → registered → (another one begins, or its node is gone) → guessed or named → …
 * Pure. Invariant: the term never falls.
 */
export class CoordinatorContact {
  #node: UniqueAddress | undefined
  #term = 0
  /** It has said itself that it coordinates, or its predecessor has. */
  #isNamed = false
  /** It has said that it will, and cannot yet. */
  #isBeginning = false
  #isRegistered = false
  #wasRegistered = false
  /** Ticks since we have registered, or since we try. */
  #ticks = 0
  /** Ticks without a registration since the last acknowledgement. */
  #unansweredTicks = 0

  get node(): UniqueAddress | undefined {
    return this.#node
  }

  get term(): number {
    return this.#term
  }

  get isBeginning(): boolean {
    return this.#isBeginning
  }

  get isRegistered(): boolean {
    return this.#isRegistered
  }

  /** At least once, with this one or another. */
  get wasRegistered(): boolean {
    return this.#wasRegistered
  }

  isFrom({ uid }: UniqueAddress): boolean {
    return uid === this.#node?.uid
  }

  /** Members have come or gone. Returns true when there is somebody else to register with. */
  membersChanged(
    oldest: UniqueAddress | undefined,
    isMember: (node: UniqueAddress) => boolean,
  ): boolean {
    const node = this.#node
    const isGone = node === undefined || !isMember(node)
    if ((this.#isNamed && !isGone) || oldest?.uid === node?.uid) return false
    this.#turnTo(oldest, false)
    return oldest !== undefined
  }

  /** Somebody says that `node` coordinates in `term`. Returns true when there is a reason to register there. */
  named(node: UniqueAddress, term: number): boolean {
    const isKnown = this.#isRegistered || (this.#isNamed && this.isFrom(node))
    if (term < this.#term || (term === this.#term && isKnown)) return false
    this.#term = term
    this.#turnTo(node, true)
    return true
  }

  /** There was a coordinator of that term. True when it is a later one than we knew of: ours has to hear of it. */
  heardOfTerm(term: number): boolean {
    if (term <= this.#term) return false
    this.#term = term
    this.#isRegistered = false
    return true
  }

  /** Our node is going to coordinate, and is not ready. */
  begins(): void {
    this.#isBeginning = true
  }

  /** The coordinator has taken our registration. False when it has been overruled since. */
  acknowledged(term: number): boolean {
    if (term < this.#term) return false
    this.#term = term
    this.#isNamed = true
    if (!this.#isRegistered) this.#ticks = 0
    this.#unansweredTicks = 0
    this.#isRegistered = this.#wasRegistered = true
    return true
  }

  /**
   * To be called every retry. `isDue`: it is time to register, until that is answered, and afterwards now and
   * then, so that whatever was lost between us comes to light. `isUnanswered`: for so long that somebody
   * should know.
   */
  tick(): { readonly isDue: boolean; readonly isUnanswered: boolean } {
    const isTenth = ++this.#ticks % 10 === 0
    if (this.#isRegistered) return { isDue: isTenth, isUnanswered: false }
    return { isDue: true, isUnanswered: ++this.#unansweredTicks % 10 === 0 }
  }

  #turnTo(node: UniqueAddress | undefined, isNamed: boolean): void {
    this.#node = node
    this.#isNamed = isNamed
    this.#isBeginning = false
    this.#isRegistered = false
  }
}
