import { compareAge, isDownOrExiting, type Member, UP_NUMBER_NONE } from '../membership/member.ts'
import { RemovalMargin } from '../fencing/removal-margin.ts'
import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import type { HandOverMessage } from './messages.ts'

/** The settings of a singleton's manager. Times are in milliseconds. */
export interface ManagerRules {
  /** The role required to host the singleton, if any. */
  readonly role: string | undefined
  /** How long to wait after the removal of a member that may still run. */
  readonly removalMarginMs: number
  /** The delay before restarting an instance that stopped unexpectedly. */
  readonly restartAfterMs: number
  /** The number of handover requests without a reply before `Stuck` is reported. */
  readonly retriesMax: number
  /**
   * How long a backlog may take to transfer before it is dropped, counted from the handover's start or the end of
   * `AwaitingStash`.
   */
  readonly backlogMs: number
}

/** The messages that this node has accepted for the singleton and not handled. */
export type BacklogState =
  /** A running instance is handling the messages. */
  | 'Open'
  /**
   * The stopping instance has a stash, which its cleanup may still handle. Each resource has its own time limit for
   * closing.
   */
  | 'AwaitingStash'
  /** The instance takes no more messages, but some may still be in flight. */
  | 'Growing'
  | 'Complete'
  | 'None'

export type ManagerPhase =
  /** This node is not Up yet, or an older member is the host. */
  | 'Younger'
  /** This node is the next host, and waits for older members to finish. */
  | 'BecomingOldest'
  | 'Oldest'
  /** The instance was told to stop. */
  | 'HandingOver'
  /** This node will never start another instance. */
  | 'End'

/** An action for the manager actor to execute. */
export type ManagerEffect =
  | { readonly type: 'Send'; readonly to: UniqueAddress; readonly message: HandOverMessage }
  | { readonly type: 'Start'; readonly epoch: number }
  /** Stop the instance gracefully, then call `onInstanceStopped`. */
  | { readonly type: 'Stop' }
  /** Stop the instance immediately, because this node is no longer a member. */
  | { readonly type: 'Kill' }
  /** Send the backlog; `onBacklogTaken` or `onBacklogRefused` is called with the reply. */
  | { readonly type: 'PassOn'; readonly to: UniqueAddress }
  | { readonly type: 'DropBacklog' }
  /** These nodes do not reply. The handover is retried, and no instance starts until it completes. */
  | { readonly type: 'Stuck'; readonly waitingFor: readonly UniqueAddress[] }

/**
 * A pure state machine that decides whether this node runs a singleton's instance.
 *
 * The oldest member runs it. A member starts an instance only when every older member that it has seen has either
 * promised never to run one again (`HandOverDone`), or was removed and has certainly stopped: it was replaced, or the
 * removal margin has passed. No timeout overrides this rule. A member becomes Up with a higher `upNumber` than all
 * existing members, so no older one can appear later.
 *
 * Each instance has a higher epoch than its predecessors. It runs on the same node as the last one or on a younger
 * node, so deriving epochs from the node's `upNumber` orders them without clocks or messages.
 *
 * A node sends no `HandOverDone` while it has a backlog of unhandled messages, and accepts no backlog once it is
 * leaving. So the next instance cannot start without the backlog. If its recipient leaves without replying, the next
 * successor gets a copy, and may get a second from that recipient.
 */
export class SingletonManager {
  readonly #self: UniqueAddress
  readonly #rules: ManagerRules
  readonly #marginTracker: RemovalMargin
  #phase: ManagerPhase = 'Younger'
  #members: readonly Member[] = []
  /** The eligible members older than this node. */
  #olderMembers: readonly Member[] = []
  /** Keys of the members that will never run another instance. */
  readonly #handedOverNodes = new Set<string>()
  /** Keys of the members that have announced their exit, which gossip may not show yet. */
  readonly #exitingNodes = new Set<string>()
  /** Removed members, and until when each may still run an instance. */
  readonly #removalMargins = new Map<
    string,
    { readonly member: Member; readonly untilMs: number }
  >()
  /** The nodes waiting for `HandOverDone`, by node key. */
  readonly #handOverRequesters = new Map<string, UniqueAddress>()
  readonly #notifiedOfHandOver = new Set<string>()
  #backlogState: BacklogState = 'None'
  #backlogDeadline: number | undefined
  /** The node that the backlog was sent to. */
  #backlogRecipient: UniqueAddress | undefined
  #hasInstance = false
  #isAborted = false
  /** Whether the whole cluster is shutting down, which makes a handover pointless. */
  #isFullShutdown = false
  #restartAt = 0
  #retries = 0
  #epoch = 0
  /** The lowest epoch for an instance on this node. */
  #firstOwnEpoch = 0

