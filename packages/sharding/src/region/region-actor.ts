import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  type Extension,
  type Logger,
  type Signal,
} from '@troupe/actor'
import { type EpochRefused, EpochRefusedEvents } from '@troupe/storage'
import type { ClusterEvent, UniqueAddress } from '@troupe/cluster'
import { type Isolated, Isolation, type LeaseAnswered, nodeKey } from '@troupe/cluster/spi'
import { replicatorOf } from '@troupe/replicator/spi'
import { termOf } from '../coordinator/stored-homes.ts'
import type { Environment } from '../environment.ts'
import { hasSuccessor, reachableByAge } from '../hosting-members.ts'
import type {
  CoordinatorMessage,
  HandOffMessage,
  RegionEffect,
  RegionMessage,
  ShardHome,
} from '../messages.ts'
import type { ShardId } from '../shard-id.ts'
import { BacklogTransfers } from './backlog-transfers.ts'
import { EntityHost, type HostCommand } from './entity-host.ts'
import type { EnvelopeRouter, Route } from './envelope-router.ts'
import { replyAddressOf } from './graceful-stop.ts'
import { HandOffs, STOPPING_POLL_MS } from './hand-off.ts'
import { GracefulLeave, type LeaveEffect, type LeaveFacts } from './graceful-leave.ts'
import { leaveTimes } from './leave-times.ts'
import type { Wake } from './parked-work.ts'
import type { Region } from './region.ts'
import type { CoordinatorClient } from './coordinator-client.ts'
import { ShardLeases } from './shard-leases.ts'
import { Standby } from './standby.ts'
import type { HostAnswered } from './stats-actor.ts'
import { StopRequests, type StopShardsCommand } from './stop-requests.ts'

/** A command for the region actor on the same node. */
export type RegionCommand =
  | Route
  | HostCommand
  | StopShardsCommand
  | HostAnswered
  | { readonly type: 'SetupEnded' }
  | { readonly type: 'ReplicaTick' }
  | HandOverAll
  /** Forwards buffered messages, except local callers' asks, to a staying node, if any. Replies once they are sent. */
  | { readonly type: 'RelayBuffers'; readonly replyTo: ActorRef<'Done'> }

/** Hands off all shards, and stops any that remain after the timeout. Replies once none is left. */
interface HandOverAll {
  readonly type: 'HandOverAll'
  readonly replyTo: ActorRef<'Done'>
  /** Called at most once, if the leave has to wait for resources. */
  readonly onDelay: () => void
}

type RegionActorMessage =
  | RegionCommand
  | Extract<RegionMessage, { readonly type: 'Drained' }>
  | { readonly type: 'NotHere'; readonly node: UniqueAddress; readonly shard: ShardId }
  | {
      readonly type: 'FromCoordinator'
      readonly from: UniqueAddress
      readonly message: CoordinatorMessage
    }
  | { readonly type: 'Cluster'; readonly event: ClusterEvent }
  /** The durable store has loaded, so remembered entity ids can be read. */
  | { readonly type: 'MemoryLoaded' }
  | { readonly type: 'RetryTick' }
  | { readonly type: 'IdleTick'; readonly mustRun: () => boolean }
  /** A frequent poll that runs only while entities are stopping. */
  | { readonly type: 'StoppingTick' }
  /** All messages queued for a peer's link have been sent. */
  | { readonly type: 'Flushed' }
  | (HandOffMessage & { readonly from: UniqueAddress })
  | Wake
  | Isolated
  | LeaseAnswered
  | EpochRefused
  | { readonly type: 'StopShardsTick' }
  | { readonly type: 'LeaveTick' }

/**
 * Creates the region actor, the parent of a type's entities on this node. It handles what the router cannot do in the
 * sender's turn.
 */
export function regionActor<M>(
  env: Environment<M>,
  region: Region,
  router: EnvelopeRouter,
  coordinator: CoordinatorClient,
): Behavior<RegionCommand> {
  return Behaviors.setup<RegionActorMessage>((context) => {
    const driver = new RegionDriver(context, env, region, router, coordinator)
    driver.start()
    return Behaviors.receive(
      (message) => {
        driver.handle(message)
        driver.handOffs.schedulePoll()
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'MessageAdaptionFailure') return Behaviors.unhandled
        driver.onSignal(signal)
        driver.handOffs.schedulePoll()
        return Behaviors.same
      },
    )
  })
}

