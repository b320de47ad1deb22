import type { UniqueAddress } from '@troupe/cluster'
import type { Environment } from '../environment.ts'
import { homesOnCurrentMembers, isMember, oldestHost } from '../hosting-members.ts'
import type { CoordinatorMessage, RegionMessage, RegisterMessage } from '../messages.ts'

/**
 * Connects a region to its coordinator: locates it, registers until acknowledged, and filters out messages from other
 * coordinators.
 */
export class CoordinatorClient {
  readonly #env: Environment
  /** Builds the registration message, given the highest coordinator term seen. */
  readonly #buildRegistration: (term: number) => RegisterMessage
  readonly #contact = new CoordinatorTracker()

  constructor(env: Environment, registration: (term: number) => RegisterMessage) {
    this.#buildRegistration = registration
    this.#env = env
  }

  get node(): UniqueAddress | undefined {
    return this.#contact.node
  }

  get isRegistered(): boolean {
    return this.#contact.isRegistered
  }

  get isUnresponsive(): boolean {
    return !this.#contact.isRegistered && !this.#contact.isCoordinatorStarting
  }

  get wasRegistered(): boolean {
    return this.#contact.wasRegistered
  }

  /** Sends a message to the coordinator, if one is known. */
  send(message: RegionMessage): void {
    const { node } = this.#contact
    if (node !== undefined) this.#env.links.sendToCoordinator(node, message)
  }

