import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import { livenessMs } from '@troupe/actor/spi'
import type { ArbiterDriver } from '../arbiter/arbiter-driver.ts'
import type { ArbiterEffect } from '../arbiter/arbitration.ts'
import { type ClusterEvent, type ClusterState, eventsBetween, stateOf } from '../cluster-events.ts'
import { DowningDriver } from '../downing/driver.ts'
import type { DowningReport } from '../downing/report.ts'
import { downingRules } from '../downing/settings.ts'
import { HeartbeatsDriver } from '../failure-detection/heartbeats-driver.ts'
import { ShortPauses } from '../fencing/short-pauses.ts'
import { StallDriver } from '../fencing/stall-driver.ts'
import { StallGuard } from '../fencing/stall-guard.ts'
import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import { type ClusterSettings, joinConfigOf } from '../settings.ts'
import { logEvent } from './event-log.ts'
import { quarantineRemoved } from './farewells.ts'
import { survivorsOf } from './gossip-targets.ts'
import { emptyGossip, type Gossip, membersAt, unreachableOf } from './gossip.ts'
import { JoiningDriver } from './joining-driver.ts'
import type { MemberStatus } from './member.ts'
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
  /** Everything that leaving means on this node has been done. */
  | { readonly type: 'ExitingDone'; readonly replyTo: ActorRef<'Done'> }

type Message =
  | MembershipCommand
  | { readonly type: 'FromPeer'; readonly from: UniqueAddress; readonly message: MembershipMessage }
  | { readonly type: 'HeartbeatAnswered'; readonly by: UniqueAddress; readonly at: number }
  | { readonly type: 'ToldRemoved'; readonly by: UniqueAddress }
  | { readonly type: 'AppVersionKnown'; readonly appVersion: string }
  | { readonly type: 'AppVersionFailed'; readonly err: unknown }
  | { readonly type: 'MarkStopped' }
  | { readonly type: 'JoinTick' }
  | { readonly type: 'SeedTick' }
  | { readonly type: 'GossipTick' }
  | { readonly type: 'LeaderTick' }
  | { readonly type: 'HeartbeatTick' }
  | { readonly type: 'LeaseAnswered'; readonly resume: () => void }

export interface MembershipHooks {
  readonly arbiter: ArbiterDriver | undefined
  /** `explain`: what the resolver makes of the view of the moment. */
  onStart(explain: () => DowningReport, guard: StallGuard): void
  /** The doubt whether this node is still a member, after it had stood still, has ended well. */
  onValidated(): void
  /** Runs in the actor's turn, before subscribers hear of a change. */
  onState(state: ClusterState, selfStatus: MemberStatus | undefined): void
  onShutDown(reason: string): void
}

/** Gives the membership machines time, chance and a network, and tells subscribers what changed. */
export function membershipActor(
  remoting: Remoting,
  settings: ClusterSettings,
  hooks: MembershipHooks,
): Behavior<MembershipCommand> {
  return Behaviors.setup<Message>((context) => {
    const driver = new MembershipDriver(context, remoting, settings, hooks)
    driver.start()
    return Behaviors.receive(
      (message) => {
        driver.handle(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'Terminated') driver.subscriberStopped(signal.ref)
        // Without it this node would answer heartbeats and take part in nothing.
        if (signal.type === 'PostStop') hooks.onShutDown('membership stopped')
        return Behaviors.same
      },
    )
  })
}

class MembershipDriver {
  readonly #context: ActorContext<Message>
  readonly #remoting: Remoting
  readonly #settings: ClusterSettings
  readonly #hooks: MembershipHooks
  readonly #guard: StallGuard
  readonly #stall: StallDriver
  #membership: Membership
  readonly #joining: JoiningDriver
  readonly #heartbeats: HeartbeatsDriver
  readonly #downing: DowningDriver
  readonly #subscribers: Subscribers
  readonly #random: () => number
  /** The next round of gossip comes sooner than usual already. */
  #isHasty = false
  /** Downed with `hasStopped` and not yet marked so. Removing them now would impose the removal margin. */
  readonly #toMarkStopped: UniqueAddress[] = []