/**
 * Feeds messages to the `Region` state machine, and performs its effects. It communicates with the coordinator,
 * follows membership, and drives `Standby` and `GracefulLeave`. `EntityHost` runs the entities, and `HandOffs` stops
 * shards.
 *
 * Hosting pauses while the node is on a partition's losing side, and ends permanently with its membership.
 */
class RegionDriver<M> implements LeaveFacts {
  readonly #context: ActorContext<RegionActorMessage>
  readonly #env: Environment<M>
  readonly #log: Logger
  readonly #region: Region
  readonly #router: EnvelopeRouter
  readonly #coordinator: CoordinatorClient
  readonly entities: EntityHost<M>
  readonly #leases: ShardLeases | undefined
  readonly #isolation: Isolation
  readonly handOffs: HandOffs<M>
  readonly #backlogs: BacklogTransfers
  readonly #stopRequests: StopRequests
  /** Undefined unless the region is on standby. */
  #standby: Standby | undefined
  #awaitsAppSetup: boolean
  #replicaSyncPolls = 0
  readonly #leave: GracefulLeave
  #leaveRequest: HandOverAll | undefined

  constructor(
    context: ActorContext<RegionActorMessage>,
    env: Environment<M>,
    region: Region,
    router: EnvelopeRouter,
    coordinator: CoordinatorClient,
  ) {
    const { cluster, settings, leases, type } = env
    this.#context = context
    this.#env = env
    this.#log = context.log.child({ entityType: type.name })
    this.#region = region
    this.#router = router
    this.#coordinator = coordinator
    const entities = (this.entities = new EntityHost(context, env))
    const backlogs = (this.#backlogs = new BacklogTransfers(env, region, this.#log))
    const onStopped = (shard: ShardId): void => {
      this.#perform(region.onShardStopped(shard))
      this.#finishLeaveIfDone()
    }
    this.handOffs = new HandOffs({ context, env, region, router, entities, backlogs, onStopped })
    this.#stopRequests = new StopRequests(context, coordinator)
    const times = leaveTimes(settings, env.finishing, cluster.system.settings.handlerTimeoutMs)
    this.#leave = new GracefulLeave(times, env.finishing !== undefined)
    this.#isolation = new Isolation(context, cluster)
    const { hostsMin, retryMs } = settings
    this.#awaitsAppSetup = env.awaitsSetup
    if (region.isOnStandby)
      this.#standby = new Standby({ hostsMin, replyTimeoutMs: ANSWER_RETRIES * retryMs })
    const acquired = (shard: ShardId): void => {
      this.#perform(region.onLeaseAcquired(shard))
      this.#startRememberedIfOpen(shard)
    }
    const reached = (isReached: boolean): void => {
      region.setLeaseStoreReachable(isReached)
      coordinator.register()
    }
    this.#leases = leases && new ShardLeases(context, env, acquired, reached)
  }

  start(): void {
    const { cluster, settings, links, rememberedIdStore } = this.#env
    const { self, timers } = this.#context
    cluster.system.extension(regionsOfNode).push(this)
    this.#router.open(this.entities)
    links.onRegionTraffic((from, traffic) => {
      const { type, shard } = traffic
      if (type === 'Envelope') this.#router.routeFromPeer(from, traffic)
      else if (type === 'Drained') self.tell({ type, by: from, shard, epoch: traffic.epoch })
      else self.tell({ type, node: from, shard })
    })
    links.onCoordinatorMessage((from, message) =>
      self.tell({ type: 'FromCoordinator', from, message }),
    )
    links.onHandOff((from, message) => self.tell({ ...message, from }))
    links.onFlushed(() => self.tell({ type: 'Flushed' }))
    const loading = rememberedIdStore?.loading
    if (loading !== undefined) {
      this.#region.setRememberedIdsLoaded(false)
      const loaded = (): RegionActorMessage => ({ type: 'MemoryLoaded' })
      this.#context.pipeToSelf(loading, loaded, loaded)
    }
    cluster.subscribe(
      this.#context.messageAdapter<ClusterEvent>((event) => ({ type: 'Cluster', event })),
    )
    const { eventStream } = cluster.system
    eventStream.subscribe(EpochRefusedEvents, self, ({ path }) => path.startsWith(`${self.path}/`))
    timers.startTimerWithFixedDelay('retry', { type: 'RetryTick' }, settings.retryMs)
    if (settings.passivateAfterMs > 0) {
      const everyMs = settings.passivateAfterMs / IDLE_CHECKS
      const mustRun = (): boolean => this.entities.needsIdleChecks(IDLE_CHECKS)
      timers.startTimerWithFixedDelay('idle', { type: 'IdleTick', mustRun }, everyMs)
    }
  }

  handle(message: RegionActorMessage): void {
    switch (message.type) {
      case 'Route':
        this.#perform(this.#router.onRouteCommand(message))
        if (message.envelope.ask === 'Awaited') this.handOffs.serveAsks(message.envelope.shard)
        return
      case 'Drained':
        this.#stopAwaitingBacklog(message.shard, { node: message.by, epoch: message.epoch })
        this.#perform(this.#region.reportDrained(message.by, message.shard, message.epoch))
        return this.handOffs.onDrained(message.shard, message.by)
      case 'AsksBuffered':
        return this.handOffs.onAsksBuffered(message.from, message.shard, message.epoch)
      case 'SendAsks':
        return this.handOffs.onSendAsks(message.from, message)
      case 'BacklogFollows':
        return this.#backlogs.onAnnouncement(message.from, message, this.#now())
      case 'BacklogAwaited':
        if (!this.#backlogs.onAcknowledged(message.from, message)) return
        return this.handOffs.completeIfStopped(message.shard)
      case 'Wake':
        if (this.#region.isOpen(message.shard))
          this.entities.startForParkedWork(message, this.#region.epochOf(message.shard) ?? 0)
        return
      case 'StoppingTick':
        return this.handOffs.onPollTick()
      case 'Flushed':
        return this.#finishLeaveIfDone()
      case 'NotHere':
        return this.#region.forgetStaleHome(message.node, message.shard)
      case 'FromCoordinator':
        return this.#onCoordinatorMessage(message.from, message.message)
      case 'Passivate':
        return this.entities.receive(message)
      case 'Remembering':
        this.entities.receive(message)
        if ('shard' in message.message) this.handOffs.completeIfStopped(message.message.shard)
        return
      case 'Cluster':
        return this.#onClusterEvent(message.event)
      case 'MemoryLoaded':
        this.#region.setRememberedIdsLoaded(true)
        return this.#coordinator.register()
      case 'RetryTick':
        return this.#onRetryTick()
      case 'IdleTick':
        return this.entities.passivateIdle(IDLE_CHECKS)
      case 'Isolated':
        this.#isolation.onTimeout()
        if (!this.#isolation.mustPause) return
        this.#log.warn(
          {},
          'node is on the losing side of a network partition; stopping its entities until the partition heals',
        )
        return this.#perform(this.#region.pauseHosting())
      case 'LeaseAnswered':
        return message.resume()
      case 'EpochRefused':
        return this.#onEpochRefused(message)
      case 'StopShards':
        return this.#stopRequests.add(message, this.#env.settings.retryMs)
      case 'StopShardsTick':
        return this.#stopRequests.sendPending()
      case 'HostAnswered':
        this.#standby?.onReadinessReply(message.from, message.isReady)
        if (message.hasShards) this.#standby?.onAllocationSeen()
        return this.#updateStandby(false)
      case 'SetupEnded':
        this.#awaitsAppSetup = false
        return this.#updateStandby(false)
      case 'ReplicaTick':
        return this.#updateStandby(false)
      case 'HandOverAll':
        this.#leaveRequest = message
        return this.#advanceLeave(this.#leave.begin(this.#now(), this.#hasSuccessor, this))
      case 'RelayBuffers':
        return this.#forwardBuffers(message)
      case 'LeaveTick':
        this.handOffs.pollEntities()
        return this.#advanceLeave(this.#leave.tick(this.#now(), this))
      default:
        return message satisfies never
    }
  }

  onSignal(signal: Signal): void {
    if (signal.type === 'PostStop') this.#onPostStop()
    if (signal.type !== 'Terminated' && signal.type !== 'ChildFailed') return
    const ended = this.entities.onEntityTerminated(signal.ref)
    if (ended === undefined) return
    const { shard, waiting } = ended
    if (this.#router.isClosed || !this.#region.isStopping(shard)) {
      for (const each of waiting) this.#perform(this.#router.dispatch(each, undefined))
    } else this.handOffs.onEntityTerminated(ended)
  }

  #onPostStop(): void {
    const { system } = this.#env.cluster
    const isExpected = system.coordinatedShutdown.reason !== undefined
    this.#close(isExpected ? NODE_LEFT : REGION_STOPPED)
    this.entities.onRegionStopped()
    this.handOffs.trackAsksFor(0)
    this.#leases?.releaseAll()
    if (isExpected) return
    // Shut down, because this node would keep its shards for as long as it is a member.
    system.log.error({ entityType: this.#env.type.name }, 'shard region failed; the node leaves')
    void system.coordinatedShutdown.fail('a shard region failed')
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }

  // ---- effects of `Region` ----

  #perform(effects: readonly RegionEffect[]): void {
    const { links } = this.#env
    for (const effect of effects) {
      switch (effect.type) {
        case 'ToCoordinator':
          this.#coordinator.send(effect.message)
          break
        case 'TellDrained': {
          const { node, epoch } = effect.home
          links.queueForPeer(node, { type: 'Drained', shard: effect.shard, epoch })
          break
        }
        case 'TellNotHere':
          links.sendToPeer(effect.to, { type: 'NotHere', shard: effect.shard })
          break
        case 'TellAsksBuffered': {
          const { node, epoch } = effect.home
          links.sendHandOff(node, { type: 'AsksBuffered', shard: effect.shard, epoch })
          break
        }
        case 'Deliver':
          this.#router.deliver(effect.envelope)
          break
        case 'Forward':
          links.queueForPeer(effect.to, { type: 'Envelope', ...effect.envelope })
          break
        case 'StopEntities':
          this.handOffs.stopShard(effect.shard, effect.isHard)
          break
        case 'AcquireLease':
          this.#leases?.acquire(effect.shard)
          break
        case 'ReleaseLease':
          this.#leases?.release(effect.shard)
          break
        default:
          effect satisfies never
      }
    }
  }

  #stopAwaitingBacklog(shard: ShardId, oldOwner: ShardHome): void {
    if (this.#router.isClosed) return
    this.#perform(this.#region.stopAwaitingBacklog(shard, oldOwner))
    this.#startRememberedIfOpen(shard)
  }

  // ---- the coordinator ----

  #onCoordinatorMessage(from: UniqueAddress, message: CoordinatorMessage): void {
    if (this.#router.isClosed) return
    const accepted = this.#coordinator.receive(from, message)
    if (accepted === undefined) return
    switch (accepted.type) {
      case 'RegisterAck':
        this.#announceLeaving()
        this.#perform(this.#region.receive(accepted))
        break
      case 'Refused': {
        const fields = { shards: this.#env.settings.shards, coordinatorShards: accepted.shards }
        this.#log.error(
          fields,
          'shard count differs from the coordinator; this node drops messages for the entity type. Use the same number of shards on all nodes',
        )
        return this.#close(WRONG_SHARDS)
      }
      case 'LeavingAck':
        this.#leave.onAcknowledged()
        break
      case 'NobodyTakesOver':
        return this.#advanceLeave(this.#leave.onNoSuccessor(this.#now(), this))
      case 'StoppingShards':
        return this.#stopRequests.onReply(accepted)
      case 'Home':
      case 'HostShard':
        this.#perform(this.#region.receive(accepted))
        this.#startRememberedIfOpen(accepted.shard)
        break
      case 'Homes':
      case 'BeginHandOff':
      case 'HandOff':
        this.#perform(this.#region.receive(accepted))
        break
      case 'Coordinating':
      case 'NotYet':
        return
      default:
        return accepted satisfies never
    }
    this.#finishLeaveIfDone()
  }

  #startRememberedIfOpen(shard: ShardId): void {
    const epoch = this.#region.epochOf(shard)
    if (epoch !== undefined && this.#region.isOpen(shard)) this.entities.openShard(shard, epoch)
  }

  /**
   * Handles a store's rejection of an entity's epoch. The whole shard stops and is reallocated in a new epoch, since
   * its other entities may have newer owners too. If the store's epoch is from a later term, the coordinator must first
   * start a higher term.
   */
  #onEpochRefused({ epoch, newer }: EpochRefused): void {
    const effects = this.#region.onEpochRefused(epoch)
    if (effects.length === 0) return
    if (this.#coordinator.onTermSeen(termOf(newer))) {
      this.#log.error({ epoch, newer }, FOREIGN_OWNER)
    }
    this.#perform(effects)
  }

  #onRetryTick(): void {
    this.handOffs.onRetryTick()
    if (this.#router.isClosed) return
    this.#router.extraCapacity = Math.min(this.#router.extraCapacity, this.#router.bufferedCount)
    this.#backlogs.expireOverdue(this.#now(), (shard, owner) =>
      this.#stopAwaitingBacklog(shard, owner),
    )
    for (const shard of this.#region.hostedShards) this.handOffs.completeIfStopped(shard)
    for (const shard of this.#leases?.tick() ?? []) this.#perform(this.#region.onLeaseLost(shard))
    this.#updateStandby(true)
    const problem = this.#coordinator.retryRegistration()
    const { node, isRegistered } = this.#coordinator
    if (problem !== undefined) this.#log.warn({ coordinator: node?.address }, problem)
    if (!isRegistered) return
    this.#announceLeaving()
    this.#perform(this.#region.retryHomeRequests())
  }

  // ---- standby ----

  /** Looks for ready hosts, and tells the coordinator whether this region takes shards. */
  #updateStandby(isRetry: boolean): void {
    const standby = this.#standby
    const { cluster, role, links, data, givesBackShards } = this.#env
    // A node that has not joined does not know the other members.
    if (standby === undefined || cluster.selfMember === undefined) return
    if (this.#region.awaitsAppStart) return
    const awaited = cluster.state.members
      .map(({ node }) => node)
      .filter((node) => replicatorOf(data).members.awaitedPeers.includes(nodeKey(node)))
    if (!this.#awaitsAppSetup && (data.isComplete || standby.mayEndBeforeSync(awaited))) {
      this.#standby = undefined
      this.#region.endStandby()
      this.#coordinator.register()
      return
    }
    const awaitsOnlySync = !this.#awaitsAppSetup && cluster.selfMember.status === 'Up'
    if (awaitsOnlySync && this.#replicaSyncPolls++ < REPLICA_POLLS)
      this.#context.timers.startSingleTimer('replica', { type: 'ReplicaTick' }, REPLICA_POLL_MS)
    const now = this.#now()
    const peers = reachableByAge(cluster.state, role).filter(({ uid }) => uid !== cluster.self.uid)
    const added = standby.updatePeers(peers, now)
    for (const peer of isRetry ? peers : added) links.askIfReady(peer)
    if (this.#region.knowsAnyShardOwner) standby.onAllocationSeen()
    const hasChanged = standby.updateIsHosting(now)
    this.#region.enterStandby(standby.isHosting)
    if (hasChanged) this.#coordinator.register()
    if (givesBackShards && (hasChanged || isRetry)) this.#perform(this.#region.giveBackShards())
  }

  // ---- leaving ----

  #advanceLeave(effects: readonly LeaveEffect[]): void {
    this.#performLeave(effects)
    this.#finishLeaveIfDone()
  }

  /** Completes the leave if nothing remains. Call whenever a shard or message has stopped, moved or been dropped. */
  #finishLeaveIfDone(): void {
    this.#performLeave(this.#leave.finishIfDone(this))
  }

  #performLeave(effects: readonly LeaveEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Announce':
          this.#announceLeaving()
          break
        case 'LimitEntities':
          this.handOffs.setLeaveDeadlines(effect.transferAt, effect.deadline)
          break
        case 'FinishRunning':
          this.entities.stopAfterHandlers()
          break
        case 'EndHosting':
          this.#perform(this.#region.endHosting(effect.isHard))
          break
        case 'DelayShutdown':
          this.#leaveRequest?.onDelay()
          break
        case 'Tick':
          this.#context.timers.startSingleTimer('leave', { type: 'LeaveTick' }, effect.afterMs)
          break
        case 'Done':
          this.#leaveRequest?.replyTo.tell('Done')
          break
        default:
          effect satisfies never
      }
    }
  }

  #forwardBuffers(request: RegionCommand & { readonly type: 'RelayBuffers' }): void {
    const { cluster, role, links } = this.#env
    const [peer] = reachableByAge(cluster.state, role).filter(({ uid }) => uid !== cluster.self.uid)
    // Keep local callers' asks, whose replies would come too late. They fail instead, with a guarantee of no effect.
    const isOwnAsk = (message: unknown): boolean => replyAddressOf(message)?.isLocal === true
    if (peer !== undefined) this.#perform(this.#region.forwardBuffered(peer, isOwnAsk))
    if (peer === undefined || links.queuedCount === 0) request.replyTo.tell('Done')
    else this.#context.timers.startSingleTimer('relay', request, STOPPING_POLL_MS)
  }

