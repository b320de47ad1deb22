import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  type Extension,
  type Logger,
  type Signal,
} from '@troupe/actor'
import { type EpochRefused, EpochRefusedEvents } from '@troupe/actor/spi'
import type { ClusterEvent, UniqueAddress } from '@troupe/cluster'
import { type Isolated, Isolation, type LeaseAnswered, nodeKey } from '@troupe/cluster/spi'
import { replicatorOf } from '@troupe/replicator/spi'
import { termOf } from '../coordinator/stored-homes.ts'
import type { Environment } from '../environment.ts'
import { hasSuccessor, reachableByAge } from '../hosting-members.ts'
import type { CoordinatorMessage, HandOffMessage, RegionEffect, ShardHome } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'
import { Backlogs } from './backlogs.ts'
import { EntityHost, type HostCommand } from './entity-host.ts'
import type { EnvelopeRouter, Route } from './envelope-router.ts'
import { askerOf } from './graceful-stop.ts'
import { HandOffs, STOPPING_POLL_MS } from './hand-off.ts'
import { Leave, type LeaveEffect, type LeaveFacts } from './leave.ts'
import { leaveTimes } from './leave-times.ts'
import type { Wake } from './parked-work.ts'
import type { Region } from './region.ts'
import type { CoordinatorTalk } from './registration.ts'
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
  | {
      readonly type: 'Drained'
      readonly by: UniqueAddress
      readonly shard: ShardId
      readonly epoch: number
    }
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
  coordinator: CoordinatorTalk,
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
        driver.signal(signal)
        driver.handOffs.schedulePoll()
        return Behaviors.same
      },
    )
  })
}

/**
 * Feeds messages to the `Region` state machine, and performs its effects. It communicates with the coordinator,
 * follows membership, and drives `Standby` and `Leave`. `EntityHost` runs the entities, and `HandOffs` stops shards.
 *
 * Hosting pauses while the node is on a partition's losing side, and ends permanently with its membership.
 */
class RegionDriver<M> implements LeaveFacts {
  readonly #context: ActorContext<RegionActorMessage>
  readonly #env: Environment<M>
  readonly #log: Logger
  readonly #region: Region
  readonly #router: EnvelopeRouter
  readonly #coordinator: CoordinatorTalk
  readonly entities: EntityHost<M>
  readonly #leases: ShardLeases | undefined
  readonly #isolation: Isolation
  readonly handOffs: HandOffs<M>
  readonly #backlogs: Backlogs
  readonly #stopRequests: StopRequests
  /** Undefined unless the region is on standby. */
  #standby: Standby | undefined
  #awaitsSetup: boolean
  #replicaPolls = 0
  readonly #leave: Leave
  #handOver: HandOverAll | undefined

