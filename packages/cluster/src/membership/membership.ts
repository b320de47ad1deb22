import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { decideAdmission, type Applicant, newMember, withoutPredecessors } from './admission.ts'
import { type Digest, digestOf } from './digest.ts'
import { encodeSeen } from './gossip-codec.ts'
import { receiveGossip, receiveStatus, type GossipOutcome } from './gossip-exchange.ts'
import {
  gossipTarget,
  nextLeadersOf,
  survivorsToNotify,
  nodesToNotifyNow,
  unawareDownedNodes,
} from './gossip-targets.ts'
import {
  withLocalChange,
  emptyGossip,
  type Gossip,
  isConverged,
  leaderOf,
  membersOf,
  markSeenBy,
  withMembers,
} from './gossip.ts'
import { configDifferences, type JoinConfig } from './join-config.ts'
import {
  canAnyMemberLead,
  type LeaderRules,
  leaderActions,
  type LeaderActions,
  mayLead,
  weaklyUpActions,
} from './leader-actions.ts'
import { isDownOrExiting, isNotUpYet, type Member, UP_NUMBER_NONE } from './member.ts'
import type { MembershipMessage } from './messages.ts'
import {
  type Downed,
  markDown,
  markExiting,
  markLeaving,
  markPreparingForShutdown,
  markStopped,
} from './requests.ts'

export interface MembershipRules extends Applicant, LeaderRules {
  /** The settings that a joining node must match. */
  readonly joinConfig: JoinConfig
}

/**
 * One node's membership state machine.
 *
 * Each node repeatedly gossips its view to a peer, which merges it. Once all voting members have seen the same view,
 * the leader (normally the first reachable voting member in address order, without an election) advances the members:
 * Joining becomes Up, Leaving becomes Exiting, and departed members are removed.
 *
 * Pure: it takes messages, observations and the time, and returns effects. Invariants: a member's status only moves
 * forward; a removed incarnation never returns; the leader acts only on convergence, except to make members WeaklyUp.
 */
export class Membership {
  readonly #self: UniqueAddress
  readonly #selfKey: string
  readonly #rules: MembershipRules
  readonly #confirmedExits = new Set<string>()
  #gossip: Gossip = emptyGossip
  #digest: Digest = digestOf(emptyGossip)
  /** Consecutive ticks in which this node led without convergence. */
  #unconvergedTicks = 0
  /**
   * The highest `upNumber` seen. Numbers are not reused even after a removal, because singleton epochs are derived from
   * them.
   */
  #highestUpNumber = 0
  #isShutDown = false

  constructor(self: UniqueAddress, rules: MembershipRules) {
    this.#self = self
    this.#selfKey = nodeKey(self)
    this.#rules = rules
  }

  get gossip(): Gossip {
    return this.#gossip
  }

  get selfMember(): Member | undefined {
    return this.#gossip.members.get(this.#selfKey)
  }

  /** False before this node joins and after it shuts down. */
  get isMember(): boolean {
    return !this.#isShutDown && this.selfMember !== undefined
  }

  /** Keys of the members that have confirmed their exit. */
  get confirmedExits(): ReadonlySet<string> {
    return this.#confirmedExits
  }

