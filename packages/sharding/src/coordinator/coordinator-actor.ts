import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { ClusterEvent, UniqueAddress } from '@troupe/cluster'
import {
  configDifferences,
  describeDifferences,
  isOutsideRoster,
  nodeKey,
  NodeStart,
} from '@troupe/cluster/spi'
import { guardedAllocation } from '../allocation/guarded-allocation.ts'
import type { Environment } from '../environment.ts'
import {
  hasSuccessor,
  hostsView,
  isClusterForming,
  isMember,
  oldestHost,
  reachableByAge,
} from '../hosting-members.ts'
import type { CoordinatorEffect, RegionMessage, RegisterMessage } from '../messages.ts'
import { defaultShardingSettings, concurrentMovesMax } from '../settings.ts'
import type { ShardId } from '../shard-id.ts'
import { Coordinator } from './coordinator.ts'
import { HomesWriter } from './homes-writer.ts'
import { RemovedNodes } from './removed-nodes.ts'
import { ReplicatedHomes } from './replicated-homes.ts'
import type { HomesToStore, StoredHomes } from './stored-homes.ts'
import { CoordinatorElection, type ElectionEffect } from './coordinator-election.ts'

/** A command for the coordinator actor on the same node. */
export type CoordinatorCommand =
  /** Hands over this leaving node's coordinator role. Replies once a successor has it, if none can, or on timeout. */
  { readonly type: 'Resign'; readonly replyTo: ActorRef<'Done'> }

type Message =
  | CoordinatorCommand
  | { readonly type: 'FromRegion'; readonly from: UniqueAddress; readonly message: RegionMessage }
  | { readonly type: 'Cluster'; readonly event: ClusterEvent }
  | { readonly type: 'Again'; readonly effect: ElectionEffect }
  | { readonly type: 'Loaded'; readonly stored: StoredHomes | undefined }
  | { readonly type: 'Claimed'; readonly stored: StoredHomes | undefined; readonly term: number }
  | { readonly type: 'Withdrawn'; readonly isDone: boolean }
  | { readonly type: 'Write' }
  | { readonly type: 'Written'; readonly homes: readonly HomesToStore[]; readonly isDone: boolean }
  | { readonly type: 'Tick' }
  | { readonly type: 'RebalanceTick' }
  | { readonly type: 'ResignTimeout' }

/** A message from a registered region to the coordinator. */
type Request = Exclude<RegionMessage, { readonly type: 'Register' | 'TakeOver' | 'TookOver' }>

/** State shared between the coordinator actor and its node's other sharding actors. */
export interface CoordinatorStatus {
  /** Whether this node's region has had no reply from the presumed coordinator. */
  readonly isUnresponsive: () => boolean
  /** Returns the milliseconds until each shard of a removed node can be reallocated. Set by the coordinator. */
  reallocationDelays: () => ReadonlyMap<ShardId, number>
}