  constructor(self: UniqueAddress, rules: ManagerRules) {
    this.#self = self
    this.#rules = rules
    this.#marginTracker = new RemovalMargin(rules.removalMarginMs)
  }

  get phase(): ManagerPhase {
    return this.#phase
  }

  /** The highest known epoch. */
  get epoch(): number {
    return this.#epoch
  }

  /** Whether this node may exit: it has no instance or backlog, and has notified its successor, if any. */
  get isHandedOver(): boolean {
    if (this.#hasInstance || this.#backlogState !== 'None') return false
    const next = this.#successor()
    return this.#isAborted || next === undefined || this.#notifiedOfHandOver.has(nodeKey(next.node))
  }

  /** False once this node has started an instance, or is leaving. */
  get acceptsBacklog(): boolean {
    return this.#phase === 'Younger' || this.#phase === 'BecomingOldest'
  }

  /** Whether another node can take over. */
  get hasSuccessor(): boolean {
    return !this.#isAborted && this.#successor() !== undefined
  }

  /** Allocates the epoch for a new instance. */
  nextEpoch(): number {
    this.#epoch = Math.max(this.#epoch + 1, this.#firstOwnEpoch)
    return this.#epoch
  }

  /** Records an epoch reported by any node. */
  observeEpoch(epoch: number): void {
    this.#epoch = Math.max(this.#epoch, epoch)
  }

  /** Records an instance on `node`, which proves that no member older than that host still runs one. */
  onInstanceAt(node: UniqueAddress, epoch: number): void {
    this.observeEpoch(epoch)
    const host = this.#olderMembers.find((member) => sameNode(member.node, node))
    if (host === undefined) return
    for (const member of this.#olderMembers) {
      if (compareAge(member, host) < 0) this.#handedOverNodes.add(nodeKey(member.node))
    }
    for (const [key, { member }] of this.#removalMargins) {
      if (compareAge(member, host) < 0) this.#removalMargins.delete(key)
    }
  }

  /**
   * Records that a removed node has certainly stopped, so it needs no removal margin. `onMembersChanged` can miss this,
   * because a member may be marked `isReplaced` and removed within one turn.
   */
  onNodeStopped(node: UniqueAddress): void {
    this.#removalMargins.delete(nodeKey(node))
    this.#olderMembers = this.#olderMembers.filter((member) => !sameNode(member.node, node))
  }

  /** Handles a new membership view. */
  onMembersChanged(
    members: readonly Member[],
    now: number,
    unreachable: readonly Member[] = [],
  ): readonly ManagerEffect[] {
    this.#marginTracker.onMembersChanged(members, unreachable, now)
    this.#members = members.filter((member) => this.#mayHost(member))
    const self = members.find(({ node }) => sameNode(node, this.#self))
    const isRanked = self !== undefined && this.#mayHost(self)
    // Until this node is Up, every eligible member counts as older.
    const older = this.#members.filter((member) => !isRanked || compareAge(member, self) < 0)
    for (const gone of this.#olderMembers) this.#startRemovalMargin(gone, older, members, now)
    this.#olderMembers = older
    if (!isRanked) return []
    this.#firstOwnEpoch = self.upNumber * EPOCHS_PER_NODE
    if (self.status === 'Down') return this.abort()
    if (self.status === 'Exiting') return this.#beginHandOver()
    if (self.status !== 'Up' && self.status !== 'Leaving') this.#isFullShutdown = true
    return this.#tryToBecomeOldest(now, false)
  }

  /** Retries a handover or restart. Call it every second, and soon after an instance has failed. */
  tick(now: number): readonly ManagerEffect[] {
    if (this.#phase === 'HandingOver' || this.#phase === 'End') return this.#requestTakeOver()
    return this.#tryToBecomeOldest(now, true)
  }

  receive(from: UniqueAddress, message: HandOverMessage, now: number): readonly ManagerEffect[] {
    switch (message.type) {
      case 'HandOverToMe':
        return this.#onHandOverToMe(from)
      case 'HandOverInProgress':
        this.#retries = 0
        return []
      case 'HandOverDone':
        this.observeEpoch(message.epoch)
        this.#handedOverNodes.add(nodeKey(from))
        return this.#tryToBecomeOldest(now, false)
      case 'TakeOverFromMe':
        this.#exitingNodes.add(nodeKey(from))
        return this.#tryToBecomeOldest(now, false)
      default:
        return message satisfies never
    }
  }

  /** Records that the instance has stopped, whether on request or not. */
  onInstanceStopped(now: number): readonly ManagerEffect[] {
    this.#hasInstance = false
    this.#restartAt = now + this.#rules.restartAfterMs
    return this.#phase === 'HandingOver' || this.#phase === 'End' ? this.#finishHandOver() : []
  }

  /** Ends hosting permanently, because this node was downed or removed, or is terminating without leaving. */
  abort(how: 'Stop' | 'Kill' = 'Kill'): readonly ManagerEffect[] {
    const hasInstance = this.#hasInstance
    this.#isAborted = true
    this.#phase = 'End'
    return hasInstance ? [{ type: how }] : []
  }

  // ---- passing on the backlog ----

  /** Updates the backlog's state. Call it after each of the other methods, and whenever that state changes. */
  onBacklogState(state: BacklogState, now: number): readonly ManagerEffect[] {
    const wasHeld = this.#backlogState !== 'None'
    this.#backlogState = state
    if (this.#phase !== 'HandingOver' && this.#phase !== 'End') return []
    if (state === 'None') return wasHeld && !this.#hasInstance ? this.#finishHandOver() : []
    if (state === 'AwaitingStash' && this.hasSuccessor) {
      this.#backlogDeadline = undefined
      return []
    }
    this.#backlogDeadline ??= now + this.#rules.backlogMs
    if (state === 'Open') return []
    if (!this.hasSuccessor || now >= this.#backlogDeadline) return [{ type: 'DropBacklog' }]
    if (
      state === 'Growing' ||
      (this.#backlogRecipient !== undefined && this.#isStaying(this.#backlogRecipient))
    )
      return []
    const to = (this.#backlogRecipient = [...this.#handOverRequesters.values()].find((node) =>
      this.#isStaying(node),
    ))
    return to === undefined ? [] : [{ type: 'PassOn', to }]
  }

  /**
   * Records that `recipient` has the backlog. Members older than it are leaving, and get no `HandOverDone`, or one
   * could start without the backlog.
   */
  onBacklogTaken(recipient: UniqueAddress): void {
    const taker = this.#findMember(recipient)
    for (const member of this.#members)
      if (taker !== undefined && compareAge(member, taker) < 0) this.#skipAsSuccessor(member.node)
  }

  onBacklogRefused(recipient: UniqueAddress): void {
    if (this.#backlogRecipient !== undefined && sameNode(recipient, this.#backlogRecipient))
      this.#backlogRecipient = undefined
    this.#skipAsSuccessor(recipient)
  }

  #skipAsSuccessor(node: UniqueAddress): void {
    this.#handedOverNodes.add(nodeKey(node))
    this.#handOverRequesters.delete(nodeKey(node))
  }

  #isStaying(node: UniqueAddress): boolean {
    const member = this.#findMember(node)
    return member !== undefined && !isDownOrExiting(member)
  }

  #findMember(address: UniqueAddress): Member | undefined {
    return this.#members.find(({ node }) => sameNode(node, address))
  }

  // ---- becoming the oldest ----

  #tryToBecomeOldest(now: number, isTick: boolean): readonly ManagerEffect[] {
    // A node cannot host before it is Up.
    if (!this.#members.some(({ node }) => sameNode(node, this.#self))) return []
    if (this.#phase === 'End' || this.#phase === 'HandingOver' || this.#isFullShutdown) return []
    if (this.#phase === 'Oldest') {
      // Skip the restart delay for a backlog, which may hold many messages that each fail an instance.
      const isDue = now >= this.#restartAt || (isTick && this.#backlogState === 'Complete')
      return this.#hasInstance || !isDue ? [] : this.#start()
    }
    const before = this.#olderMembers.filter(
      ({ node }) => !this.#handedOverNodes.has(nodeKey(node)),
    )
    const isNext = before.every(
      (member) => isDownOrExiting(member) || this.#exitingNodes.has(nodeKey(member.node)),
    )
    if (!isNext) {
      this.#phase = 'Younger'
      return []
    }
    if (this.#phase !== 'BecomingOldest') this.#retries = 0
    this.#phase = 'BecomingOldest'
    if (before.length === 0) {
      const isSafe = [...this.#removalMargins.values()].every(({ untilMs }) => now >= untilMs)
      return isSafe ? this.#start() : []
    }
    if (isTick && ++this.#retries > this.#rules.retriesMax) {
      this.#retries = 0
      return [{ type: 'Stuck', waitingFor: before.map(({ node }) => node) }]
    }
    return before.map(({ node }) => ({ type: 'Send', to: node, message: { type: 'HandOverToMe' } }))
  }

  #start(): readonly ManagerEffect[] {
    this.#phase = 'Oldest'
    this.#hasInstance = true
    this.#removalMargins.clear()
    return [{ type: 'Start', epoch: this.nextEpoch() }]
  }

  /** Starts the removal margin for an older member that was removed and may still run an instance. */
  #startRemovalMargin(
    member: Member,
    older: readonly Member[],
    members: readonly Member[],
    now: number,
  ): void {
    const { node, isReplaced, status } = member
    const key = nodeKey(node)
    if (older.some((each) => sameNode(each.node, node)) || this.#handedOverNodes.has(key)) return
    const hasSuccessor = members.some((each) => each.node.address === node.address)
    if (isReplaced || hasSuccessor) return
    // A member that left gracefully while an even older one was the host never ran an instance.
    const isInnocent =
      status === 'Exiting' &&
      older.some(
        (each) =>
          compareAge(each, member) < 0 &&
          !isDownOrExiting(each) &&
          !this.#handedOverNodes.has(nodeKey(each.node)),
      )
    const untilMs = this.#marginTracker.marginEndsAt(node, now)
    if (!isInnocent) this.#removalMargins.set(key, { member, untilMs })
  }

  // ---- leaving ----

  #beginHandOver(): readonly ManagerEffect[] {
    if (this.#phase === 'End' || this.#phase === 'HandingOver') return this.#requestTakeOver()
    if (!this.#hasInstance) return this.#finishHandOver()
    this.#phase = 'HandingOver'
    return [{ type: 'Stop' }, ...this.#requestTakeOver()]
  }

  #onHandOverToMe(from: UniqueAddress): readonly ManagerEffect[] {
    if (this.#handedOverNodes.has(nodeKey(from))) return []
    if (!this.#hasInstance) {
      this.#handOverRequesters.set(nodeKey(from), from)
      return this.#finishHandOver()
    }
    const isFirst = this.#phase !== 'HandingOver'
    this.#phase = this.#phase === 'End' ? 'End' : 'HandingOver'
    this.#handOverRequesters.set(nodeKey(from), from)
    const answer = { type: 'Send', to: from, message: { type: 'HandOverInProgress' } } as const
    return isFirst ? [{ type: 'Stop' }, answer] : [answer]
  }

  /** Ends hosting permanently, and sends `HandOverDone` to the waiting nodes once no backlog remains. */
  #finishHandOver(): readonly ManagerEffect[] {
    this.#phase = 'End'
    if (this.#backlogState !== 'None') return this.#requestTakeOver()
    const answers: ManagerEffect[] = []
    for (const [key, to] of this.#handOverRequesters) {
      this.#notifiedOfHandOver.add(key)
      answers.push({ type: 'Send', to, message: { type: 'HandOverDone', epoch: this.#epoch } })
    }
    this.#handOverRequesters.clear()
    return [...answers, ...this.#requestTakeOver()]
  }

  /** Prompts the successor, which may not yet know that this node is leaving. */
  #requestTakeOver(): readonly ManagerEffect[] {
    const next = this.#successor()
    if (next === undefined) return []
    const key = nodeKey(next.node)
    if (this.#handOverRequesters.has(key) || this.#notifiedOfHandOver.has(key)) return []
    return [{ type: 'Send', to: next.node, message: { type: 'TakeOverFromMe' } }]
  }

  /** Returns the member that takes over from this node; undefined if an older member is the host. */
  #successor(): Member | undefined {
    if (this.#isFullShutdown) return undefined
    const [next] = this.#members
      .filter(({ node, status }) => {
        if (this.#handedOverNodes.has(nodeKey(node))) return false
        return (status === 'Up' || status === 'Leaving') && !sameNode(node, this.#self)
      })
      .sort(compareAge)
    return next === undefined || this.#olderMembers.includes(next) ? undefined : next
  }

  #mayHost({ status, roles, upNumber }: Member): boolean {
    const { role } = this.#rules
    if (status === 'Joining' || status === 'WeaklyUp' || upNumber === UP_NUMBER_NONE) return false
    return role === undefined || roles.includes(role)
  }
}

/**
 * How many fencing epochs each node has for its singleton instances, starting at its `upNumber` times this. That covers
 * a week of restarts. `upNumber` starts at the cluster's founding time in seconds, so epochs stay safe integers until
 * the year 2242.
 */
const EPOCHS_PER_NODE = 2 ** 20