  #announceLeaving(): void {
    if (!this.#leave.mustAnnounceLeaving) return
    this.#region.markLeaving()
    this.#coordinator.send({ type: 'Leaving' })
  }

  get #hasSuccessor(): boolean {
    return hasSuccessor(this.#env.cluster.state, this.#env.role, this.#env.cluster.self)
  }

  get hasWork(): boolean {
    const awaitsShards =
      this.#leave.mayGetShards && this.#coordinator.isRegistered && this.hasBufferedMessages
    return awaitsShards || this.#router.hasQueuedRoutes || this.entities.hasBacklog
  }

  /** Whether this region may still have running handlers that the leave must wait for. */
  get runsHandlers(): boolean {
    const isOver =
      this.#leave.stage === 'Left' || this.isClosed || this.entities.haveHandlersFinished
    return this.#env.finishing !== undefined && !isOver
  }

  get nodeHasWork(): boolean {
    return this.#context.system.extension(regionsOfNode).some((region) => region.hasWork)
  }

  get nodeRunsHandlers(): boolean {
    return this.#context.system.extension(regionsOfNode).some((region) => region.runsHandlers)
  }

  get hasStoppingEntities(): boolean {
    return this.entities.stoppingCount > 0
  }

  get hasClosingResources(): boolean {
    return this.entities.hasClosingResources
  }