/**
 * Creates the coordinator actor, which runs on every eligible node. It is idle until `CoordinatorElection` elects this
 * node, and then continues from its predecessors' stored allocations.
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
        if (signal.type === 'PostStop') driver.onPostStop()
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
  readonly #earlyRegistrations = new Map<string, Registered>()
  readonly #removedNodes: RemovedNodes
  readonly #election: CoordinatorElection
  readonly #homesStore: ReplicatedHomes
  readonly #homesWriter = new HomesWriter()
  readonly #status: CoordinatorStatus
  /** Set while this node is the coordinator. */
  #coordinator: Coordinator | undefined
  /** Stopped owners, whose shards wait for the end of this node's `setup`, or for the removal margin. */
  readonly #ownersAwaitingSetup: UniqueAddress[] = []
  #setupWaitTicks = 0
  #isShutDown = false
  #leaderlessTicks = 0
  /** Until when the resignation waits for running handoffs. Set once this node is leaving. */
  #handOffsDeadline: number | undefined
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
    const timeoutMs = (): number => 2 * (settings.retryMs + (network?.injectedDelayMs ?? 0))
    this.#homesStore = new ReplicatedHomes(data, type.name, timeoutMs)
    this.#removedNodes = new RemovedNodes(cluster.settings.stableAfterMs)
    this.#election = new CoordinatorElection(cluster.self, (node) => isMember(cluster.state, node))
  }

  start(): void {
    const { cluster, links, settings } = this.#env
    const { self, timers } = this.#context
    this.#status.reallocationDelays = () =>
      this.#coordinator?.reallocationDelays(this.#now()) ?? new Map()
    links.onRegionMessage((from, message) => self.tell({ type: 'FromRegion', from, message }))
    cluster.subscribe(
      this.#context.messageAdapter<ClusterEvent>((event) => ({ type: 'Cluster', event })),
    )
    timers.startTimerWithFixedDelay('tick', { type: 'Tick' }, settings.retryMs)
    timers.startTimerWithFixedDelay('rebalance', { type: 'RebalanceTick' }, settings.rebalanceMs)
  }

  handle(message: Message): void {
    if (this.#isShutDown) {
      if (message.type === 'Resign') message.replyTo.tell('Done')
      return
    }
    switch (message.type) {
      case 'FromRegion':
        return this.#onRegionMessage(message.from, message.message)
      case 'Cluster':
        return this.#onClusterEvent(message.event)
      case 'Again':
        return this.#performElection([message.effect])
      case 'Loaded': {
        const age = this.#env.cluster.selfMember?.upNumber ?? 0
        return this.#performElection(this.#election.onStateLoaded(message.stored, age))
      }
      case 'Claimed':
        return this.#performElection(this.#election.onClaimStored(message.stored, message.term))
      case 'Withdrawn':
        return this.#performElection(this.#election.onClaimWithdrawn(message.isDone))
      case 'Write':
        return this.#writeHomes([])
      case 'Written':
        return this.#onHomesWritten(message.homes, message.isDone)
      case 'Tick':
        return this.#tick()
      case 'RebalanceTick':
        if (!this.#isResigning) this.#execute(this.#coordinator?.rebalance(this.#now()))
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
  onPostStop(): void {
    const { cluster, type } = this.#env
    const { system } = cluster
    if (system.coordinatedShutdown.reason !== undefined) return
    system.log.error({ entityType: type.name }, 'shard coordinator failed; the node leaves')
    void system.coordinatedShutdown.fail('a shard coordinator failed')
  }

  // ---- becoming the coordinator ----

  #onClusterEvent(event: ClusterEvent): void {
    if (event.type === 'ClusterShuttingDown') {
      this.#isShutDown = true
      // Peers now ignore this node, so no handover can complete.
      this.#endResignation()
      return
    }
    const { cluster, coordinatorRole } = this.#env
    const now = this.#now()
    this.#removedNodes.onClusterState(cluster.state, now)
    if (event.type === 'MemberRemoved') {
      const { node } = event.member
      this.#earlyRegistrations.delete(nodeKey(node))
      const stoppedAt = this.#removedNodes.recordRemoval(node, event.isReplaced, now)
      this.#execute(this.#coordinator?.onNodeRemoved(node, stoppedAt, now))
    }
    if (event.type === 'MemberJoined') {
      this.#removedNodes.onNodeReplaced(event.member.node, now)
      this.#execute(this.#coordinator?.onNodeReplaced(event.member.node, now))
    }
    this.#updateHosts()
    if (this.#coordinator !== undefined) this.#acceptEarlyRegions()
    const isOldest = oldestHost(cluster.state, coordinatorRole)?.uid === cluster.self.uid
    this.#performElection(this.#election.onMembersChanged(isOldest))
  }

  #performElection(effects: readonly ElectionEffect[]): void {
    const { cluster, settings } = this.#env
    for (const effect of effects) {
      if ('isLater' in effect && effect.isLater) {
        const again: Message = { type: 'Again', effect: { ...effect, isLater: false } }
        this.#context.timers.startSingleTimer('succession', again, settings.retryMs)
        continue
      }
      switch (effect.type) {
        case 'Load':
          this.#pipeToSelf(this.#homesStore.load(), (stored) => ({ type: 'Loaded', stored }))
          break
        case 'Claim': {
          const { claim, outdated } = effect
          const claiming = this.#homesStore.storeClaim(claim, outdated)
          this.#pipeToSelf(claiming, (stored) => ({ type: 'Claimed', stored, term: claim.term }))
          break
        }
        case 'Withdraw': {
          const withdrawing = this.#homesStore.withdrawClaim(cluster.self)
          this.#pipeToSelf(withdrawing, (isDone = false) => ({ type: 'Withdrawn', isDone }))
          break
        }
        case 'Begin':
          this.#becomeCoordinator(effect.stored)
          break
        case 'Redirect':
          this.#redirectEarlyRegions()
          break
        default:
          effect satisfies never
      }
    }
  }

  /** Pipes the result of `call` to this actor, with undefined for a failure. */
  #pipeToSelf<T>(call: Promise<T>, toMessage: (result: T | undefined) => Message): void {
    this.#context.pipeToSelf(call, toMessage, () => toMessage(undefined))
  }

  #becomeCoordinator({ homes }: StoredHomes): void {
    const { term, predecessor } = this.#election
    const { cluster, settings, type, rememberEntities: hostsAll } = this.#env
    const { self, log } = this.#context
    // Wait less for a new type that the oldest node has not started, since its region will never register.
    const oldest = oldestHost(cluster.state, this.#env.coordinatorRole)
    const isAdded = homes.size === 0 && oldest?.uid !== cluster.self.uid
    const opensAt = this.#now() + settings.retryMs * (isAdded ? 0.5 : OPEN_AFTER_RETRIES)
    const rules = { ...settings, movesMax: concurrentMovesMax(settings) }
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
    const coordinator = new Coordinator(homes, rules, start)
    this.#coordinator = coordinator
    log.info({ entityType: type.name, term, homes: homes.size }, 'coordinating shards')
    this.#updateHosts()
    // Some of the stored owners may be gone.
    const now = this.#now()
    for (const node of coordinator.removedOwners((each) => isMember(cluster.state, each))) {
      // A node without a lease runs no entities, so it needs no margin. But an app may rely on that margin to finish
      // its `setup` before the entities start.
      const hasStopped = isOutsideRoster(cluster, node)
      const awaitsSetup = hasStopped && this.#isInSetup
      if (awaitsSetup) this.#ownersAwaitingSetup.push(node)
      const stoppedAt = hasStopped && !awaitsSetup ? now : this.#removedNodes.stoppedAt(node, now)
      const effects = coordinator.onNodeRemoved(node, stoppedAt, now)
      this.#execute(awaitsSetup ? effects.filter(({ type }) => type !== 'Log') : effects)
    }
    this.#acceptEarlyRegions()
    if (predecessor !== undefined) this.#confirmTakeOver(predecessor)
    // Regions cannot infer from membership alone that this node now coordinates.
    for (const { node } of this.#env.cluster.state.members) this.#announceCoordinator(node)
  }

  get #isInSetup(): boolean {
    return NodeStart.get(this.#env.cluster.system).appSetup === 'Running'
  }

  /** Ends the margin one retry after `setup`. By then, other nodes in `setup` know of a ready host, and take no shards. */
  #endMarginAfterSetup(): void {
    if (this.#isInSetup) return this.#warnIfSetupIsSlow()
    for (const node of this.#ownersAwaitingSetup.splice(0))
      this.#coordinator?.shortenMargin(node, this.#now() + this.#env.settings.retryMs)
  }

  /** A `setup` that awaits one of the waiting entities fails with a timeout, which does not name this cause. */
  #warnIfSetupIsSlow(): void {
    if (this.#ownersAwaitingSetup.length === 0) return
    if (++this.#setupWaitTicks !== SETUP_WARNING_TICKS) return
    this.#context.log.warn(
      { entityType: this.#env.type.name },
      'shards of a crashed node wait until setup or the removal margin ends. If setup awaits one of their entities, give that request a timeout above the margin, which is 20 s by default',
    )
  }

  #confirmTakeOver(predecessor: UniqueAddress): void {
    const { term } = this.#election
    this.#env.links.sendToCoordinator(predecessor, { type: 'TookOver', term })
  }

  /** Tells the region on `to` which node coordinates, if that is known. */
  #announceCoordinator(to: UniqueAddress): void {
    const { links, cluster } = this.#env
    const { coordinatorClaim, term } = this.#election
    const known = this.#coordinator === undefined ? coordinatorClaim : { node: cluster.self, term }
    if (known !== undefined) links.sendToRegion(to, { type: 'Coordinating', ...known })
  }

  // ---- coordinating ----

  #warnIfOptionsDiffer({ address }: UniqueAddress, there: RegisterMessage['options']): void {
    const { options, type } = this.#env
    const different = configDifferences(options, there)
    if (different.length === 0) return
    const fields = { entityType: type.name, node: address }
    this.#context.log.warn(
      { ...fields, differences: describeDifferences(different) },
      'a node started an entity type with different options; entities may be misplaced. Use the same options on all nodes',
    )
  }

  #onRegionRequest(coordinator: Coordinator, from: UniqueAddress, message: Request): void {
    switch (message.type) {
      case 'AskHome':
        return this.#execute(coordinator.onHomeRequest(from, message.shard))
      case 'Drained':
        return this.#execute(coordinator.onDrained(message.by, message.shard, message.epoch))
      case 'ShardStopped':
        return this.#execute(coordinator.onShardStopped(from, message.shard, message.epoch))
      case 'Leaving':
        return this.#execute(coordinator.onRegionLeaving(from, this.#now()))
      case 'StopShards':
        return this.#execute(coordinator.stopShards(from, message, this.#now()))
      default:
        return message satisfies never
    }
  }

  #updateHosts(): void {
    if (this.#coordinator === undefined) return
    const { cluster, role } = this.#env
    const view = { ...hostsView(cluster.state, role), isForming: isClusterForming(cluster) }
    this.#execute(this.#coordinator.onHostsChanged(view, this.#now()))
  }

  /** Executes the coordinator's effects, which are undefined unless this node coordinates. */
  #execute(effects: readonly CoordinatorEffect[] | undefined): void {
    if (effects === undefined) return
    const homes: HomesToStore[] = []
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#env.links.sendToRegion(effect.to, effect.message)
          break
        case 'Persist':
          homes.push(effect)
          break
        case 'Log':
          this.#context.log.warn(this.#logFieldsOf(effect), effect.phrase)
          break
        default:
          effect satisfies never
      }
    }
    this.#writeHomes(homes)
  }

  #logFieldsOf({ fields, until }: CoordinatorEffect & { readonly type: 'Log' }): object {
    const all = { entityType: this.#env.type.name, ...fields }
    if (until === undefined) return all
    const wallMs = this.#context.system.platform.clock.wallMs() + until - this.#now()
    return { ...all, until: new Date(wallMs).toISOString() }
  }

  // ---- storing shard owners ----

  /** Queues `added`, and writes the next batch unless one is in flight. Only the coordinator writes. */
  #writeHomes(added: readonly HomesToStore[]): void {
    for (const home of added) this.#homesWriter.add(home)
    const homes = this.#coordinator === undefined ? undefined : this.#homesWriter.takeBatch()
    if (homes === undefined) return
    const writing = this.#homesStore.write(this.#election.term, homes)
    this.#pipeToSelf(writing, (isDone = false) => ({ type: 'Written', homes, isDone }))
  }

  #onHomesWritten(homes: readonly HomesToStore[], isDone: boolean): void {
    if (!isDone) {
      this.#homesWriter.onWriteFailed(homes)
      this.#context.timers.startSingleTimer('write', { type: 'Write' }, this.#env.settings.retryMs)
      return
    }
    this.#homesWriter.onWriteSucceeded()
    const now = this.#now()
    for (const { shard, home } of homes)
      this.#execute(this.#coordinator?.onHomeStored(shard, home, now))
    this.#handOverIfReady()
    this.#writeHomes([])
  }

  // ---- leaving ----

  get #isResigning(): boolean {
    return this.#handOffsDeadline !== undefined
  }

  #resign(replyTo: ActorRef<'Done'>): void {
    const { cluster, coordinatorRole } = this.#env
    const mayFollow = hasSuccessor(cluster.state, coordinatorRole, cluster.self)
    this.#handOffsDeadline = this.#now() + this.#env.settings.retryMs
    this.#resignReplyTo = replyTo
    const isLoading = this.#election.stage === 'Loading' && mayFollow
    if (!isLoading && this.#chooseSuccessor() === undefined) return this.#endResignation()
    const timeoutMs = this.#env.settings.retryMs * RESIGN_RETRIES
    this.#context.timers.startSingleTimer('resign', { type: 'ResignTimeout' }, timeoutMs)
    this.#handOverIfReady()
  }

  /**
   * Hands the coordinator role to a staying node if this node is leaving, even if it was elected only after `Resign`.
   * Waits for pending writes, which the successor must read. Also waits briefly for running handoffs, since the
   * successor would not know which regions are buffering.
   */
  #handOverIfReady(): void {
    if (this.#election.stage === 'Resigned') {
      if (this.#successor !== undefined) this.#sendTakeOver(this.#successor)
      return
    }
    if (this.#handOffsDeadline === undefined || !this.#homesWriter.isIdle) return
    if (this.#coordinator?.hasMovingShards === true && this.#now() < this.#handOffsDeadline) return
    this.#successor = this.#chooseSuccessor()
    if (this.#successor === undefined) return
    this.#election.markResigned()
    this.#sendTakeOver(this.#successor)
  }

  /** Replies to the pending `Resign`, and cancels its timeout. */
  #endResignation(): void {
    this.#resignReplyTo?.tell('Done')
    this.#resignReplyTo = undefined
    this.#context.timers.cancel('resign')
  }

  #chooseSuccessor(): UniqueAddress | undefined {
    const { cluster, coordinatorRole } = this.#env
    return reachableByAge(cluster.state, coordinatorRole).find(
      (node) => node.uid !== cluster.self.uid && this.#coordinator?.isStaying(node) === true,
    )
  }

  #sendTakeOver(successor: UniqueAddress): void {
    this.#coordinator = undefined
    const { term } = this.#election
    this.#env.links.sendToCoordinator(successor, { type: 'TakeOver', term })
  }

  // ---- regions ----

  #onRegionMessage(from: UniqueAddress, message: RegionMessage): void {
    if (message.type === 'TakeOver') {
      if (this.#election.stage === 'Coordinating') this.#confirmTakeOver(from)
      else this.#performElection(this.#election.onTakeOver(from, message.term))
      return
    }
    if (message.type === 'TookOver') {
      if (!this.#isResigning || !this.#election.onSuccessorTookOver(from, message.term)) return
      this.#successor = undefined
      this.#redirectEarlyRegions()
      this.#endResignation()
      return
    }
    if (message.type === 'Register') this.#onRegister({ from, message })
    else if (this.#coordinator?.isRegistered(from) === true)
      this.#onRegionRequest(this.#coordinator, from, message)
    // This node is not the coordinator, or the region is unregistered, so prompt it to register.
    else this.#announceCoordinator(from)
  }

  /** Handles a registration, or defers it if this node is not yet coordinating or has not seen the sender join. */
  #onRegister(registered: Registered): void {
    const { from, message } = registered
    if (this.#coordinator === undefined) {
      this.#deferRegistration(registered)
      this.#redirectEarlyRegions()
      if (this.#election.stage === 'Loading') this.#env.links.sendToRegion(from, { type: 'NotYet' })
    } else if (!isMember(this.#env.cluster.state, from)) this.#deferRegistration(registered)
    else if (message.term > this.#election.term) this.#stepDown(message.term)
    else {
      if (!this.#coordinator.isRegistered(from)) this.#warnIfOptionsDiffer(from, message.options)
      this.#execute(this.#coordinator.onRegister(from, message, this.#now()))
      this.#handOverIfReady()
    }
  }

  #stepDown(term: number): void {
    this.#coordinator = undefined
    this.#homesWriter.discardQueued()
    this.#performElection(this.#election.onHigherTerm(term))
  }

  #deferRegistration(registered: Registered): void {
    if (this.#earlyRegistrations.size < EARLY_MAX)
      this.#earlyRegistrations.set(nodeKey(registered.from), registered)
  }

  #acceptEarlyRegions(): void {
    const { state } = this.#env.cluster
    const due = [...this.#earlyRegistrations.values()].filter(({ from }) => isMember(state, from))
    for (const { from } of due) this.#earlyRegistrations.delete(nodeKey(from))
    for (const registered of due) this.#onRegister(registered)
  }

  #redirectEarlyRegions(): void {
    if (this.#election.coordinatorClaim === undefined) return
    for (const { from } of this.#earlyRegistrations.values()) this.#announceCoordinator(from)
    this.#earlyRegistrations.clear()
  }

  #tick(): void {
    this.#endMarginAfterSetup()
    this.#execute(this.#coordinator?.tick(this.#now()))
    if (this.#coordinator === undefined) this.#claimRoleIfVacant()
    else this.#announceToUnregistered(this.#coordinator)
    this.#removedNodes.forgetOld(this.#now())
    this.#handOverIfReady()
  }

  /**
   * Claims the coordinator role if all members are reachable but no coordinator responds, as when a rolling deploy adds
   * a type that the oldest node lacks. Older nodes try first, and `CoordinatorElection` lets at most one succeed.
   */
  #claimRoleIfVacant(): void {
    const { cluster, coordinatorRole } = this.#env
    const { state, self } = cluster
    const isVacant =
      this.#status.isUnresponsive() && state.unreachable.length === 0 && !this.#isResigning
    const candidates = isVacant ? reachableByAge(state, coordinatorRole) : []
    const rank = candidates.findIndex(({ uid }) => uid === self.uid)
    this.#leaderlessTicks = rank < 0 ? 0 : this.#leaderlessTicks + 1
    if (rank < 0 || this.#leaderlessTicks < VOLUNTEER_TICKS + Math.log2(rank + 1)) return
    this.#performElection(this.#election.onMembersChanged(true))
  }

  /**
   * Announces this coordinator to unregistered regions while the oldest node is unregistered too. They try that node,
   * which cannot redirect them if it lacks the type.
   */
  #announceToUnregistered(coordinator: Coordinator): void {
    const { cluster, coordinatorRole } = this.#env
    const oldest = oldestHost(cluster.state, coordinatorRole)
    if (oldest === undefined || coordinator.isRegistered(oldest)) return
    for (const { node } of cluster.state.members)
      if (!coordinator.isRegistered(node)) this.#announceCoordinator(node)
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
/** The ticks after which shards that wait for `setup` cause a warning. By default, that is before a request times out. */
const SETUP_WARNING_TICKS = 5
