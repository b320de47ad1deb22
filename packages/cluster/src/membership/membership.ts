import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { admit, type Applicant, newMember, withoutPredecessors } from './admission.ts'
import { type Digest, digestOf } from './digest.ts'
import { briefSeen } from './gossip-codec.ts'
import { afterGossip, afterStatus, type Learned } from './gossip-exchange.ts'
import {
  gossipTarget,
  successorsOf,
  survivorsOf,
  toldAtOnce,
  unawareOfTheirEnd,
} from './gossip-targets.ts'
import {
  changed,
  emptyGossip,
  type Gossip,
  isConverged,
  leaderOf,
  membersOf,
  seenBy,
  withMembers,
} from './gossip.ts'
import { configDifferences, type JoinConfig } from './join-config.ts'
import {
  canAnybodyLead,
  type LeaderRules,
  leaderSteps,
  type LeaderSteps,
  mayLead,
  weaklyUpSteps,
} from './leader-steps.ts'
import { isLeavingForGood, isNotUpYet, type Member, UP_NUMBER_NONE } from './member.ts'
import type { MembershipMessage } from './messages.ts'
import { type Downed, downing, exited, leaving, preparing, stopped } from './requests.ts'

/** What one node's part in the membership goes by. */
export interface MembershipRules extends Applicant, LeaderRules {
  /** What who wants to join must have set alike. */
  readonly joinConfig: JoinConfig
}

/**
 * One node's part in the membership of its cluster.
 *
 * Intuition: everybody tells somebody, again and again, what he believes; views merge; when all who
 * count have seen the same view, the leader (the first in address order, no election) takes the next
 * step for everybody: Joining becomes Up, Leaving becomes Exiting, who is out is forgotten.
 *
 * Pure: messages, observations and the time come in, effects go out. Invariants: a member's status
 * only moves forward; a removed incarnation never returns; leader steps happen only on convergence.
 */
export class Membership {
  readonly #self: UniqueAddress
  readonly #selfKey: string
  readonly #rules: MembershipRules
  readonly #confirmedExits = new Set<string>()
  #gossip: Gossip = emptyGossip
  #digest: Digest = digestOf(emptyGossip)
  /** Consecutive ticks in which this node led without convergence. */
  #stuckTicks = 0
  /**
   * The highest age that a member has had. An age is never given twice, not even when its member is gone:
   * epochs of singletons begin with the age of their node.
   */
  #youngest = 0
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

  /** Member of a cluster; false before joining and after the end. */
  get isMember(): boolean {
    return !this.#isShutDown && this.selfMember !== undefined
  }