  constructor(
    context: ActorContext<RegionActorMessage>,
    env: Environment<M>,
    region: Region,
    router: EnvelopeRouter,
    coordinator: CoordinatorTalk,
  ) {
    const { cluster, settings, leases, type } = env
    this.#context = context
    this.#env = env
    this.#log = context.log.child({ entityType: type.name })
    this.#region = region
    this.#router = router
    this.#coordinator = coordinator
    const entities = (this.entities = new EntityHost(context, env))
    const backlogs = (this.#backlogs = new Backlogs(env, region, this.#log))
    const onStopped = (shard: ShardId): void => {
      this.#perform(region.shardStopped(shard))
      this.#finishHandOverIfDone()
    }
    this.handOffs = new HandOffs({ context, env, region, router, entities, backlogs, onStopped })
    this.#stopRequests = new StopRequests(context, coordinator)
    const times = leaveTimes(settings, env.finishing, cluster.system.settings.handlerTimeoutMs)
    this.#leave = new Leave(times, env.finishing !== undefined)
    this.#isolation = new Isolation(context, cluster)
    const { hostsMin, retryMs } = settings
    this.#awaitsSetup = env.awaitsSetup
    if (region.isOnStandby)
      this.#standby = new Standby({ hostsMin, answerMs: ANSWER_RETRIES * retryMs })
    const acquired = (shard: ShardId): void => this.#leaseAcquired(shard)
    const reached = (isReached: boolean): void => {
      region.leasesReached(isReached)
      coordinator.register()
    }
    this.#leases = leases && new ShardLeases(context, env, acquired, reached)
  }

  start(): void {
    const { cluster, settings, links, memory } = this.#env
    const { self, timers } = this.#context
    cluster.system.extension(regionsOfNode).push(this)
    this.#router.open(this.entities)
    links.onTraffic((from, traffic) => {
      const { type, shard } = traffic
      if (type === 'Envelope') this.#router.arrived(from, traffic)
      else if (type === 'Drained') self.tell({ type, by: from, shard, epoch: traffic.epoch })
      else self.tell({ type, node: from, shard })
    })
    links.onCoordinatorMessage((from, message) =>
      self.tell({ type: 'FromCoordinator', from, message }),
    )
    links.onHandOff((from, message) => self.tell({ ...message, from }))
    links.onFlushed(() => self.tell({ type: 'Flushed' }))
    const loading = memory?.loading
    if (loading !== undefined) {
      this.#region.memoryLoaded(false)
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
        this.#perform(this.#router.routed(message))
        if (message.envelope.ask === 'Awaited') this.handOffs.serveAsks(message.envelope.shard)
        return
      case 'Drained':
        this.#backlogEnded(message.shard, { node: message.by, epoch: message.epoch })
        this.#perform(this.#region.drained(message.by, message.shard, message.epoch))
        return this.handOffs.onDrained(message.shard, message.by)
      case 'AsksBuffered':
        return this.handOffs.onAsksBuffered(message.from, message.shard, message.epoch)
      case 'SendAsks':
        return this.handOffs.onSendAsks(message.from, message)
      case 'BacklogFollows':
        return this.#backlogs.onFollows(message.from, message.shard, message.epoch, this.#now())
      case 'BacklogAwaited':
        if (!this.#backlogs.onAwaited(message.from, message.shard, message.epoch)) return
        return this.handOffs.completeIfStopped(message.shard)
      case 'Wake':
        if (this.#region.isOpen(message.shard))
          this.entities.wake(message, this.#region.epochOf(message.shard) ?? 0)
        return
      case 'StoppingTick':
        return this.handOffs.onStoppingTick()
      case 'Flushed':
        return this.#finishHandOverIfDone()
      case 'NotHere':
        return this.#region.notHere(message.node, message.shard)
      case 'FromCoordinator':
        return this.#fromCoordinator(message.from, message.message)
      case 'Passivate':
        return this.entities.receive(message)
      case 'Remembering':
        this.entities.receive(message)
        if ('shard' in message.message) this.handOffs.completeIfStopped(message.message.shard)
        return
      case 'Cluster':
        return this.#clusterEvent(message.event)
      case 'MemoryLoaded':
        this.#region.memoryLoaded(true)
        return this.#coordinator.register()
      case 'RetryTick':
        return this.#retry()
      case 'IdleTick':
        return this.entities.endIdle(IDLE_CHECKS)
      case 'Isolated':
        this.#isolation.timeIsUp()
        if (!this.#isolation.mustPause) return
        this.#log.warn(
          {},
          'node is on the losing side of a network partition; stopping its entities until the partition heals',
        )
        return this.#perform(this.#region.pauseHosting())
      case 'LeaseAnswered':
        return message.resume()
      case 'EpochRefused':
        return this.#epochRefused(message)
      case 'StopShards':
        return this.#stopRequests.add(message, this.#env.settings.retryMs)
      case 'StopShardsTick':
        return this.#stopRequests.sendPending()
      case 'HostAnswered':
        this.#standby?.answered(message.from, message.isReady)
        if (message.hasShards) this.#standby?.shardSeen()
        return this.#reviewStandby(false)
      case 'SetupEnded':
        this.#awaitsSetup = false
        return this.#reviewStandby(false)
      case 'ReplicaTick':
        return this.#reviewStandby(false)
      case 'HandOverAll':
        this.#handOver = message
        return this.#advanceLeave(this.#leave.begin(this.#now(), this.#hasSuccessor, this))
      case 'RelayBuffers':
        return this.#relayBuffers(message)
      case 'LeaveTick':
        this.handOffs.pollEntities()
        return this.#advanceLeave(this.#leave.tick(this.#now(), this))
      default:
        return message satisfies never
    }
  }

  signal(signal: Signal): void {
    if (signal.type === 'PostStop') this.#stopped()
    if (signal.type !== 'Terminated' && signal.type !== 'ChildFailed') return
    const ended = this.entities.ended(signal.ref)
    if (ended === undefined) return
    const { shard, waiting } = ended
    if (this.#router.isClosed || !this.#region.isStopping(shard)) {
      for (const each of waiting) this.#perform(this.#router.dispatch(each, undefined))
    } else this.handOffs.onEntityTerminated(ended)
  }

  #stopped(): void {
    const { system } = this.#env.cluster
    const isExpected = system.coordinatedShutdown.reason !== undefined
    this.#close(isExpected ? NODE_LEFT : REGION_STOPPED)
    this.entities.stopped()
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
          this.#coordinator.tell(effect.message)
          break
        case 'TellDrained':
          links.flushToPeer(effect.home.node, {
            type: 'Drained',
            shard: effect.shard,
            epoch: effect.home.epoch,
          })
          break
        case 'TellNotHere':
          links.toPeer(effect.to, { type: 'NotHere', shard: effect.shard })
          break
        case 'TellAsksBuffered': {
          const { node, epoch } = effect.home
          links.aboutHandOff(node, { type: 'AsksBuffered', shard: effect.shard, epoch })
          break
        }
        case 'Deliver':
          this.#router.deliver(effect.envelope)
          break
        case 'Forward':
          this.#backlogs.forward(effect.envelope, effect.to)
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

  #backlogEnded(shard: ShardId, oldOwner: ShardHome): void {
    if (this.#router.isClosed) return
    this.#perform(this.#region.backlogEnded(shard, oldOwner))
    this.#openIfHere(shard)
  }

  // ---- the coordinator ----

  #fromCoordinator(from: UniqueAddress, message: CoordinatorMessage): void {
    if (this.#router.isClosed) return
    const heard = this.#coordinator.receive(from, message)
    if (heard === undefined) return
    switch (heard.type) {
      case 'RegisterAck':
        this.#announceLeaving()
        this.#perform(this.#region.receive(heard))
        break
      case 'Refused': {
        const fields = { shards: this.#env.settings.shards, coordinatorShards: heard.shards }
        this.#log.error(
          fields,
          'shard count differs from the coordinator; this node drops messages for the entity type. Use the same number of shards on all nodes',
        )
        return this.#close(WRONG_SHARDS)
      }
      case 'LeavingAck':
        this.#leave.acknowledged()
        break
      case 'NobodyTakesOver':
        return this.#advanceLeave(this.#leave.noSuccessor(this.#now(), this))
      case 'StoppingShards':
        return this.#stopRequests.onReply(heard)
      case 'Home':
      case 'HostShard':
        this.#perform(this.#region.receive(heard))
        this.#openIfHere(heard.shard)
        break
      case 'Homes':
      case 'BeginHandOff':
      case 'HandOff':
        this.#perform(this.#region.receive(heard))
        break
      case 'Coordinating':
      case 'NotYet':
        return
      default:
        return heard satisfies never
    }
    this.#finishHandOverIfDone()
  }

  #leaseAcquired(shard: ShardId): void {
    this.#perform(this.#region.leaseAcquired(shard))
    this.#openIfHere(shard)
  }

  #openIfHere(shard: ShardId): void {
    const epoch = this.#region.epochOf(shard)
    if (epoch !== undefined && this.#region.isOpen(shard)) this.entities.openShard(shard, epoch)
  }

  /**
   * Handles a store's rejection of an entity's epoch. The whole shard stops and is reallocated in a new epoch, since
   * its other entities may have newer owners too. If the store's epoch is from a later term, the coordinator must first
   * start a higher term.
   */
  #epochRefused({ epoch, newer }: EpochRefused): void {
    const effects = this.#region.epochRefused(epoch)
    if (effects.length === 0) return
    if (this.#coordinator.heardOfTerm(termOf(newer))) {
      this.#log.error({ epoch, newer }, FOREIGN_OWNER)
    }
    this.#perform(effects)
  }

  #retry(): void {
    this.handOffs.onRetryTick()
    if (this.#router.isClosed) return
    this.#router.extraRoom = Math.min(this.#router.extraRoom, this.#router.keptMessages)
    this.#backlogs.expireOverdue(this.#now(), (shard, owner) => this.#backlogEnded(shard, owner))
    for (const shard of this.#region.hostedShards) this.handOffs.completeIfStopped(shard)
    for (const shard of this.#leases?.tick() ?? []) this.#perform(this.#region.leaseLost(shard))
    this.#reviewStandby(true)
    const trouble = this.#coordinator.retry()
    const { node, isRegistered } = this.#coordinator
    if (trouble !== undefined) this.#log.warn({ coordinator: node?.address }, trouble)
    if (!isRegistered) return
    this.#announceLeaving()
    this.#perform(this.#region.retry())
  }

  // ---- standby ----

  /** Looks for ready hosts, and tells the coordinator whether this region takes shards. */
  #reviewStandby(isRetry: boolean): void {
    const standby = this.#standby
    const { cluster, role, links, data, givesBackShards } = this.#env
    // A node that has not joined does not know the other members.
    if (standby === undefined || cluster.selfMember === undefined) return
    if (this.#region.awaitsApp) return
    const awaited = cluster.state.members
      .map(({ node }) => node)
      .filter((node) => replicatorOf(data).members.awaitedPeers.includes(nodeKey(node)))
    if (!this.#awaitsSetup && (data.isComplete || standby.awaitsNoHost(awaited))) {
      this.#standby = undefined
      this.#region.endStandby()
      this.#coordinator.register()
      return
    }
    if (
      !this.#awaitsSetup &&
      cluster.selfMember.status === 'Up' &&
      this.#replicaPolls++ < REPLICA_POLLS
    )
      this.#context.timers.startSingleTimer('replica', { type: 'ReplicaTick' }, REPLICA_POLL_MS)
    const now = this.#now()
    const peers = reachableByAge(cluster.state, role).filter(({ uid }) => uid !== cluster.self.uid)
    const added = standby.peersChanged(peers, now)
    for (const peer of isRetry ? peers : added) links.askIfReady(peer)
    if (this.#region.knowsOwner) standby.shardSeen()
    const hasChanged = standby.decide(now)
    this.#region.standBy(standby.isHosting)
    if (hasChanged) this.#coordinator.register()
    if (givesBackShards && (hasChanged || isRetry)) this.#perform(this.#region.giveBackShards())
  }

  // ---- leaving ----

  #advanceLeave(effects: readonly LeaveEffect[]): void {
    this.#performLeave(effects)
    this.#finishHandOverIfDone()
  }

  /** Completes the leave if nothing remains. Call whenever a shard or message has stopped, moved or been dropped. */
  #finishHandOverIfDone(): void {
    this.#performLeave(this.#leave.finish(this))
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
          this.entities.finishRunning()
          break
        case 'EndHosting':
          this.#perform(this.#region.endHosting(effect.isHard))
          break
        case 'DelayShutdown':
          this.#handOver?.onDelay()
          break
        case 'Tick':
          this.#context.timers.startSingleTimer('leave', { type: 'LeaveTick' }, effect.afterMs)
          break
        case 'Done':
          this.#handOver?.replyTo.tell('Done')
          break
        default:
          effect satisfies never
      }
    }
  }

  #relayBuffers(request: RegionCommand & { readonly type: 'RelayBuffers' }): void {
    const { cluster, role, links } = this.#env
    const [heir] = reachableByAge(cluster.state, role).filter(({ uid }) => uid !== cluster.self.uid)
    // Keep local callers' asks, whose replies would come too late. They fail instead, with a guarantee of no effect.
    const isOwnAsk = (message: unknown): boolean => askerOf(message)?.isLocal === true
    if (heir !== undefined) this.#perform(this.#region.relayKept(heir, isOwnAsk))
    if (heir === undefined || links.backlogSize === 0) request.replyTo.tell('Done')
    else this.#context.timers.startSingleTimer('relay', request, STOPPING_POLL_MS)
  }