  constructor(
    context: ActorContext<Message>,
    remoting: Remoting,
    settings: ClusterSettings,
    hooks: MembershipHooks,
  ) {
    const { self } = remoting
    this.#context = context
    this.#remoting = remoting
    this.#settings = settings
    this.#hooks = hooks
    const shortPauses = new ShortPauses(settings.stallLimitMs, settings.heartbeatIntervalMs, () =>
      this.#heartbeats.heardAt(this.#membership.gossip),
    )
    const { strategy, role } = downingRules(settings.downing, settings.stableAfterMs)
    this.#guard = new StallGuard(self, settings.stallLimitMs, this.#now(), shortPauses)
    this.#stall = new StallDriver(remoting, this.#guard, {
      log: context.log,
      now: () => this.#now(),
      majorityDecides: strategy === 'KeepMajority' && role === undefined,
      membership: () => this.#membership,
      validated: () => hooks.onValidated(),
    })
    this.#subscribers = new Subscribers(context, self)
    this.#membership = this.#newMembership('')
    this.#joining = this.#newJoining()
    this.#heartbeats = new HeartbeatsDriver(remoting, settings, {
      log: context.log,
      now: () => this.#now(),
      heard: (by, at) => context.self.tell({ type: 'HeartbeatAnswered', by, at }),
    })
    this.#downing = this.#newDowning()
    const random = context.system.platform.random.fork('gossip')
    this.#random = () => random.next()
  }

  start(): void {
    const { self, timers } = this.#context
    const remoting = this.#remoting
    remoting.register(membershipProtocol, (from, message) =>
      self.tell({ type: 'FromPeer', from, message }),
    )
    this.#heartbeats.start()
    remoting.observe({
      toldRemoved: (by) => self.tell({ type: 'ToldRemoved', by }),
      unresponsive: ({ address, uid }) => self.tell({ type: 'Down', address, uid }),
    })
    const { leaderIntervalMs, heartbeatIntervalMs, joinRetryMs } = this.#settings
    this.#gossipLater()
    timers.startTimerWithFixedDelay('leader', { type: 'LeaderTick' }, leaderIntervalMs)
    timers.startTimerWithFixedDelay('heartbeat', { type: 'HeartbeatTick' }, heartbeatIntervalMs)
    timers.startTimerWithFixedDelay('join', { type: 'JoinTick' }, joinRetryMs)
    this.#hooks.onStart(() => this.#downing.explain(), this.#guard)
    const { appVersion } = this.#settings
    if (typeof appVersion === 'string') this.#beginToJoin(appVersion)
    else {
      this.#context.pipeToSelf(
        appVersion,
        (known): Message => ({ type: 'AppVersionKnown', appVersion: known }),
        (err): Message => ({ type: 'AppVersionFailed', err }),
      )
    }
  }

  /** Who does not know yet what it is asks nobody to let it in. */
  #beginToJoin(appVersion: string): void {
    this.#membership = this.#newMembership(appVersion)
    this.#joining.start(appVersion)
    this.#hooks.arbiter?.start()
  }

  #newMembership(appVersion: string): Membership {
    const { roles, tombstoneMs, minMembers, minMembersByRole } = this.#settings
    const { weaklyUpAfterMs, leaderIntervalMs } = this.#settings
    return new Membership(this.#remoting.self, {
      roles,
      appVersion,
      tombstoneMs,
      minMembers,
      minMembersByRole,
      weaklyUpTicks: Math.ceil(weaklyUpAfterMs / leaderIntervalMs),
      joinConfig: joinConfigOf(this.#settings),
    })
  }

  handle(message: Message): void {
    switch (message.type) {
      case 'FromPeer':
        this.#fromPeer(message.from, message.message)
        return
      case 'HeartbeatAnswered':
        this.#heartbeats.answered(message.by, message.at)
        return
      case 'AppVersionKnown':
        this.#beginToJoin(message.appVersion)
        return
      case 'AppVersionFailed':
        this.#context.log.error(
          { err: message.err },
          'the appVersion promise was rejected; shutting down without joining',
        )
        this.#hooks.onShutDown('appVersion was rejected')
        return
      case 'JoinTick':
        if (this.#joining.tick() === 'NotYet') return
        this.#context.timers.startTimerWithFixedDelay('join', { type: 'SeedTick' }, SEED_WATCH_MS)
        return
      case 'SeedTick':
        this.#joining.watchSeeds()
        return
      case 'GossipTick':
        this.#perform(this.#membership.gossipTick(this.#random()))
        this.#gossipLater()
        return
      case 'LeaderTick':
        if (this.#toMarkStopped.length > 0) return
        this.#perform(this.#membership.leaderTick(this.#wallMs()))
        this.#downing.tick()
        return
      case 'LeaseAnswered':
        message.resume()
        return
      case 'HeartbeatTick':
        this.#stall.tick()
        this.#perform(this.#membership.observedAll(this.#heartbeats.tick(this.#membership.gossip)))
        return
      case 'Leave':
        this.#perform(this.#membership.leave(message.address))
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
        this.#perform(this.#membership.stopped(message.node))
        this.#perform(this.#membership.leadIfConverged(this.#wallMs()))
        return
      case 'ShutDown':
        // The first reason is the one that the shutdown reports.
        this.#hooks.onShutDown(message.reason)
        this.#perform(this.#membership.toldRemoved(this.#remoting.self))
        return
      case 'DownStopped':
        this.#downStopped(message.address)
        return
      case 'MarkStopped':
        for (const node of this.#toMarkStopped.splice(0))
          this.#perform(this.#membership.stopped(node))
        this.#perform(this.#membership.leadIfConverged(this.#wallMs()))
        return
      case 'ToldRemoved':
        this.#perform(this.#membership.toldRemoved(message.by))
        return
      case 'ExitingDone':
        this.#perform(this.#membership.exitingDone())
        message.replyTo.tell('Done')
        return
      case 'PrepareForShutdown':
        this.#perform(this.#membership.prepareForShutdown())
        return
      case 'Subscribe':
        this.#subscribers.add(message.subscriber, message.initial, this.#membership.gossip)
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
    const { arbiter } = this.#hooks
    if (arbiter === undefined) return this.#perform(this.#membership.down(address, uid))
    const node =
      uid === undefined ? memberAt(this.#membership.gossip, address)?.node : { address, uid }
    if (node !== undefined) arbiter.machine.expel(node)
  }

  /**
   * Two steps. Replicators keep the quorum seat of a replaced member for its successor, unless they have
   * first seen it plainly Down. Without that, the survivor of two nodes would have no majority.
   */
  #downStopped(address: string): void {
    const { self } = this.#remoting
    const { gossip } = this.#membership
    const node = memberAt(gossip, address)?.node
    if (node === undefined) return
    // Another leader could remove an unreachable member between the two steps.
    if (unreachableOf(gossip, self).has(nodeKey(node)) && survivorsOf(gossip, self).length > 0) {
      this.#perform(this.#membership.stopped(node))
      return
    }
    this.#perform(this.#membership.downAll([node]))
    if (sameNode(node, self)) return
    this.#toMarkStopped.push(node)
    this.#context.timers.startSingleTimer('stopped', { type: 'MarkStopped' }, MARK_STOPPED_MS)
  }

  subscriberStopped(subscriber: ActorRef<never>): void {
    this.#subscribers.stopped(subscriber)
  }

  #gossipLater(): void {
    this.#isHasty = this.#membership.isUrgent
    const delayMs = this.#settings.gossipIntervalMs / (this.#isHasty ? HASTE : 1)
    this.#context.timers.startSingleTimer('gossip', { type: 'GossipTick' }, delayMs)
  }

  #fromPeer(from: UniqueAddress, message: MembershipMessage): void {
    switch (message.type) {
      case 'InitJoinAck':
      case 'InitJoinNack':
        this.#joining.answered(from, message)
        return
      case 'UidTaken':
        this.#joining.uidTaken(from, message.owner)
        return
      case 'StillMember':
        this.#stall.asked(from, message.round)
        return
      case 'StillMemberAck':
        if (message.isMember) this.#stall.confirmed(from, message.round)
        else this.#perform(this.#membership.toldRemoved(from))
        return
      case 'Welcome':
        this.#perform(this.#membership.receive(from, message))
        if (this.#membership.isMember) this.#joining.welcomed()
        return
      case 'InitJoin':
      case 'Join':
      case 'Status':
      case 'Gossip':
      case 'ExitingConfirmed':
        this.#perform(this.#membership.receive(from, message))
        this.#perform(this.#membership.leadIfConverged(this.#wallMs()))
        return
      default:
        message satisfies never
    }
  }

  #perform(effects: readonly MembershipEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          if (effect.message.type === 'UidTaken') this.#refused(effect.to, effect.message.owner)
          this.#remoting.post(effect.to, membershipProtocol, effect.message)
          break
        case 'Changed':
          this.#changed(effect.before, effect.after)
          break
        case 'ShutDown':
          this.#publish([{ type: 'ClusterShuttingDown', reason: effect.reason }])
          this.#hooks.onShutDown(`${effect.reason} by the cluster`)
          break
        default:
          effect satisfies never
      }
    }
  }

  #refused(node: UniqueAddress, owner: string): void {
    this.#remoting.refused('UidTaken')
    const fields = { node: node.address, uid: node.uid, owner }
    this.#context.log.error(
      fields,
      'refused a joining node with a duplicate uid. Restart that process',
    )
  }

  #changed(before: Gossip, after: Gossip): void {
    const { self } = this.#remoting
    const isJoining = before === emptyGossip
    this.#downing.viewed(after)
    if (after.members !== before.members || after.reachability !== before.reachability) {
      this.#heartbeats.membersChanged()
      this.#hooks.onState(stateOf(after, self), after.members.get(nodeKey(self))?.status)
      this.#guard.membersChanged(after, this.#now())
      this.#stall.settle()
    }
    const events = eventsBetween(before, after, self)
    if (isJoining) this.#context.log.info({ members: after.members.size }, 'joined the cluster')
    quarantineRemoved(this.#remoting, before, after, events)
    this.#publish(events)
    if (this.#membership.isUrgent && !this.#isHasty) this.#gossipLater()
  }

  #publish(events: readonly ClusterEvent[]): void {
    for (const event of events) {
      logEvent(this.#context.log, event)
      this.#subscribers.publish(event)
    }
  }

  #newJoining(): JoiningDriver {
    return new JoiningDriver(this.#remoting, this.#settings, {
      log: this.#context.log,
      now: () => this.#now(),
      status: () => this.#membership.selfMember?.status,
      hasMember: (address) => {
        return membersAt(this.#membership.gossip, address).length > 0
      },
      startCluster: () => this.#perform(this.#membership.startCluster(this.#wallMs())),
      refused: (reason) => this.#hooks.onShutDown(reason),
    })
  }

  #newDowning(): DowningDriver {
    const { self } = this.#remoting
    const { downing, stableAfterMs } = this.#settings
    const host = {
      self,
      log: this.#context.log,
      now: () => this.#now(),
      isMember: () => this.#membership.isMember,
      gossip: () => this.#membership.gossip,
      confirmedExits: () => this.#membership.confirmedExits,
      hasHeardAll: (silenceMaxMs: number) => this.#heartbeats.hasHeardAll(silenceMaxMs),
      down: (nodes: readonly UniqueAddress[]) => this.#perform(this.#membership.downAll(nodes)),
      decided: (report: DowningReport) => this.#publish([{ type: 'DowningDecided', report }]),
      answer: (question: Promise<boolean>, then: (isYes: boolean) => void) =>
        this.#context.pipeToSelf(
          question,
          (isYes): Message => ({ type: 'LeaseAnswered', resume: () => then(isYes) }),
          (): Message => ({ type: 'LeaseAnswered', resume: () => then(false) }),
        ),
    }
    return new DowningDriver(host, downingRules(downing, stableAfterMs))
  }

  #now(): number {
    return livenessMs(this.#context.system.platform.clock)
  }

  #wallMs(): number {
    return this.#context.system.platform.clock.wallMs()
  }
}

/** How many rounds of gossip there are in the time of one while there is urgent news. */
const HASTE = 3
/** How often seeds that are no members are asked whether they are in another cluster. */
const SEED_WATCH_MS = 30_000
const MARK_STOPPED_MS = 50