  register(): void {
    this.send(this.#buildRegistration(this.#contact.term))
  }

  /** Records a term seen in a store. If it is later than the known term, registers again and returns true. */
  onTermSeen(term: number): boolean {
    const isLater = this.#contact.onTermSeen(term)
    if (isLater) this.register()
    return isLater
  }

  onMembersChanged(): void {
    const { cluster, coordinatorRole } = this.#env
    const oldest = oldestHost(cluster.state, coordinatorRole)
    if (this.#contact.onMembersChanged(oldest, (node) => isMember(cluster.state, node))) {
      this.register()
    }
  }

  /** Registers again when due. Returns a warning if registration has long gone unacknowledged. */
  retryRegistration(): string | undefined {
    const { isDue, isUnanswered } = this.#contact.tick()
    if (isDue) this.register()
    return isUnanswered ? this.registrationProblem : undefined
  }

  /** Why this region is unregistered. Undefined if it is registered, or the node is not a member. */
  get registrationProblem(): string | undefined {
    const { self, state } = this.#env.cluster
    const { node, isCoordinatorStarting, isRegistered } = this.#contact
    if (isRegistered || !isMember(state, self)) return undefined
    if (node === undefined) return NO_CANDIDATE
    return isCoordinatorStarting ? NO_MAJORITY : NOT_STARTED
  }

  /** Handles a coordinator's message, and returns it if the region must act on it. */
  receive(from: UniqueAddress, message: CoordinatorMessage): CoordinatorMessage | undefined {
    const { state } = this.#env.cluster
    if (message.type === 'Coordinating') {
      const { node, term } = message
      if (isMember(state, node) && this.#contact.onAnnouncement(node, term)) this.register()
      return undefined
    }
    if (!this.#contact.isCoordinator(from)) return undefined
    if (message.type === 'NotYet') {
      this.#contact.onCoordinatorStarting()
      return undefined
    }
    if (message.type === 'RegisterAck') {
      return this.#contact.onRegisterAck(message.term) ? message : undefined
    }
    // Ignore an owner whose removal the coordinator has not seen yet. The region asks again.
    if (message.type === 'Home') return isMember(state, message.home.node) ? message : undefined
    if (message.type !== 'Homes') return message
    return { ...message, homes: homesOnCurrentMembers(message.homes, state) }
  }
}

const NO_CANDIDATE = 'no member has the role that coordinates the entity type'
const NO_MAJORITY =
  'shard coordinator cannot read its state from a majority; messages are buffered. Check that most nodes are reachable and have started DistributedData or an entity type'
const NOT_STARTED =
  'shard coordinator not responding; messages are buffered. Check that a reachable node with the coordinating role has started the entity type'

/**
 * Tracks the node that a region regards as coordinator: the one with the highest known term. Initially, and after that
 * node's removal, it assumes the oldest eligible node. Each change of coordinator requires a new registration.
 *
 * Does no I/O. Invariant: the term never decreases.
 */
export class CoordinatorTracker {
  #node: UniqueAddress | undefined
  #term = 0
  /** Whether `#node` was announced as coordinator, rather than guessed from its age. */
  #isNodeAnnounced = false
  /** Whether `#node` has replied `NotYet`, because it is still loading its state. */
  #isCoordinatorStarting = false
  #isRegistered = false
  #wasRegistered = false
  /** Retry ticks since the region last became registered, or since it started. */
  #retryTicks = 0
  /** Ticks spent unregistered since the last acknowledgement. */
  #unregisteredTicks = 0

  get node(): UniqueAddress | undefined {
    return this.#node
  }

  get term(): number {
    return this.#term
  }

  get isCoordinatorStarting(): boolean {
    return this.#isCoordinatorStarting
  }

  get isRegistered(): boolean {
    return this.#isRegistered
  }

  /** Whether any coordinator has ever acknowledged this region. */
  get wasRegistered(): boolean {
    return this.#wasRegistered
  }

  isCoordinator({ uid }: UniqueAddress): boolean {
    return uid === this.#node?.uid
  }

  /** Applies a membership change. Returns true if the region must register with a different node. */
  onMembersChanged(
    oldest: UniqueAddress | undefined,
    isMember: (node: UniqueAddress) => boolean,
  ): boolean {
    const node = this.#node
    const isGone = node === undefined || !isMember(node)
    if ((this.#isNodeAnnounced && !isGone) || oldest?.uid === node?.uid) return false
    this.#switchCoordinator(oldest, false)
    return oldest !== undefined
  }

  /** Handles an announcement that `node` coordinates in `term`. Returns true if the region must register there. */
  onAnnouncement(node: UniqueAddress, term: number): boolean {
    const isKnown = this.#isRegistered || (this.#isNodeAnnounced && this.isCoordinator(node))
    if (term < this.#term || (term === this.#term && isKnown)) return false
    this.#term = term
    this.#switchCoordinator(node, true)
    return true
  }

  /** Records a term. Returns true if it is later than the known one, so the coordinator must be informed. */
  onTermSeen(term: number): boolean {
    if (term <= this.#term) return false
    this.#term = term
    this.#isRegistered = false
    return true
  }

  /** Records that the presumed coordinator is still starting. */
  onCoordinatorStarting(): void {
    this.#isCoordinatorStarting = true
  }

  /** Records a `RegisterAck`. Returns false if its term is outdated. */
  onRegisterAck(term: number): boolean {
    if (term < this.#term) return false
    this.#term = term
    this.#isNodeAnnounced = true
    if (!this.#isRegistered) this.#retryTicks = 0
    this.#unregisteredTicks = 0
    this.#isRegistered = this.#wasRegistered = true
    return true
  }

  /**
   * Advances by one retry interval. `isDue` means register now: on every tick until acknowledged, then on every tenth,
   * to recover from lost messages. `isUnanswered` calls for a warning, every tenth unacknowledged tick.
   */
  tick(): { readonly isDue: boolean; readonly isUnanswered: boolean } {
    const isTenth = ++this.#retryTicks % 10 === 0
    if (this.#isRegistered) return { isDue: isTenth, isUnanswered: false }
    return { isDue: true, isUnanswered: ++this.#unregisteredTicks % 10 === 0 }
  }

  #switchCoordinator(node: UniqueAddress | undefined, isNamed: boolean): void {
    this.#node = node
    this.#isNodeAnnounced = isNamed
    this.#isCoordinatorStarting = false
    this.#isRegistered = false
  }
}
