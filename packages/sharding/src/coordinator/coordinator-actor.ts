import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { ClusterEvent, UniqueAddress } from '@troupe/cluster'
import {
  configDifferences,
  describeDifferences,
  isOutsideRoster,
  nodeKey,
  injectedDelayMs,
} from '@troupe/cluster/spi'
import { guardedAllocation } from '../allocation/guarded-allocation.ts'
import type { Environment } from '../environment.ts'
import {
  hasSuccessor,
  hostsView,
  isForming,
  isMember,
  oldestHost,
  reachableByAge,
} from '../hosting-members.ts'
import type { CoordinatorEffect, RegionMessage, RegisterMessage } from '../messages.ts'
import { defaultShardingSettings, movesAtOnce } from '../settings.ts'
import type { ShardId } from '../shard-id.ts'
import { Coordinator } from './coordinator.ts'
import { HomesWriter } from './homes-writer.ts'
import { RemovedNodes } from './removed-nodes.ts'
import { ReplicatedHomes } from './replicated-homes.ts'
import type { HomesToStore, StoredHomes } from './stored-homes.ts'
import { Succession, type SuccessionEffect } from './succession.ts'

/** A command for the coordinator actor on the same node. */
export type CoordinatorCommand =
  /** Hands over this leaving node's coordinator role. Replies once a successor has it, if none can, or on timeout. */
  { readonly type: 'Resign'; readonly replyTo: ActorRef<'Done'> }

type Message =
  | CoordinatorCommand
  | { readonly type: 'FromRegion'; readonly from: UniqueAddress; readonly message: RegionMessage }
  | { readonly type: 'Cluster'; readonly event: ClusterEvent }
  | { readonly type: 'Again'; readonly effect: SuccessionEffect }
  | { readonly type: 'Loaded'; readonly stored: StoredHomes | undefined }
  | { readonly type: 'Claimed'; readonly stored: StoredHomes | undefined; readonly term: number }
  | { readonly type: 'Withdrawn'; readonly isDone: boolean }
  | { readonly type: 'Write' }
  | { readonly type: 'Written'; readonly homes: readonly HomesToStore[]; readonly isDone: boolean }
  | { readonly type: 'Tick' }
  | { readonly type: 'RebalanceTick' }
  | { readonly type: 'ResignTimeout' }

/** A message from a registered region to the acting coordinator. */
type Request = Exclude<RegionMessage, { readonly type: 'Register' | 'TakeOver' | 'TookOver' }>

/** State shared between the coordinator actor and its node's other sharding actors. */
export interface CoordinatorStatus {
  /** Whether this node's region has had no reply from the presumed coordinator. */
  readonly isUnanswered: () => boolean
  /** Returns the milliseconds until each shard of a removed node can be reallocated. Set by the coordinator. */
  waiting: () => ReadonlyMap<ShardId, number>
}

/**
 * Creates the coordinator actor, which runs on every eligible node. It is idle until `Succession` elects this node, and
 * then continues from its predecessors' stored allocations.
 *
 * A leaving coordinator hands over to the oldest remaining node, and waits for its confirmation. After a crash, the
 * oldest node takes over once the crashed one is removed.
 */
