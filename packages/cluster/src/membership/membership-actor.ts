import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  type Logger,
} from '@troupe/actor'
import { livenessMs } from '@troupe/actor/spi'
import type { ArbiterDriver } from '../arbiter/arbiter-driver.ts'
import type { ArbiterEffect } from '../arbiter/arbitration.ts'
import { SharedStore } from '../arbiter/shared-store.ts'
import { type ClusterEvent, eventsBetween, stateOf } from '../cluster-events.ts'
import { DowningDriver } from '../downing/driver.ts'
import { HeartbeatsDriver } from '../failure-detection/heartbeats-driver.ts'
import { StallDriver } from '../fencing/stall-driver.ts'
import type { LocalNode } from '../local-node.ts'
import { nodeKey, nodeOfKey, sameNode, type UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import { type ClusterSettings, joinConfigOf } from '../settings.ts'
import type { DriverMessage, MembershipEnvironment } from './environment.ts'
import { endsGracefulLeave, logEvent } from './event-log.ts'
import { survivorsToNotify } from './gossip-targets.ts'
import { emptyGossip, type Gossip, unreachableOf } from './gossip.ts'
import { JoinGate, type JoinVerdict, USES_A_COPY } from './join-gate.ts'
import { JoiningDriver } from './joining-driver.ts'
import { Membership, type MembershipEffect } from './membership.ts'
import { type MembershipMessage, membershipProtocol } from './messages.ts'
import { memberAt } from './requests.ts'
import { type InitialState, Subscribers } from './subscribers.ts'

export type MembershipCommand =
  | ArbiterEffect
  | {
      readonly type: 'Subscribe'
      readonly subscriber: ActorRef<ClusterEvent>
      readonly initial: InitialState
    }
  | { readonly type: 'Unsubscribe'; readonly subscriber: ActorRef<ClusterEvent> }
  | { readonly type: 'Leave'; readonly address: string }
  | { readonly type: 'Down'; readonly address: string; readonly uid?: string }
  /** Down a member whose process has certainly ended. */
  | { readonly type: 'DownStopped'; readonly address: string }
  | { readonly type: 'PrepareForShutdown' }
  | { readonly type: 'LearnFeatures' }
  /** This node has finished its handoffs and other exit tasks. */
  | { readonly type: 'ExitingDone'; readonly replyTo: ActorRef<'Done'> }

type Join = MembershipMessage & { readonly type: 'Join' }

type Message =
  | MembershipCommand
  | DriverMessage
  | { readonly type: 'FromPeer'; readonly from: UniqueAddress; readonly message: MembershipMessage }
  | {
      readonly type: 'JoinChecked'
      readonly from: UniqueAddress
      readonly join: Join
      readonly verdict: JoinVerdict
    }
  | { readonly type: 'ToldRemoved'; readonly by: UniqueAddress }
  | { readonly type: 'AppVersionKnown'; readonly appVersion: string }
  | { readonly type: 'AppVersionFailed'; readonly err: unknown }
  | { readonly type: 'MarkStopped' }
  | { readonly type: 'JoinTick' }
  | { readonly type: 'SeedTick' }
  | { readonly type: 'GossipTick' }
  | { readonly type: 'LeaderTick' }
  | { readonly type: 'HeartbeatTick' }

/**
 * Creates the actor that connects the membership state machines to timers, randomness and the network, and publishes
 * their events.
 */
export function membershipActor(
  remoting: Remoting,
  settings: ClusterSettings,
  node: LocalNode,
  arbiter: ArbiterDriver | undefined,
): Behavior<MembershipCommand> {
  return Behaviors.setup<Message>((context) => {
    const driver = new MembershipDriver(context, remoting, settings, node, arbiter)
    driver.start()
    return Behaviors.receive(
      (message) => {
        driver.handle(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'Terminated') driver.onSubscriberStopped(signal.ref)
        // Without this actor, the node would still reply to heartbeats but take no part in membership.
        if (signal.type === 'PostStop') node.shutDown('membership stopped')
        return signal.type === 'Terminated' ? Behaviors.same : Behaviors.unhandled
      },
    )
  })
}

class MembershipDriver implements MembershipEnvironment {
  readonly context: ActorContext<Message>
  readonly remoting: Remoting
  readonly settings: ClusterSettings
  readonly self: UniqueAddress
  readonly log: Logger
  readonly node: LocalNode
  membership: Membership
  readonly #arbiter: ArbiterDriver | undefined
  readonly #stallDriver: StallDriver
  readonly #joining: JoiningDriver
  readonly #joinGate: JoinGate
  readonly #heartbeats: HeartbeatsDriver
  readonly #downing: DowningDriver
  readonly #subscribers: Subscribers
  readonly #random: () => number
  /** Whether the next gossip round is already scheduled early. */
  #isGossipingFast = false
  /**
   * Nodes downed with `hasStopped` and not yet marked as stopped. Removing them now would impose the removal margin.
   */
  readonly #toMarkStopped: UniqueAddress[] = []

  constructor(
    context: ActorContext<Message>,
    remoting: Remoting,
    settings: ClusterSettings,
    node: LocalNode,
    arbiter: ArbiterDriver | undefined,
  ) {
    this.context = context
    this.remoting = remoting
    this.settings = settings
    this.self = remoting.self
    this.log = context.log
    this.node = node
    this.membership = this.#newMembership('')
    this.#arbiter = arbiter
    this.#subscribers = new Subscribers(context, this.self)
    this.#joining = new JoiningDriver(this)
    this.#joinGate = new JoinGate(arbiter, SharedStore.get(context.system).proof)
    this.#heartbeats = new HeartbeatsDriver(this)
    this.#stallDriver = new StallDriver(this, this.#heartbeats)
    this.#downing = new DowningDriver(this, this.#heartbeats)
    const random = context.system.platform.random.fork('gossip')
    this.#random = () => random.next()
  }

  start(): void {
    const { self, timers } = this.context
    const { remoting } = this
    remoting.register(membershipProtocol, (from, message) =>
      self.tell({ type: 'FromPeer', from, message }),
    )
    this.#heartbeats.start()
    remoting.observe({
      onRemovalNotice: (by) => self.tell({ type: 'ToldRemoved', by }),
      onUnresponsive: ({ address, uid }) => self.tell({ type: 'Down', address, uid }),
      onHandshake: (node, features) => this.node.features.onHandshake(node, features),
    })
    const { leaderIntervalMs, heartbeatIntervalMs, joinRetryMs } = this.settings
    this.#scheduleGossip()
    timers.startTimerWithFixedDelay('leader', { type: 'LeaderTick' }, leaderIntervalMs)
    timers.startTimerWithFixedDelay('heartbeat', { type: 'HeartbeatTick' }, heartbeatIntervalMs)
    timers.startTimerWithFixedDelay('join', { type: 'JoinTick' }, joinRetryMs)
    this.node.explainDowning = () => this.#downing.explain()
    const { appVersion } = this.settings
    if (typeof appVersion === 'string') this.#startJoining(appVersion)
    else {
      this.context.pipeToSelf(
        appVersion,
        (known): Message => ({ type: 'AppVersionKnown', appVersion: known }),
        (err): Message => ({ type: 'AppVersionFailed', err }),
      )
    }
  }

  /** Starts joining, which has to wait until the app version is known. */
  #startJoining(appVersion: string): void {
    this.membership = this.#newMembership(appVersion)
    this.#joining.start(appVersion)
    this.#arbiter?.start(this.context.self)
  }

  #newMembership(appVersion: string): Membership {
    const { roles, tombstoneMs, minMembers, minMembersByRole } = this.settings
    const { weaklyUpAfterMs, leaderIntervalMs } = this.settings
    return new Membership(this.self, {
      roles,
      appVersion,
      tombstoneMs,
      minMembers,
      minMembersByRole,
      weaklyUpTicks: Math.ceil(weaklyUpAfterMs / leaderIntervalMs),
      joinConfig: joinConfigOf(this.settings),
    })
  }

  handle(message: Message): void {
    switch (message.type) {
      case 'FromPeer':
        this.#onPeerMessage(message.from, message.message)
        return
      case 'JoinChecked':
        this.#onJoinChecked(message.from, message.join, message.verdict)
        return
      case 'HeartbeatAnswered':
        this.#heartbeats.onHeartbeatReply(message.by, message.at)
        return
      case 'AppVersionKnown':
        this.#startJoining(message.appVersion)
        return
      case 'AppVersionFailed':
        this.log.error(
          { err: message.err },
          'the appVersion promise was rejected; shutting down without joining',
        )
        this.node.shutDown('appVersion was rejected')
        return
      case 'JoinTick':
        if (this.#joining.tick() === 'NotYet') return
        this.context.timers.startTimerWithFixedDelay('join', { type: 'SeedTick' }, SEED_WATCH_MS)
        return
      case 'SeedTick':
        this.#joining.checkForSecondCluster()
        return
      case 'GossipTick':
        this.perform(this.membership.gossipTick(this.#random()))
        this.#scheduleGossip()
        return
      case 'LeaderTick':
        if (this.#toMarkStopped.length > 0) return
        this.perform(this.membership.leaderTick(this.wallMs()))
        this.#downing.tick()
        return
      case 'LeaseAnswered':
        message.resume()
        return
      case 'HeartbeatTick':
        this.#stallDriver.tick()
        this.#heartbeats.tick()
        this.#dialForFeatures()
        this.#joining.checkOlderMembers()
        return
      case 'LearnFeatures':
        this.#dialForFeatures()
        return
      case 'Leave':
        this.perform(this.membership.leave(message.address))
        return
      case 'Down':
        this.#down(message.address, message.uid)
        return
      case 'FormCluster':
        this.#joining.formCluster()
        return
      case 'JoinThrough':
        this.#joining.joinThrough(message.seeds)
        return
      case 'Evicted':
        this.perform(this.membership.downAsStopped(message.node))
        this.perform(this.membership.leadIfConverged(this.wallMs()))
        return
      case 'ShutDown':
        // The first reason is the one that the shutdown reports.
        this.node.shutDown(message.reason)
        this.perform(this.membership.onRemovalNotice(this.self))
        return
      case 'DownStopped':
        this.#downAsStopped(message.address)
        return
      case 'MarkStopped':
        for (const node of this.#toMarkStopped.splice(0))
          this.perform(this.membership.downAsStopped(node))
        this.perform(this.membership.leadIfConverged(this.wallMs()))
        return
      case 'ToldRemoved':
        this.perform(this.membership.onRemovalNotice(message.by))
        return
      case 'ExitingDone':
        this.perform(this.membership.onExitingDone())
        message.replyTo.tell('Done')
        return
      case 'PrepareForShutdown':
        this.perform(this.membership.prepareForShutdown())
        return
      case 'Subscribe':
        this.#subscribers.add(message.subscriber, message.initial, this.membership.gossip)
        return
      case 'Unsubscribe':
        this.#subscribers.remove(message.subscriber)
        return
      default:
        return message satisfies never
    }
  }

  /** With an arbiter, a member becomes Down only after its lease has ended. */
  #down(address: string, uid: string | undefined): void {
    const arbiter = this.#arbiter
    if (arbiter === undefined) return this.perform(this.membership.down(address, uid))
    const node =
      uid === undefined ? memberAt(this.membership.gossip, address)?.node : { address, uid }
    if (node !== undefined) arbiter.machine.expel(node)
  }

  /**
   * Downs a member, and marks it as stopped in a second step. Replicators keep counting a replaced member toward
   * quorums unless they first see it as plain Down, which would leave the survivor of two nodes without a majority.
   */
  #downAsStopped(address: string): void {
    const { self } = this
    const { gossip } = this.membership
    const node = memberAt(gossip, address)?.node
    if (node === undefined) return
    // Another leader could remove an unreachable member between the two steps.
    if (
      unreachableOf(gossip, self).has(nodeKey(node)) &&
      survivorsToNotify(gossip, self).length > 0
    ) {
      this.perform(this.membership.downAsStopped(node))
      return
    }
    this.perform(this.membership.downAll([node]))
    if (sameNode(node, self)) return
    this.#toMarkStopped.push(node)
    this.context.timers.startSingleTimer('stopped', { type: 'MarkStopped' }, MARK_STOPPED_MS)
  }

  onSubscriberStopped(subscriber: ActorRef<never>): void {
    this.#subscribers.onSubscriberStopped(subscriber)
  }

  #scheduleGossip(): void {
    this.#isGossipingFast = this.membership.needsFastGossip
    const delayMs = this.settings.gossipIntervalMs / (this.#isGossipingFast ? GOSSIP_SPEEDUP : 1)
    this.context.timers.startSingleTimer('gossip', { type: 'GossipTick' }, delayMs)
  }

  #onPeerMessage(from: UniqueAddress, message: MembershipMessage): void {
    switch (message.type) {
      case 'InitJoinAck':
      case 'InitJoinNack':
        this.#joining.onInitJoinReply(from, message)
        return
      case 'UidTaken':
        this.#joining.onUidTaken(from, message.owner)
        return
      case 'StillMember':
        this.#stallDriver.onConfirmationRequest(from, message.round)
        return
      case 'StillMemberAck':
        if (message.isMember) this.#stallDriver.onConfirmation(from, message.round)
        else this.perform(this.membership.onRemovalNotice(from))
        return
      case 'Welcome':
        this.perform(this.membership.receive(from, message))
        if (this.membership.isMember) this.#joining.onWelcome()
        return
      case 'InitJoin':
        this.#joinGate.onInitJoin(from, message.config)
        this.#receive(from, message)
        return
      case 'Join':
        this.#checkJoin(from, message)
        return
      case 'Status':
      case 'Gossip':
      case 'ExitingConfirmed':
        this.#receive(from, message)
        return
      default:
        message satisfies never
    }
  }

  #receive(from: UniqueAddress, message: MembershipMessage): void {
    this.perform(this.membership.receive(from, message))
    this.perform(this.membership.leadIfConverged(this.wallMs()))
  }

  #checkJoin(from: UniqueAddress, join: Join): void {
    const check = this.#joinGate.check(from)
    if (check === 'Admit') return this.#receive(from, join)
    const checked = (verdict: JoinVerdict): Message => ({
      type: 'JoinChecked',
      from,
      join,
      verdict,
    })
    this.context.pipeToSelf(check, checked, () => checked('Ignore'))
  }

  #onJoinChecked(from: UniqueAddress, join: Join, verdict: JoinVerdict): void {
    if (verdict === 'Admit') return this.#receive(from, join)
    this.remoting.refused('StoreNotShared')
    if (verdict === 'Refuse')
      this.remoting.post(from, membershipProtocol, {
        type: 'InitJoinAck',
        differing: [USES_A_COPY],
      })
  }

  perform(effects: readonly MembershipEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          if (effect.message.type === 'UidTaken')
            this.#reportDuplicateUid(effect.to, effect.message.owner)
          this.remoting.post(effect.to, membershipProtocol, effect.message)
          break
        case 'Changed':
          this.#onGossipChanged(effect.before, effect.after)
          break
        case 'ShutDown':
          this.publish([{ type: 'ClusterShuttingDown', reason: effect.reason }])
          this.node.shutDown(`${effect.reason} by the cluster`)
          break
        default:
          effect satisfies never
      }
    }
  }

  #reportDuplicateUid(node: UniqueAddress, owner: string): void {
    this.remoting.refused('UidTaken')
    const fields = { node: node.address, uid: node.uid, owner }
    this.log.error(fields, 'refused a joining node with a duplicate uid. Restart that process')
  }

  #onGossipChanged(before: Gossip, after: Gossip): void {
    const { self } = this
    const isJoining = before === emptyGossip
    this.#downing.onGossip(after)
    if (after.members !== before.members || after.reachability !== before.reachability) {
      this.#heartbeats.onMembersChanged()
      this.#onMembersChanged(after)
      this.#stallDriver.onMembersChanged(after)
    }
    const events = eventsBetween(before, after, self)
    if (isJoining) this.log.info({ members: after.members.size }, 'joined the cluster')
    this.#quarantineRemoved(before, after, events)
    this.publish(events, before)
    if (this.membership.needsFastGossip && !this.#isGossipingFast) this.#scheduleGossip()
  }

  #onMembersChanged(gossip: Gossip): void {
    const before = this.node.status
    const status = gossip.members.get(nodeKey(this.self))?.status
    const state = stateOf(gossip, this.self)
    this.node.features.onMembersChanged(
      state.members.map(({ node }) => node),
      (node) => this.remoting.featuresOf(node),
    )
    this.#dialForFeatures()
    this.node.onStateChanged(state, status)
    if (status === before) return
    this.#arbiter?.startRoundIfJoining()
    if (status === 'Exiting') void this.context.system.terminate('leaving the cluster')
  }

  /** Dials members whose features are unknown, since a large cluster is not fully connected. */
  #dialForFeatures(): void {
    const { features } = this.node
    if (features.wasQueried) for (const node of features.membersToDial) this.#heartbeats.dial(node)
  }

  /** Quarantines the incarnations that were removed between the two views. */
  #quarantineRemoved(before: Gossip, after: Gossip, events: readonly ClusterEvent[]): void {
    for (const event of events) {
      if (event.type !== 'MemberRemoved') continue
      const { member, previousStatus, isReplaced } = event
      const hasLeftInOrder = previousStatus === 'Exiting' && !isReplaced
      const reason = `removed from the cluster (${previousStatus})`
      this.remoting.quarantine(member.node, reason, hasLeftInOrder)
    }
    if (before.tombstones === after.tombstones) return
    // Include nodes that this node never saw as members, so that refs to their actors are known to be dead.
    for (const key of after.tombstones.keys()) {
      if (before.tombstones.has(key) || before.members.has(key)) continue
      this.remoting.quarantine(nodeOfKey(key), 'removed from the cluster')
    }
  }

  publish(events: readonly ClusterEvent[], before: Gossip = emptyGossip): void {
    for (const event of events) {
      if (!endsGracefulLeave(event, before)) logEvent(this.log, event)
      this.#subscribers.publish(event)
    }
  }

  now(): number {
    return livenessMs(this.context.system.platform.clock)
  }

  wallMs(): number {
    return this.context.system.platform.clock.wallMs()
  }
}

/** The factor by which gossip speeds up while `Membership.needsFastGossip`. */
const GOSSIP_SPEEDUP = 3
/** How often to check whether non-member seeds are in another cluster. */
const SEED_WATCH_MS = 30_000
const MARK_STOPPED_MS = 50