  #announceLeaving(): void {
    if (!this.#leave.announces) return
    this.#region.leave()
    this.#coordinator.tell({ type: 'Leaving' })
  }

  get #hasSuccessor(): boolean {
    return hasSuccessor(this.#env.cluster.state, this.#env.role, this.#env.cluster.self)
  }

  get isWorking(): boolean {
    const awaitsShards =
      this.#leave.getsShards && this.#coordinator.isRegistered && this.hasBufferedMessages
    return awaitsShards || this.#router.hasQueued || this.entities.hasBacklog
  }

  /** Whether this region may still have running handlers that the leave must wait for. */
  get isFinishing(): boolean {
    const isOver = this.#leave.stage === 'Left' || this.isClosed || this.entities.hasFinished
    return this.#env.finishing !== undefined && !isOver
  }

  get isNodeWorking(): boolean {
    return this.#context.system.extension(regionsOfNode).some((region) => region.isWorking)
  }

  get isNodeFinishing(): boolean {
    return this.#context.system.extension(regionsOfNode).some((region) => region.isFinishing)
  }

  get hasStoppingEntities(): boolean {
    return this.entities.endingCount > 0
  }

  get hasClosingResources(): boolean {
    return this.entities.hasClosing
  }

  get hasShards(): boolean {
    return this.#region.hostedShards.length > 0
  }