export function coordinatorActor(
  env: Environment,
  status: CoordinatorStatus,
): Behavior<CoordinatorCommand> {
  return Behaviors.setup<Message>((context) => {
    const driver = new CoordinatorDriver(context, env, status)
    driver.start()
    return Behaviors.receive(
      (message) => {
        driver.handle(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop') driver.stopped()
        return Behaviors.unhandled
      },
    )
  })
}

class CoordinatorDriver {
  readonly #context: ActorContext<Message>
  readonly #env: Environment
  /**
   * The latest registration of each node that cannot be accepted yet. Beyond `EARLY_MAX`, nodes must register again.
   */
  readonly #early = new Map<string, Registered>()
  readonly #removedNodes: RemovedNodes
  readonly #succession: Succession
  readonly #stored: ReplicatedHomes
  readonly #writer = new HomesWriter()
  readonly #status: CoordinatorStatus
  /** Set while this node is the acting coordinator. */
  #acting: Coordinator | undefined
  #isOver = false
  #unansweredTicks = 0
  /** Until when the resignation waits for running handoffs. Set once this node is leaving. */
  #movesUntil: number | undefined
  /** The pending `Resign` request's reply address. */
  #resignReplyTo: ActorRef<'Done'> | undefined
  #successor: UniqueAddress | undefined

  constructor(context: ActorContext<Message>, env: Environment, status: CoordinatorStatus) {
    const { data, type, settings, cluster } = env
    this.#context = context
    this.#env = env
    this.#status = status
    const { network } = context.system.platform
    // Add the network delay that `troupe dev` injects, which can exceed `retryMs`.
    const timeoutMs = (): number =>
      2 * (settings.retryMs + ((network && injectedDelayMs.get(network)) ?? 0))
    this.#stored = new ReplicatedHomes(data, type.name, timeoutMs)
    this.#removedNodes = new RemovedNodes(cluster.settings.stableAfterMs)
    this.#succession = new Succession(cluster.self, (node) => isMember(cluster.state, node))
  }

  start(): void {
    const { cluster, links, settings } = this.#env
    const { self, timers } = this.#context
    this.#status.waiting = () => this.#acting?.waiting(this.#now()) ?? new Map()
    links.onRegionMessage((from, message) => self.tell({ type: 'FromRegion', from, message }))
    cluster.subscribe(
      this.#context.messageAdapter<ClusterEvent>((event) => ({ type: 'Cluster', event })),
    )
    timers.startTimerWithFixedDelay('tick', { type: 'Tick' }, settings.retryMs)
    timers.startTimerWithFixedDelay('rebalance', { type: 'RebalanceTick' }, settings.rebalanceMs)
  }

  handle(message: Message): void {
    if (this.#isOver) {
      if (message.type === 'Resign') message.replyTo.tell('Done')
      return
    }
    switch (message.type) {
      case 'FromRegion':
        return this.#fromRegion(message.from, message.message)
      case 'Cluster':
        return this.#clusterEvent(message.event)
      case 'Again':
        return this.#perform([message.effect])
      case 'Loaded': {
        const age = this.#env.cluster.selfMember?.upNumber ?? 0
        this.#perform(this.#succession.loaded(message.stored, age))
        return
      }
      case 'Claimed':
        return this.#perform(this.#succession.claimed(message.stored, message.term))
      case 'Withdrawn':
        return this.#perform(this.#succession.withdrawn(message.isDone))
      case 'Write':
        return this.#store([])
      case 'Written':
        return this.#written(message.homes, message.isDone)
      case 'Tick':
        return this.#tick()
      case 'RebalanceTick':
        if (!this.#isResigning) this.#carryOut(this.#acting?.rebalance(this.#now()))
        return
      case 'Resign':
        return this.#resign(message.replyTo)
      case 'ResignTimeout':
        return this.#endResignation()
      default:
        return message satisfies never
    }
  }

  /**
   * Shuts the node down after an unexpected stop, since it would block other coordinators while it remains a member.
   */
  stopped(): void {
    const { cluster, type } = this.#env
    const { system } = cluster
    if (system.coordinatedShutdown.reason !== undefined) return
    system.log.error({ entityType: type.name }, 'shard coordinator failed; the node leaves')
    void system.coordinatedShutdown.fail('a shard coordinator failed')
  }

  // ---- becoming the coordinator ----

  #clusterEvent(event: ClusterEvent): void {
    if (event.type === 'ClusterShuttingDown') {
      this.#isOver = true
      // Peers now ignore this node, so no handover can complete.
      this.#endResignation()
      return
    }
    const { cluster, coordinatorRole } = this.#env
    const now = this.#now()
    this.#removedNodes.viewed(cluster.state, now)
    if (event.type === 'MemberRemoved') {
      const { node } = event.member
      this.#early.delete(nodeKey(node))
      const stoppedAt = this.#removedNodes.removed(node, event.isReplaced, now)
      this.#carryOut(this.#acting?.removed(node, stoppedAt, now))
    }
    if (event.type === 'MemberJoined') {
      this.#removedNodes.replaced(event.member.node, now)
      this.#carryOut(this.#acting?.replaced(event.member.node, now))
    }
    this.#hostsChanged()
    if (this.#acting !== undefined) this.#takeEarly()
    const isOldest = oldestHost(cluster.state, coordinatorRole)?.uid === cluster.self.uid
    this.#perform(this.#succession.membersChanged(isOldest))
  }

  #perform(effects: readonly SuccessionEffect[]): void {
    const { cluster, settings } = this.#env
    for (const effect of effects) {
      if ('isLater' in effect && effect.isLater) {
        const again: Message = { type: 'Again', effect: { ...effect, isLater: false } }
        this.#context.timers.startSingleTimer('succession', again, settings.retryMs)
        continue
      }
      switch (effect.type) {
        case 'Load':
          this.#pipe(this.#stored.load(), (stored) => ({ type: 'Loaded', stored }))
          break
        case 'Claim': {
          const claiming = this.#stored.claim(effect.claim, effect.outdated)
          this.#pipe(claiming, (stored) => ({ type: 'Claimed', stored, term: effect.claim.term }))
          break
        }
        case 'Withdraw':
          this.#pipe(this.#stored.withdraw(cluster.self), (isDone = false) => ({
            type: 'Withdrawn',
            isDone,
          }))
          break
        case 'Begin':
          this.#begin(effect.stored)
          break
        case 'Redirect':
          this.#redirectEarly()
          break
        default:
          effect satisfies never
      }
    }
  }

  /** Pipes the result of `call` to this actor, with undefined for a failure. */
  #pipe<T>(call: Promise<T>, toMessage: (result: T | undefined) => Message): void {
    this.#context.pipeToSelf(call, toMessage, () => toMessage(undefined))
  }

  #begin({ homes }: StoredHomes): void {
    const { term, predecessor } = this.#succession
    const { cluster, settings, type, rememberEntities: hostsAll } = this.#env
    const { self, log } = this.#context
    // Wait less for a new type that the oldest node has not started, since its region will never register.
    const oldest = oldestHost(cluster.state, this.#env.coordinatorRole)
    const isAdded = homes.size === 0 && oldest?.uid !== cluster.self.uid
    const opensAt = this.#now() + settings.retryMs * (isAdded ? 0.5 : OPEN_AFTER_RETRIES)
    const rules = { ...settings, movesMax: movesAtOnce(settings) }
    const allocation = guardedAllocation(this.#env.allocation, {
      system: cluster.system,
      typeName: type.name,
      shards: settings.shards,
      decided: () => self.tell({ type: 'Tick' }),
    })
    // A `rebalanceMs` above the default signals that few moves are wanted, so skip eager rebalancing then.
    const isEager = homes.size === 0 && settings.rebalanceMs <= defaultShardingSettings.rebalanceMs
    const coldStartUntil = isEager ? this.#now() + COLD_START_MS : -Infinity
    const start = { term, opensAt, allocation, hostsAll, coldStartUntil }
    const acting = new Coordinator(homes, rules, start)
    this.#acting = acting
    log.info({ entityType: type.name, term, homes: homes.size }, 'coordinating shards')
    this.#hostsChanged()
    // Some of the stored owners may be gone.
    const now = this.#now()
    for (const node of acting.homesWithout((each) => isMember(cluster.state, each))) {
      // A node without a lease runs no entities, so it needs no margin.
      const hasStopped = isOutsideRoster(cluster, node)
      const stoppedAt = hasStopped ? now : this.#removedNodes.stoppedAt(node, now)
      this.#carryOut(acting.removed(node, stoppedAt, now))
    }
    this.#takeEarly()
    if (predecessor !== undefined) this.#tookOver(predecessor)
    // Regions cannot infer from membership alone that this node now coordinates.
    for (const { node } of this.#env.cluster.state.members) this.#sayWhoCoordinates(node)
  }

  #tookOver(predecessor: UniqueAddress): void {
    const { term } = this.#succession
    this.#env.links.toCoordinator(predecessor, { type: 'TookOver', term })
  }

  /** Tells the region on `to` which node coordinates, if that is known. */
  #sayWhoCoordinates(to: UniqueAddress): void {
    const { links, cluster } = this.#env
    const { holder, term } = this.#succession
    const known = this.#acting === undefined ? holder : { node: cluster.self, term }
    if (known !== undefined) links.toRegion(to, { type: 'Coordinating', ...known })
  }

  // ---- coordinating ----

  #compareOptions({ address }: UniqueAddress, there: RegisterMessage['options']): void {
    const { options, type } = this.#env
    const different = configDifferences(options, there)
    if (different.length === 0) return
    const fields = { entityType: type.name, node: address }
    this.#context.log.warn(
      { ...fields, differences: describeDifferences(different) },
      'a node started an entity type with different options; entities may be misplaced. Use the same options on all nodes',
    )
  }

  #request(coordinator: Coordinator, from: UniqueAddress, message: Request): void {
    switch (message.type) {
      case 'AskHome':
        return this.#carryOut(coordinator.asked(from, message.shard))
      case 'Drained':
        return this.#carryOut(coordinator.drained(message.by, message.shard, message.epoch))
      case 'ShardStopped':
        return this.#carryOut(coordinator.stopped(from, message.shard, message.epoch))
      case 'Leaving':
        return this.#carryOut(coordinator.leaving(from, this.#now()))
      case 'StopShards':
        return this.#carryOut(coordinator.stopShards(from, message, this.#now()))
      default:
        return message satisfies never
    }
  }

  #hostsChanged(): void {
    if (this.#acting === undefined) return
    const { cluster, role } = this.#env
    const view = { ...hostsView(cluster.state, role), isForming: isForming(cluster) }
    this.#carryOut(this.#acting.hostsChanged(view, this.#now()))
  }

  /** Executes the coordinator's effects, which are undefined unless this node coordinates. */
  #carryOut(effects: readonly CoordinatorEffect[] | undefined): void {
    if (effects === undefined) return
    const homes: HomesToStore[] = []
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#env.links.toRegion(effect.to, effect.message)
          break
        case 'Persist':
          homes.push(effect)
          break
        case 'Log':
          this.#context.log.warn(this.#fieldsOf(effect), effect.phrase)
          break
        default:
          effect satisfies never
      }
    }
    this.#store(homes)
  }

  #fieldsOf({ fields, until }: CoordinatorEffect & { readonly type: 'Log' }): object {
    const all = { entityType: this.#env.type.name, ...fields }
    if (until === undefined) return all
    const wallMs = this.#context.system.platform.clock.wallMs() + until - this.#now()
    return { ...all, until: new Date(wallMs).toISOString() }
  }

  // ---- storing shard owners ----

  /** Queues `added`, and writes the next batch unless one is in flight. Only the acting coordinator writes. */
  #store(added: readonly HomesToStore[]): void {
    for (const home of added) this.#writer.add(home)
    const homes = this.#acting === undefined ? undefined : this.#writer.next()
    if (homes === undefined) return
    const writing = this.#stored.write(this.#succession.term, homes)
    this.#pipe(writing, (isDone = false) => ({ type: 'Written', homes, isDone }))
  }

  #written(homes: readonly HomesToStore[], isDone: boolean): void {
    if (!isDone) {
      this.#writer.failed(homes)
      this.#context.timers.startSingleTimer('write', { type: 'Write' }, this.#env.settings.retryMs)
      return
    }
    this.#writer.succeeded()
    const now = this.#now()
    for (const { shard, home } of homes) this.#carryOut(this.#acting?.persisted(shard, home, now))
    this.#handOnIfReady()
    this.#store([])
  }

  // ---- leaving ----

  get #isResigning(): boolean {
    return this.#movesUntil !== undefined
  }

  #resign(replyTo: ActorRef<'Done'>): void {
    const { cluster, coordinatorRole } = this.#env
    const mayFollow = hasSuccessor(cluster.state, coordinatorRole, cluster.self)
    this.#movesUntil = this.#now() + this.#env.settings.retryMs
    this.#resignReplyTo = replyTo
    const isLoading = this.#succession.stage === 'Loading' && mayFollow
    if (!isLoading && this.#whoStays() === undefined) {
      this.#endResignation()
      return
    }
    this.#context.timers.startSingleTimer(
      'resign',
      { type: 'ResignTimeout' },
      this.#env.settings.retryMs * RESIGN_RETRIES,
    )
    this.#handOnIfReady()
  }

  /**
   * Hands the coordinator role to a staying node if this node is leaving, even if it was elected only after `Resign`.
   * Waits for pending writes, which the successor must read. Also waits briefly for running handoffs, since the
   * successor would not know which regions are buffering.
   */
  #handOnIfReady(): void {
    if (this.#succession.stage === 'Resigned') {
      if (this.#successor !== undefined) this.#handOn(this.#successor)
      return
    }
    if (this.#movesUntil === undefined || !this.#writer.isIdle) return
    if (this.#acting?.isMoving === true && this.#now() < this.#movesUntil) return
    this.#successor = this.#whoStays()
    if (this.#successor === undefined) return
    this.#succession.resigned()
    this.#handOn(this.#successor)
  }

  /** Replies to the pending `Resign`, and cancels its timeout. */
  #endResignation(): void {
    this.#resignReplyTo?.tell('Done')
    this.#resignReplyTo = undefined
    this.#context.timers.cancel('resign')
  }

  #whoStays(): UniqueAddress | undefined {
    const { cluster, coordinatorRole } = this.#env
    return reachableByAge(cluster.state, coordinatorRole).find(
      (node) => node.uid !== cluster.self.uid && this.#acting?.isStaying(node) === true,
    )
  }

  #handOn(successor: UniqueAddress): void {
    this.#acting = undefined
    const { term } = this.#succession
    this.#env.links.toCoordinator(successor, { type: 'TakeOver', term })
  }

  // ---- regions ----

  #fromRegion(from: UniqueAddress, message: RegionMessage): void {
    if (message.type === 'TakeOver') {
      if (this.#succession.stage === 'Coordinating') this.#tookOver(from)
      else this.#perform(this.#succession.takeOver(from, message.term))
      return
    }
    if (message.type === 'TookOver') {
      if (!this.#isResigning || !this.#succession.followedBy(from, message.term)) return
      this.#successor = undefined
      this.#redirectEarly()
      this.#endResignation()
      return
    }
    if (message.type === 'Register') this.#registered({ from, message })
    else if (this.#acting?.knows(from) === true) this.#request(this.#acting, from, message)
    // This node is not the coordinator, or the region is unregistered, so prompt it to register.
    else this.#sayWhoCoordinates(from)
  }

  /** Handles a registration, or defers it if this node is not yet coordinating or has not seen the sender join. */
  #registered(registered: Registered): void {
    const { from, message } = registered
    if (this.#acting === undefined) {
      this.#keepEarly(registered)
      this.#redirectEarly()
      if (this.#succession.stage === 'Loading') this.#env.links.toRegion(from, { type: 'NotYet' })
    } else if (!isMember(this.#env.cluster.state, from)) this.#keepEarly(registered)
    else if (message.term > this.#succession.term) this.#overruled(message.term)
    else {
      if (!this.#acting.knows(from)) this.#compareOptions(from, message.options)
      this.#carryOut(this.#acting.registered(from, message, this.#now()))
      this.#handOnIfReady()
    }
  }

  #overruled(term: number): void {
    this.#acting = undefined
    this.#writer.discard()
    this.#perform(this.#succession.overruled(term))
  }

  #keepEarly(registered: Registered): void {
    if (this.#early.size < EARLY_MAX) this.#early.set(nodeKey(registered.from), registered)
  }

  #takeEarly(): void {
    const { state } = this.#env.cluster
    const due = [...this.#early.values()].filter(({ from }) => isMember(state, from))
    for (const { from } of due) this.#early.delete(nodeKey(from))
    for (const registered of due) this.#registered(registered)
  }

  #redirectEarly(): void {
    if (this.#succession.holder === undefined) return
    for (const { from } of this.#early.values()) this.#sayWhoCoordinates(from)
    this.#early.clear()
  }

  #tick(): void {
    this.#carryOut(this.#acting?.tick(this.#now()))
    if (this.#acting === undefined) this.#volunteer()
    else this.#announce(this.#acting)
    this.#removedNodes.tick(this.#now())
    this.#handOnIfReady()
  }

  /**
   * Claims the coordinator role if all members are reachable but no coordinator responds, as when a rolling deploy adds
   * a type that the oldest node lacks. Older nodes try first, and `Succession` lets at most one succeed.
   */
  #volunteer(): void {
    const { cluster, coordinatorRole } = this.#env
    const { state, self } = cluster
    const isVacant =
      this.#status.isUnanswered() && state.unreachable.length === 0 && !this.#isResigning
    const candidates = isVacant ? reachableByAge(state, coordinatorRole) : []
    const rank = candidates.findIndex(({ uid }) => uid === self.uid)
    this.#unansweredTicks = rank < 0 ? 0 : this.#unansweredTicks + 1
    if (rank < 0 || this.#unansweredTicks < VOLUNTEER_TICKS + Math.log2(rank + 1)) return
    this.#perform(this.#succession.membersChanged(true))
  }

  /**
   * Announces this coordinator to unregistered regions while the oldest node is unregistered too. They try that node,
   * which cannot redirect them if it lacks the type.
   */
  #announce(acting: Coordinator): void {
    const { cluster, coordinatorRole } = this.#env
    const oldest = oldestHost(cluster.state, coordinatorRole)
    if (oldest === undefined || acting.knows(oldest)) return
    for (const { node } of cluster.state.members)
      if (!acting.knows(node)) this.#sayWhoCoordinates(node)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

/** A region's registration and its sender. */
interface Registered {
  readonly from: UniqueAddress
  readonly message: RegisterMessage
}

const EARLY_MAX = 1_000
/** How long a new coordinator waits for regions to register, in multiples of `retryMs`. */
const OPEN_AFTER_RETRIES = 3
/**
 * The length of a new cluster's cold start, during which joining nodes get their shards without waiting for
 * `rebalanceMs`.
 */
const COLD_START_MS = 30_000
/** How long a leaving coordinator waits for its successor, in multiples of `retryMs`. */
const RESIGN_RETRIES = 2
/** The minimum ticks to wait for the oldest node before claiming the coordinator role. */
const VOLUNTEER_TICKS = 2