  get leader(): UniqueAddress | undefined {
    return leaderOf(this.#gossip, this.#self)
  }

  get #isLeader(): boolean {
    const { leader } = this
    return leader !== undefined && sameNode(leader, this.#self)
  }

  get isConverged(): boolean {
    return this.isMember && isConverged(this.#gossip, this.#self, this.#confirmedExits)
  }

  // ---- joining ----

  /**
   * Forms a one-node cluster. The founder gets the first `upNumber`, so the oldest member is always defined. It becomes
   * Up at once, or leads while waiting for `minMembers`. The number is the wall-clock time in seconds, so that it
   * exceeds those of an earlier cluster.
   */
  startCluster(wallMs: number): readonly MembershipEffect[] {
    const upNumber = Math.max(1, Math.floor(wallMs / 1_000))
    const member = { ...newMember(this.#self, this.#rules), upNumber }
    const alone = withLocalChange(emptyGossip, this.#self, {
      members: withMembers(emptyGossip, member),
    })
    return [...this.#updateGossip(alone), ...this.#performLeaderActions(wallMs)]
  }

  /**
   * Adopts the view in a Welcome. A node that was admitted before but is not Up merges both views, since the member
   * that first admitted it may have crashed.
   */
  #onWelcome(from: UniqueAddress, theirs: Gossip): readonly MembershipEffect[] {
    if (!theirs.members.has(this.#selfKey)) return []
    if (!this.isMember) return this.#updateGossip(markSeenBy(theirs, this.#self))
    return this.selfMember !== undefined && isNotUpYet(this.selfMember)
      ? this.#applyAndReply(from, receiveGossip(this.#gossip, theirs, this.#self))
      : []
  }

  #onJoin(from: UniqueAddress, applicant: Applicant): readonly MembershipEffect[] {
    const admission = decideAdmission(this.#gossip, this.#self, from, applicant)
    switch (admission.type) {
      case 'Ignored':
        return []
      case 'IsMember':
        return [send(from, { type: 'Welcome', gossip: this.#gossip })]
      case 'UidTaken':
        return [send(from, admission)]
      // The new incarnation must retry until the old one is removed.
      case 'Replaces':
        return this.#updateGossip(admission.view)
      case 'Admitted': {
        const effects = this.#updateGossip(admission.view)
        return [...effects, send(from, { type: 'Welcome', gossip: this.#gossip })]
      }
    }
  }

  // ---- messages ----

  /** Handles a message from the authenticated peer `from`. */
  receive(from: UniqueAddress, message: MembershipMessage): readonly MembershipEffect[] {
    if (this.#isShutDown) return []
    switch (message.type) {
      case 'InitJoin':
        return [send(from, this.#replyToInitJoin(message.config))]
      case 'Join':
        return this.#onJoin(from, message)
      case 'Welcome':
        return this.#onWelcome(from, message.gossip)
      case 'Status':
        return this.#onStatus(from, message)
      case 'Gossip':
        return this.#onGossip(from, message.gossip)
      case 'ExitingConfirmed':
        return this.#onExitingConfirmed(from)
      case 'InitJoinAck':
      case 'InitJoinNack':
      case 'UidTaken':
      case 'StillMember':
      case 'StillMemberAck':
        // `JoiningDriver` and `StallDriver` handle these.
        return []
      default:
        return message satisfies never
    }
  }

  #replyToInitJoin(config: JoinConfig): MembershipMessage {
    if (!this.isMember) return { type: 'InitJoinNack' }
    return { type: 'InitJoinAck', differing: configDifferences(config, this.#rules.joinConfig) }
  }

  #onExitingConfirmed(from: UniqueAddress): readonly MembershipEffect[] {
    if (!this.#isKnownMember(from)) return []
    this.#confirmedExits.add(nodeKey(from))
    const effects = this.#updateGossipIfChanged(markExiting(this.#gossip, this.#self, from))
    if (!this.#isLeader) return effects
    // The removal needs convergence. Random gossip can take so long that the arbiter downs the departed node.
    const unseen = survivorsToNotify(this.#gossip, this.#self).filter(
      (node) => !this.#gossip.seen.has(nodeKey(node)),
    )
    return [...effects, ...unseen.map((node) => sendGossip(node, this.#gossip))]
  }

  // ---- exchanging views ----

  #onStatus(
    from: UniqueAddress,
    { digest, seen }: MembershipMessage & { readonly type: 'Status' },
  ): readonly MembershipEffect[] {
    if (!this.#acceptsGossipFrom(from)) return []
    return this.#applyAndReply(from, receiveStatus(this.#gossip, this.#digest, digest, seen))
  }

  #onGossip(from: UniqueAddress, theirs: Gossip): readonly MembershipEffect[] {
    if (this.#isKnownMember(from) && theirs.tombstones.has(this.#selfKey))
      return this.#shutDown('removed')
    if (!this.#acceptsGossipFrom(from) || !theirs.members.has(this.#selfKey)) return []
    return this.#applyAndReply(from, receiveGossip(this.#gossip, theirs, this.#self))
  }

  #applyAndReply(from: UniqueAddress, { view, reply }: GossipOutcome): readonly MembershipEffect[] {
    const effects = view === this.#gossip ? [] : this.#updateGossip(view)
    if (reply === undefined) return effects
    return [
      ...effects,
      reply === 'Gossip'
        ? sendGossip(from, this.#gossip)
        : sendStatus(from, this.#gossip, this.#digest),
    ]
  }

  #isKnownMember(from: UniqueAddress): boolean {
    return this.isMember && this.#gossip.members.has(nodeKey(from))
  }

  /**
   * Whether to accept gossip from a peer. It must be a member that this node can reach, or its view could undo this
   * node's changes.
   */
  #acceptsGossipFrom(from: UniqueAddress): boolean {
    const { members, reachability } = this.#gossip
    const key = nodeKey(from)
    return this.isMember && members.has(key) && !reachability.reportsUnreachable(this.#selfKey, key)
  }

  // ---- requests ----

  /** Starts the graceful leave of the member at `address`. */
  leave(address: string): readonly MembershipEffect[] {
    return this.#updateGossipIfChanged(markLeaving(this.#gossip, this.#self, address))
  }

  /** Downs the member at `address`, even if it is alive. `uid` selects one incarnation. */
  down(address: string, uid?: string): readonly MembershipEffect[] {
    return this.#applyDowning(markDown(this.#gossip, this.#self, [{ address, uid }]))
  }

  /** Downs several incarnations in one change, so that peers learn of all of them together. */
  downAll(nodes: readonly UniqueAddress[]): readonly MembershipEffect[] {
    return this.#applyDowning(markDown(this.#gossip, this.#self, nodes))
  }

  /** Downs a node whose process has certainly ended. */
  downAsStopped(node: UniqueAddress): readonly MembershipEffect[] {
    return this.#applyDowning({ view: markStopped(this.#gossip, this.#self, node), victims: [] })
  }

  #applyDowning({ view, victims }: Downed): readonly MembershipEffect[] {
    if (view === this.#gossip) return []
    const effects = this.#updateGossip(view)
    // Notify the downed nodes too, in case they are still running.
    const told = [...victims, ...survivorsToNotify(this.#gossip, this.#self)]
    return [...told.map((node) => sendGossip(node, this.#gossip)), ...effects]
  }

  /** Announces a shutdown of the whole cluster, which stops rebalancing. */
  prepareForShutdown(): readonly MembershipEffect[] {
    return this.isMember
      ? this.#updateGossipIfChanged(markPreparingForShutdown(this.#gossip, this.#self))
      : []
  }

  #updateGossipIfChanged(view: Gossip): readonly MembershipEffect[] {
    return view === this.#gossip ? [] : this.#updateGossip(view)
  }

  /** Records the failure detector's verdict on `node`. */
  observeReachability(node: UniqueAddress, isReachable: boolean): readonly MembershipEffect[] {
    return this.observeReachabilities([{ node, isReachable }])
  }

  /** Records several reachability verdicts as one change. */
  observeReachabilities(
    observations: readonly { readonly node: UniqueAddress; readonly isReachable: boolean }[],
  ): readonly MembershipEffect[] {
    let { reachability } = this.#gossip
    for (const { node, isReachable } of observations) {
      if (!this.#isKnownMember(node)) continue
      reachability = reachability.withObservation(this.#selfKey, nodeKey(node), isReachable)
    }
    if (reachability === this.#gossip.reachability) return []
    return this.#updateGossip(withLocalChange(this.#gossip, this.#self, { reachability }))
  }

  /** Whether `node` is a member that is not Down, in this member's view. */
  isActiveMember(node: UniqueAddress): boolean {
    const member = this.#gossip.members.get(nodeKey(node))
    return this.isMember && member !== undefined && member.status !== 'Down'
  }

  // ---- ticks ----

  /** Whether to gossip faster: fewer than half of the members have seen the view, or one is Down. */
  get needsFastGossip(): boolean {
    const { members, seen } = this.#gossip
    if (!this.isMember || members.size < 2) return false
    return (
      seen.size < members.size / 2 ||
      membersOf(this.#gossip).some(({ status }) => status === 'Down')
    )
  }

  /** Sends the digest to one peer, chosen by `random` in [0, 1), preferably one that has not seen the view. */
  gossipTick(random: number): readonly MembershipEffect[] {
    if (!this.isMember) return []
    const target = gossipTarget(this.#gossip, this.#selfKey, random)
    return target === undefined ? [] : [sendStatus(target, this.#gossip, this.#digest)]
  }

  /**
   * Performs the leader's actions if this node leads. A node that is not Up never leads, unless it is the founder. It
   * shuts down if no member is left that could make it Up, so that it can be restarted.
   */
  leaderTick(wallMs: number): readonly MembershipEffect[] {
    const self = this.selfMember
    if (self === undefined || mayLead(self)) return this.#performLeaderActions(wallMs)
    return canAnyMemberLead(this.#gossip) ? [] : this.#shutDown('removed')
  }

  /**
   * Performs the leader's actions without waiting for the tick if a member is Down or Exiting, because failover waits
   * for its removal. Call it after each message. Other changes wait for the tick, which batches them into one view.
   */
  leadIfConverged(wallMs: number): readonly MembershipEffect[] {
    if (!membersOf(this.#gossip).some(isDownOrExiting)) return []
    const self = this.selfMember
    if (self === undefined || !mayLead(self)) return []
    return this.#isLeader && this.isConverged ? this.#performLeaderActions(wallMs) : []
  }

  #performLeaderActions(wallMs: number): readonly MembershipEffect[] {
    if (!this.isMember || !this.#isLeader) {
      this.#unconvergedTicks = 0
      return []
    }
    const steps = this.#nextLeaderActions(wallMs)
    if (steps === undefined || steps.after === this.#gossip) return []
    const effects = this.#updateGossip(steps.after)
    const told = nodesToNotifyNow(this.#gossip, this.#self, steps)
    return [...effects, ...told.map((node) => sendGossip(node, this.#gossip))]
  }

  /** Without convergence, a leader can only make joining members WeaklyUp. */
  #nextLeaderActions(wallMs: number): LeaderActions | undefined {
    if (this.isConverged) {
      this.#unconvergedTicks = 0
      const moment = {
        confirmedExits: this.#confirmedExits,
        wallMs,
        youngest: this.#highestUpNumber,
      }
      return leaderActions(this.#gossip, this.#self, moment, this.#rules)
    }
    const { weaklyUpTicks } = this.#rules
    if (weaklyUpTicks === 0 || ++this.#unconvergedTicks < weaklyUpTicks) return undefined
    return weaklyUpActions(this.#gossip, this.#self, this.#rules)
  }

  // ---- shutdown ----

  /**
   * Notifies the likely next leaders that this node has finished its handoffs and may be removed. Sends its view too:
   * if it was the leader, no peer may know that it is Exiting, and they would wait for it.
   */
  onExitingDone(): readonly MembershipEffect[] {
    this.#isShutDown = true
    return nextLeadersOf(this.#gossip, this.#self).flatMap((node) => [
      sendGossip(node, this.#gossip),
      send(node, { type: 'ExitingConfirmed' }),
    ])
  }

  /** Shuts down on a report that this node was removed, if `by` is a known member. */
  onRemovalNotice(by: UniqueAddress): readonly MembershipEffect[] {
    return this.#isKnownMember(by) ? this.#shutDown('removed') : []
  }

  #shutDown(reason: 'downed' | 'removed'): readonly MembershipEffect[] {
    if (this.#isShutDown) return []
    this.#isShutDown = true
    return [{ type: 'ShutDown', reason }]
  }

  // ---- a new view ----

  #updateGossip(view: Gossip): readonly MembershipEffect[] {
    const before = this.#gossip
    const after = withoutPredecessors(view, this.#self)
    this.#gossip = after
    if (after.members !== before.members || after.version !== before.version) {
      this.#digest = digestOf(after)
      for (const { upNumber } of after.members.values()) {
        if (upNumber !== UP_NUMBER_NONE)
          this.#highestUpNumber = Math.max(this.#highestUpNumber, upNumber)
      }
      for (const key of this.#confirmedExits) {
        if (!after.members.has(key)) this.#confirmedExits.delete(key)
      }
    }
    const effect: MembershipEffect = { type: 'Changed', before, after }
    if (this.selfMember?.status !== 'Down' || this.#isShutDown) return [effect]
    // Before shutting down, notify other Down members, which the deciding node may be unable to reach.
    const others = unawareDownedNodes(after, this.#self).map((node) =>
      sendGossip(node, this.#gossip),
    )
    return [effect, ...others, ...this.#shutDown('downed')]
  }
}

/** An action for the membership actor to execute. */
export type MembershipEffect =
  | { readonly type: 'Send'; readonly to: UniqueAddress; readonly message: MembershipMessage }
  /** The view has changed. Cluster events are derived from the difference. */
  | { readonly type: 'Changed'; readonly before: Gossip; readonly after: Gossip }
  /** This node is no longer a member, and must stop serving. */
  | { readonly type: 'ShutDown'; readonly reason: 'downed' | 'removed' }

function send(to: UniqueAddress, message: MembershipMessage): MembershipEffect {
  return { type: 'Send', to, message }
}

function sendGossip(to: UniqueAddress, gossip: Gossip): MembershipEffect {
  return send(to, { type: 'Gossip', gossip })
}

function sendStatus(to: UniqueAddress, gossip: Gossip, digest: Digest): MembershipEffect {
  return send(to, { type: 'Status', digest, seen: encodeSeen(gossip) })
}