  get hasShards(): boolean {
    return this.#region.hostedShards.length > 0
  }

  get hasOpenShards(): boolean {
    return this.#region.hostedShards.some((shard) => this.#region.isOpen(shard))
  }

  get hasMovingBacklog(): boolean {
    return this.#backlogs.isAnnouncing || this.#router.extraCapacity > 0
  }

  get hasBufferedMessages(): boolean {
    return this.#router.bufferedCount > 0
  }

  get isClosed(): boolean {
    return this.#router.isClosed
  }

  // ---- the cluster ----

  #onClusterEvent(event: ClusterEvent): void {
    // Stop the entities immediately, because other nodes may start them soon.
    if (event.type === 'ClusterShuttingDown') return this.#close(NODE_LEFT)
    if (this.#router.isClosed) return
    if (event.type === 'MemberRemoved') {
      this.#region.onNodeRemoved(event.member.node)
      this.#env.links.dropQueued('NodeRemoved', event.member.node)
    }
    this.#coordinator.onMembersChanged()
    this.#updateStandby(false)
    const { mustPause } = this.#isolation
    this.#isolation.membersChanged()
    if (mustPause && !this.#isolation.mustPause) {
      this.#region.resumeHosting()
      this.#coordinator.register()
    }
    if (!this.#hasSuccessor) this.#advanceLeave(this.#leave.onNoSuccessor(this.#now(), this))
  }

  #close(reason: string): void {
    const messages = this.#router.bufferedCount
    // The senders of a type with an `intake` repeat their calls and subscriptions, or report the failure.
    if (reason === NODE_LEFT && messages > 0 && this.#env.type.intake === undefined) {
      this.#log.warn(
        { messages },
        'node left with entity messages or timers that no other node took over; they are dropped. Raise the sharding setting leaveTimeoutMs if entities need longer',
      )
    }
    this.#router.close(reason)
    this.#finishLeaveIfDone()
  }
}

const regionsOfNode: Extension<{ readonly hasWork: boolean; readonly runsHandlers: boolean }[]> = {
  name: 'shard regions',
  create: () => [],
}

/** How long a standby region waits for a peer's first reply, in multiples of `retryMs`. */
const ANSWER_RETRIES = 2
/**
 * The number of quick checks for the replicator's initial sync, once the node is Up. The retry timer covers slower
 * syncs.
 */
const REPLICA_POLLS = 100
const REPLICA_POLL_MS = 10
/** The number of idle checks per `passivateAfterMs`. More checks make the timing more precise. */
const IDLE_CHECKS = 4

const FOREIGN_OWNER =
  'store holds a newer fencing epoch; restarting shard. If this repeats, check for a second cluster using the store'
const REGION_STOPPED = 'ShardRegionStopped'
const NODE_LEFT = 'NodeLeftCluster'
const WRONG_SHARDS = 'ShardCountDiffers'