  /** Members that have said that they have finished leaving. */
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
   * Starts a cluster with nobody else in it. Who does has the first number, so the oldest member is
   * always well defined, and is Up at once, unless it has to wait for others: then it leads meanwhile. The
   * number is the second by the wall clock, so that members are younger than those of an earlier cluster.
   */
  startCluster(wallMs: number): readonly MembershipEffect[] {
    const upNumber = Math.max(1, Math.floor(wallMs / 1_000))
    const member = { ...newMember(this.#self, this.#rules), upNumber }
    const alone = changed(emptyGossip, this.#self, { members: withMembers(emptyGossip, member) })
    return [...this.#become(alone), ...this.#lead(wallMs)]
  }

  /**
   * We were let in. When we had been let in before, but not by all, both views are joined: who knew us
   * then may be gone.
   */
  #welcomed(from: UniqueAddress, theirs: Gossip): readonly MembershipEffect[] {
    if (!theirs.members.has(this.#selfKey)) return []
    if (!this.isMember) return this.#become(seenBy(theirs, this.#self))
    return this.selfMember !== undefined && isNotUpYet(this.selfMember)
      ? this.#learned(from, afterGossip(this.#gossip, theirs, this.#self))
      : []
  }

  #join(from: UniqueAddress, applicant: Applicant): readonly MembershipEffect[] {
    const admission = admit(this.#gossip, this.#self, from, applicant)
    switch (admission.type) {
      case 'Ignored':
        return []
      case 'IsMember':
        return [send(from, { type: 'Welcome', gossip: this.#gossip })]
      case 'UidTaken':
        return [send(from, admission)]
      // The new incarnation has to ask again until the old one is gone.
      case 'Replaces':
        return this.#become(admission.view)
      case 'Admitted': {
        const effects = this.#become(admission.view)
        return [...effects, send(from, { type: 'Welcome', gossip: this.#gossip })]
      }
    }
  }

  // ---- messages ----

  /** A message of another node, which has proven to be `from`. */
  receive(from: UniqueAddress, message: MembershipMessage): readonly MembershipEffect[] {
    if (this.#isShutDown) return []
    switch (message.type) {
      case 'InitJoin':
        return [send(from, this.#answerTo(message.config))]
      case 'Join':
        return this.#join(from, message)
      case 'Welcome':
        return this.#welcomed(from, message.gossip)
      case 'Status':
        return this.#status(from, message)
      case 'Gossip':
        return this.#gossiped(from, message.gossip)
      case 'ExitingConfirmed':
        return this.#exitConfirmed(from)
      case 'InitJoinAck':
      case 'InitJoinNack':
      case 'UidTaken':
      case 'StillMember':
      case 'StillMemberAck':
        // For the joining process and the stall guard; a member has no use for them.
        return []
      default:
        return message satisfies never
    }
  }

  #answerTo(config: JoinConfig): MembershipMessage {
    if (!this.isMember) return { type: 'InitJoinNack' }
    return { type: 'InitJoinAck', differing: configDifferences(config, this.#rules.joinConfig) }
  }

  #exitConfirmed(from: UniqueAddress): readonly MembershipEffect[] {
    if (!this.#isKnown(from)) return []
    this.#confirmedExits.add(nodeKey(from))
    return this.#wished(exited(this.#gossip, this.#self, from))
  }

  // ---- exchanging views ----

  #status(
    from: UniqueAddress,
    { digest, seen }: MembershipMessage & { readonly type: 'Status' },
  ): readonly MembershipEffect[] {
    if (!this.#listensTo(from)) return []
    return this.#learned(from, afterStatus(this.#gossip, this.#digest, digest, seen))
  }

  #gossiped(from: UniqueAddress, theirs: Gossip): readonly MembershipEffect[] {
    if (this.#isKnown(from) && theirs.tombstones.has(this.#selfKey))
      return this.#shutDown('removed')
    if (!this.#listensTo(from) || !theirs.members.has(this.#selfKey)) return []
    return this.#learned(from, afterGossip(this.#gossip, theirs, this.#self))
  }

  #learned(from: UniqueAddress, { view, answer }: Learned): readonly MembershipEffect[] {
    const effects = view === this.#gossip ? [] : this.#become(view)
    if (answer === undefined) return effects
    return [
      ...effects,
      answer === 'Gossip'
        ? sendGossip(from, this.#gossip)
        : sendStatus(from, this.#gossip, this.#digest),
    ]
  }

  #isKnown(from: UniqueAddress): boolean {
    return this.isMember && this.#gossip.members.has(nodeKey(from))
  }

  /** Members only, and not those we say are unreachable: their news would undo ours. */
  #listensTo(from: UniqueAddress): boolean {
    const { members, reachability } = this.#gossip
    const key = nodeKey(from)
    return this.isMember && members.has(key) && !reachability.saysUnreachable(this.#selfKey, key)
  }

  // ---- wishes ----

  /** The member at `address` is to leave in good order. */
  leave(address: string): readonly MembershipEffect[] {
    return this.#wished(leaving(this.#gossip, this.#self, address))
  }

  /** The member at `address` is to be regarded as dead, whatever it says. `uid`: only that incarnation. */
  down(address: string, uid?: string): readonly MembershipEffect[] {
    return this.#downed(downing(this.#gossip, this.#self, [{ address, uid }]))
  }

  /** Downs several incarnations in one step: who learns of the end of one learns of that of all. */
  downAll(nodes: readonly UniqueAddress[]): readonly MembershipEffect[] {
    return this.#downed(downing(this.#gossip, this.#self, nodes))
  }

  /** The process of `node` has certainly ended. */
  stopped(node: UniqueAddress): readonly MembershipEffect[] {
    return this.#downed({ view: stopped(this.#gossip, this.#self, node), victims: [] })
  }

  #downed({ view, victims }: Downed): readonly MembershipEffect[] {
    if (view === this.#gossip) return []
    const effects = this.#become(view)
    // If they are alive after all, they should know.
    const told = [...victims, ...survivorsOf(this.#gossip, this.#self)]
    return [...told.map((node) => sendGossip(node, this.#gossip)), ...effects]
  }

  /** The cluster is going to be shut down as a whole: nothing is to be moved around any more. */
  prepareForShutdown(): readonly MembershipEffect[] {
    return this.isMember ? this.#wished(preparing(this.#gossip, this.#self)) : []
  }

  #wished(view: Gossip): readonly MembershipEffect[] {
    return view === this.#gossip ? [] : this.#become(view)
  }

  /** What our failure detector says of `node`. */
  observed(node: UniqueAddress, isReachable: boolean): readonly MembershipEffect[] {
    return this.observedAll([{ node, isReachable }])
  }

  /** Likewise of several, in one step. */
  observedAll(
    observations: readonly { readonly node: UniqueAddress; readonly isReachable: boolean }[],
  ): readonly MembershipEffect[] {
    let { reachability } = this.#gossip
    for (const { node, isReachable } of observations) {
      if (!this.#isKnown(node)) continue
      reachability = reachability.observed(this.#selfKey, nodeKey(node), isReachable)
    }
    if (reachability === this.#gossip.reachability) return []
    return this.#become(changed(this.#gossip, this.#self, { reachability }))
  }

  /** Whether we count `node` among the members that are not on their way out. */
  counts(node: UniqueAddress): boolean {
    const member = this.#gossip.members.get(nodeKey(node))
    return this.isMember && member !== undefined && member.status !== 'Down'
  }

  // ---- ticks ----

  /** Few have seen our view, or somebody is Down: gossip is worth more haste than usual. */
  get isUrgent(): boolean {
    const { members, seen } = this.#gossip
    if (!this.isMember || members.size < 2) return false
    return (
      seen.size < members.size / 2 ||
      membersOf(this.#gossip).some(({ status }) => status === 'Down')
    )
  }

  /** Tells one other node, chosen by `random` in [0, 1): rather one that has not seen our view. */
  gossipTick(random: number): readonly MembershipEffect[] {
    if (!this.isMember) return []
    const target = gossipTarget(this.#gossip, this.#selfKey, random)
    return target === undefined ? [] : [sendStatus(target, this.#gossip, this.#digest)]
  }

  /**
   * If we are the leader and all have seen our view, everybody moves on one step. Who is not Up yet never
   * leads, but for the founder. When all who could have let us in are gone, nobody will; we end, and may
   * begin anew.
   */
  leaderTick(wallMs: number): readonly MembershipEffect[] {
    const self = this.selfMember
    if (self === undefined || mayLead(self)) return this.#lead(wallMs)
    return canAnybodyLead(this.#gossip) ? [] : this.#shutDown('removed')
  }

  /**
   * For after each message: when members are to be removed, a leader that has just heard that all have
   * seen its view does so now, under the same conditions as at its tick: until then nobody takes over what
   * they did. Otherwise who joins or leaves waits for the tick: many do so together, and get one new view.
   */
  leadIfConverged(wallMs: number): readonly MembershipEffect[] {
    if (!membersOf(this.#gossip).some(isLeavingForGood)) return []
    const self = this.selfMember
    if (self === undefined || !mayLead(self)) return []
    return this.#isLeader && this.isConverged ? this.#lead(wallMs) : []
  }

  #lead(wallMs: number): readonly MembershipEffect[] {
    if (!this.isMember || !this.#isLeader) {
      this.#stuckTicks = 0
      return []
    }
    const steps = this.#steps(wallMs)
    if (steps === undefined || steps.after === this.#gossip) return []
    const effects = this.#become(steps.after)
    const told = toldAtOnce(this.#gossip, this.#self, steps)
    return [...effects, ...told.map((node) => sendGossip(node, this.#gossip))]
  }

  /** Without convergence, a leader can only make joining members WeaklyUp. */
  #steps(wallMs: number): LeaderSteps | undefined {
    if (this.isConverged) {
      this.#stuckTicks = 0
      const moment = { confirmedExits: this.#confirmedExits, wallMs, youngest: this.#youngest }
      return leaderSteps(this.#gossip, this.#self, moment, this.#rules)
    }
    const { weaklyUpTicks } = this.#rules
    if (weaklyUpTicks === 0 || ++this.#stuckTicks < weaklyUpTicks) return undefined
    return weaklyUpSteps(this.#gossip, this.#self, this.#rules)
  }

  // ---- the end ----

  /**
   * Everything that had to be handed over is; those who are likely to lead may remove us. They get our
   * view with it: if we led, nobody else may know that we are Exiting, and who takes us for the leader
   * waits for us.
   */
  exitingDone(): readonly MembershipEffect[] {
    this.#isShutDown = true
    return successorsOf(this.#gossip, this.#self).flatMap((node) => [
      sendGossip(node, this.#gossip),
      send(node, { type: 'ExitingConfirmed' }),
    ])
  }

  /** `by` says on its link that its cluster has removed us. A member of our view is believed. */
  toldRemoved(by: UniqueAddress): readonly MembershipEffect[] {
    return this.#isKnown(by) ? this.#shutDown('removed') : []
  }

  #shutDown(reason: 'downed' | 'removed'): readonly MembershipEffect[] {
    if (this.#isShutDown) return []
    this.#isShutDown = true
    return [{ type: 'ShutDown', reason }]
  }

  // ---- a new view ----

  #become(view: Gossip): readonly MembershipEffect[] {
    const before = this.#gossip
    const after = withoutPredecessors(view, this.#self)
    this.#gossip = after
    if (after.members !== before.members || after.version !== before.version) {
      this.#digest = digestOf(after)
      for (const { upNumber } of after.members.values()) {
        if (upNumber !== UP_NUMBER_NONE) this.#youngest = Math.max(this.#youngest, upNumber)
      }
      for (const key of this.#confirmedExits) {
        if (!after.members.has(key)) this.#confirmedExits.delete(key)
      }
    }
    const effect: MembershipEffect = { type: 'Changed', before, after }
    if (this.selfMember?.status !== 'Down' || this.#isShutDown) return [effect]
    // We go at once. Others who are Down may not know it, and whoever decided may not reach them.
    const others = unawareOfTheirEnd(after, this.#self).map((node) =>
      sendGossip(node, this.#gossip),
    )
    return [effect, ...others, ...this.#shutDown('downed')]
  }
}

/** What the driver of a node's membership has to do. */
export type MembershipEffect =
  | { readonly type: 'Send'; readonly to: UniqueAddress; readonly message: MembershipMessage }
  /** Our view has changed; events follow from the difference. */
  | { readonly type: 'Changed'; readonly before: Gossip; readonly after: Gossip }
  /** We are no member any more and must stop serving. */
  | { readonly type: 'ShutDown'; readonly reason: 'downed' | 'removed' }

function send(to: UniqueAddress, message: MembershipMessage): MembershipEffect {
  return { type: 'Send', to, message }
}

/** The whole view. */
function sendGossip(to: UniqueAddress, gossip: Gossip): MembershipEffect {
  return send(to, { type: 'Gossip', gossip })
}

/** The digest of the view, and who has seen it. */
function sendStatus(to: UniqueAddress, gossip: Gossip, digest: Digest): MembershipEffect {
  return send(to, { type: 'Status', digest, seen: briefSeen(gossip) })
}