  get hasOpenShards(): boolean {
    return this.#region.hostedShards.some((shard) => this.#region.isOpen(shard))
  }

  get hasMovingBacklog(): boolean {
    return this.#backlogs.isAnnouncing || this.#router.extraRoom > 0
  }

  get hasBufferedMessages(): boolean {
    return this.#router.keptMessages > 0
  }

  get isClosed(): boolean {
    return this.#router.isClosed
  }

  // ---- the cluster ----

  #clusterEvent(event: ClusterEvent): void {
    if (event.type === 'ClusterShuttingDown') {
      // Stop the entities immediately, because other nodes may start them soon.
      this.#close(NODE_LEFT)
      return
    }
    if (this.#router.isClosed) return
    if (event.type === 'MemberRemoved') {
      this.#region.nodeRemoved(event.member.node)
      this.#env.links.dropBacklog('NodeRemoved', event.member.node)
    }
    this.#coordinator.membersChanged()
    this.#reviewStandby(false)
    const { mustPause } = this.#isolation
    this.#isolation.membersChanged()
    if (mustPause && !this.#isolation.mustPause) {
      this.#region.resumeHosting()
      this.#coordinator.register()
    }
    if (!this.#hasSuccessor) this.#advanceLeave(this.#leave.noSuccessor(this.#now(), this))
  }

  #close(reason: string): void {
    const messages = this.#router.keptMessages
    // The senders of a type with an `intake` repeat their calls and subscriptions, or report the failure.
    if (reason === NODE_LEFT && messages > 0 && this.#env.type.intake === undefined) {
      this.#log.warn(
        { messages },
        'node left with entity messages or timers that no other node took over; they are dropped. Raise the sharding setting leaveTimeoutMs if entities need longer',
      )
    }
    this.#router.close(reason)
    this.#finishHandOverIfDone()
  }
}

const regionsOfNode: Extension<{ readonly isWorking: boolean; readonly isFinishing: boolean }[]> = {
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
