import {
  type ActorContext,
  type ActorRef,
  type ActorSystem,
  type Behavior,
  Behaviors,
  reasonOf,
  SupervisorStrategy,
  type TimerService,
} from '@troupe/actor'
import {
  addShutdownStep,
  internal,
  isSharded,
  mistakeLog,
  predecessorsOf,
  ReceptionistCore,
  RateLimitedLog,
  tracerOf,
  ValueAudit,
} from '@troupe/actor/spi'
import { Cluster, type ClusterEvent } from '@troupe/cluster'
import { FEATURES, listedTypes, sameNode } from '@troupe/cluster/spi'
import { type Crdt, HybridClock } from '@troupe/crdt'
import type { ReplicatorCommand } from './commands.ts'
import { InPlaceCheck } from './driver/in-place-check.ts'
import { toSerializableReply } from './driver/serializable-reply.ts'
import { Counters } from './environment.ts'
import { ReplicatorError } from './errors.ts'
import type { AnyKey, Key } from './key.ts'
import type { ReplicatorHealth } from './metrics.ts'
import { Replicator } from './replicator.ts'
import {
  deleteFailure,
  type DeleteReply,
  deleteReply,
  getFailure,
  type GetReply,
  getReply,
  keyOfNotification,
  type ReadResult,
  type SubscribeReply,
  subscribeReply,
  type UpdateReply,
  updateReply,
  type WriteResult,
} from './replies.ts'
import { isRuntimeKey, type ReplicatorSettings } from './settings.ts'
import { RedeliveryBackoff } from './subscriptions/redelivery-backoff.ts'
import type { Notification } from './subscriptions/subscriptions.ts'
import { waitWithTimeout, type WaitOptions } from './subscriptions/waiting.ts'
import { replicatorProtocol } from './wire/protocol.ts'

type Message =
  | ReplicatorCommand
  /** Triggers `Replicator.flush` after a turn that left work pending. */
  | { readonly type: 'Flush' }
  | { readonly type: 'GossipTick' }
  | { readonly type: 'SweepTick' }
  | { readonly type: 'ProbeTick' }
  | { readonly type: 'HousekeepingTick' }
  | { readonly type: 'Loaded' }
  | { readonly type: 'Repeat'; readonly subscribe: () => void }
  /**
   * Shows listeners the stored keys that are not restored yet, and warns of an incomplete initial sync or clock skew.
   */
  | { readonly type: 'CompleteTick' }
  | { readonly type: 'Cluster'; readonly event: ClusterEvent }

/**
 * Hosts a `Replicator` in an actor, which feeds it commands, flushes, ticks and cluster events. A failed handler loses
 * no state. Up to `WAITING_MAX` messages wait until durable keys are loaded.
 */
export class ReplicatorActor {
  readonly replicator: Replicator
  readonly inPlaceCheck: InPlaceCheck
  readonly actor: ActorRef<ReplicatorCommand>
  /** This replica's id. */
  readonly replicaId: string
  readonly #system: ActorSystem
  readonly #cluster: Cluster
  readonly #settings: ReplicatorSettings
  /** The actors' subscriptions, by subscriber and then by key or prefix. */
  readonly #subscriptions = new Map<unknown, Map<string, Subscription>>()
  /** Set when the actor starts, and used only in its turns. */
  #context!: ActorContext<Message>
  #isFlushDue = false
  /** Whether the node is shutting down as the cluster's only member. */
  #isLastMember = false
  /** The peers that did not acknowledge all writes in time at shutdown. `#handOver` does not wait for them again. */
  #laggingPeers: readonly string[] = []
  #hasHandedOver = false
  /** The first attempt to load durable keys, which calls wait for. */
  #firstLoad: Promise<void> = Promise.resolve()
  /** The error of the last failed attempt to load durable keys. */
  #loadError: unknown
  /** Resolves once durable keys are loaded; undefined afterwards. */
  loading: Promise<void> | undefined

  constructor(system: ActorSystem, settings: ReplicatorSettings) {
    const cluster = Cluster.get(system)
    const { platform, log } = system
    const random = platform.random.fork('replicator')
    this.#system = system
    this.#cluster = cluster
    this.#settings = settings
    this.replicaId = cluster.self.uid
    const limitedLog = new RateLimitedLog(log, platform.clock)
    const replicator: Replicator = new Replicator({
      self: cluster.self,
      replica: new HybridClock(this.replicaId, {
        wallMs: () => platform.clock.wallMs(),
        soon: (act) => platform.executor.soon(act),
      }),
      timers: platform.timers,
      now: () => platform.clock.monotonicMs(),
      wallMs: () => platform.clock.wallMs(),
      randomBelow: (bound) => random.below(bound),
      post: (to, message) => cluster.remoting.post(to, replicatorProtocol, message),
      hasRoom: (to) => cluster.remoting.hasRoom(to.address, replicatorProtocol.stream),
      supportsSpentIds: (node) =>
        ((cluster.remoting.featuresOf(node) ?? 0) & FEATURES.SpentIds) !== 0,
      supportsFacts: (node) =>
        ((cluster.remoting.featuresOf(node) ?? 0) & FEATURES.ReplicaAges) !== 0,
      isCutOff: () => cluster.isCutOff,
      // The last member has no peers, so its writes reach all replicas until its end.
      hasLeft: () => (this.#hasHandedOver || cluster.isShutDown) && !this.#isLastMember,
      requestFlush: () => {
        if (this.#isFlushDue) return
        this.#isFlushDue = true
        actor.tell(FLUSH)
      },
      queueMicrotask: (act) => platform.executor.soon(act),
      settings,
      log,
      limitedLog,
      suspicionLog: mistakeLog(system, { log: null, isSuspicion: true }),
      adviceLog: mistakeLog(system, { log: null, isSuspicion: true, isAdvice: true }),
      callbackLog: mistakeLog(system, { log: limitedLog, mayFollowFault: true }),
      impurityLog: mistakeLog(system, { log: limitedLog, isAdvice: true }),
      audit: ValueAudit.get(system),
      tracer: tracerOf(system),
      counters: new Counters(),
    })
    this.replicator = replicator
    this.inPlaceCheck = new InPlaceCheck(system, replicator.table, replicator.counters)
    replicator.members.countsRestartingVoters = cluster.settings.arbiter === undefined
    // Load only after spawning the actor: a duplicate start fails there, and must not touch the store.
    let load = (): void => {}
    this.loading =
      settings.durable &&
      new Promise((resolve) => {
        load = () => resolve(this.#load())
      })
    const actor: ActorRef<Message> = system.systemActorOf(
      Behaviors.supervise(this.#behavior(this.loading)).onFailure(SupervisorStrategy.resume),
      'replicator',
    )
    this.actor = actor
    listedTypes.set(system, settings.types)
    load()
    const listener = tracerOf(system)?.listener
    cluster.remoting.register(replicatorProtocol, (from, message) => {
      const isHeld =
        listener?.lags !== undefined &&
        'name' in message &&
        !isRuntimeKey(message.name) &&
        listener.lags(from.address, () => replicator.receive(from, message))
      if (!isHeld) replicator.receive(from, message)
    })
    if (this.loading === undefined) this.#membersChanged()
    system.coordinatedShutdown.addTask('before-cluster-shutdown', 'send the last changes', () =>
      this.#awaitAcknowledgements().finally(() => (this.#laggingPeers = replicator.laggingPeers)),
    )
    // Hand over in step 2 of this shutdown phase, because singletons, app actors and disposers can write in the earlier
    // steps.
    addShutdownStep(
      system.coordinatedShutdown,
      'cluster-exiting',
      2,
      'hand over replicated data',
      () => this.#handOver().finally(() => (this.#hasHandedOver = true)),
    )
    system.coordinatedShutdown.addTask('before-actor-system-terminate', 'close the store', () =>
      replicator.close(this.#isLastMember),
    )
  }

  get timers(): TimerService {
    return this.#system.platform.timers
  }

  /** Loads durable keys, retrying indefinitely: the store may be repaired, and peers need this node. */
  async #load(): Promise<void> {
    const { log, platform } = this.#system
    const limitedLog = new RateLimitedLog(log, platform.clock)
    const node = this.#cluster.self.address
    let attempt = (this.#firstLoad = this.replicator.load())
    for (let count = 1, isLoaded = false; !isLoaded; count++) {
      try {
        await attempt
        isLoaded = true
      } catch (error) {
        this.#loadError = error
        limitedLog.error({ node, err: error, count }, NOT_LOADED)
        attempt = this.replicator.load()
      }
    }
    if (this.#loadError !== undefined) log.info({}, 'durable keys loaded after an earlier failure')
    this.#loadError = undefined
    this.loading = undefined
    this.#membersChanged()
  }

  /**
   * Runs `act` once any durable keys are loaded. While loading fails, passes STORE_NOT_LOADED to `refuse`, or by
   * default rejects with it.
   */
  whenLoaded<T>(act: () => Promise<T>, refuse?: (error: unknown) => T): Promise<T> {
    if (this.loading === undefined) return act()
    const isLoaded =
      this.#loadError === undefined ? this.#firstLoad : Promise.reject(this.#loadError as Error)
    return isLoaded.then(act, refuse)
  }

  get health(): ReplicatorHealth {
    const trouble =
      this.#loadError ?? this.replicator.durable?.lastError ?? this.replicator.recoveryProblem
    if (trouble !== undefined) return { isHealthy: false, reason: reasonOf(trouble) }
    if (this.loading !== undefined)
      return { isHealthy: false, reason: 'durable keys are being loaded' }
    const { members } = this.replicator
    if (members.isClockBehind) return { isHealthy: false, reason: CLOCK_BEHIND }
    return members.isClockAhead(this.#system.platform.clock.monotonicMs())
      ? { isHealthy: false, reason: CLOCK_AHEAD }
      : { isHealthy: true }
  }

  /** Resolves once `isReached` holds, checking after each turn. Rejects with `late()` on timeout. */
  when(isReached: () => boolean, options: WaitOptions, late: () => Error): Promise<void> {
    if (isReached()) return Promise.resolve()
    return waitWithTimeout(this.timers, options, late, (resolve) =>
      this.replicator.when(isReached, () => resolve()),
    )
  }

  async #awaitAcknowledgements(): Promise<void> {
    const { replicator } = this
    // Peers ignore a downed node, so waiting is pointless.
    const isOut = this.#cluster.isShutDown
    if (isOut || replicator.members.peers.length === 0) return
    await this.when(
      () => replicator.isDrained || replicator.members.peers.length === 0,
      { timeoutMs: DRAIN_MS },
      () =>
        new ReplicatorError(
          'NOT_COMPLETE',
          'shutting down before all nodes acknowledged the last updates; updates that reached no other node may be lost',
        ),
    )
  }

  /** Hands over housekeeping facts and counter rights. Runs after shard handoff, since entities use keys until then. */
  async #handOver(): Promise<void> {
    const { state, self, isShutDown } = this.#cluster
    if (isShutDown || this.loading !== undefined) return
    this.#isLastMember = state.members.length === 1
    const away = [self, ...state.unreachable.map(({ node }) => node)]
    const staying = state.members
      .filter(({ node, status }) => status === 'Up' && !away.some((each) => sameNode(each, node)))
      .toSorted((a, b) => b.upNumber - a.upNumber)
    const isDone = this.replicator.handOver(
      staying.map(({ node }) => node),
      this.#laggingPeers,
    )
    await this.when(
      isDone,
      { timeoutMs: HANDOVER_MS },
      () => new ReplicatorError('NOT_COMPLETE', NOT_HANDED_OVER),
    )
  }

  #membersChanged(): void {
    const { members, unreachable } = this.#cluster.state
    this.replicator.membersChanged(members, unreachable)
  }

  // ---- the actor ----

  #behavior(loaded: Promise<void> | undefined): Behavior<Message> {
    return Behaviors.setup<Message>((context) => {
      this.#context = context
      const active = Behaviors.receive<Message>(
        (message) => {
          this.#handle(message)
          return Behaviors.same
        },
        (signal) => {
          if (signal.type === 'Terminated') this.#subscriberStopped(signal.ref)
          if (signal.type === 'PostStop') this.replicator.stop()
          return signal.type === 'Terminated' ? Behaviors.same : Behaviors.unhandled
        },
      )
      if (loaded === undefined) {
        this.#start()
        return active
      }
      const stash = context.stash(WAITING_MAX)
      const isLoaded = (): Message => ({ type: 'Loaded' })
      context.pipeToSelf(loaded, isLoaded, isLoaded)
      return Behaviors.receive((message) => {
        if (message.type === 'Loaded') {
          this.#start()
          return stash.unstashAll(active)
        }
        if (stash.isFull) return Behaviors.unhandled
        stash.stash(message)
        return Behaviors.same
      })
    })
  }

  #start(): void {
    const { timers } = this.#context
    const { gossipIntervalMs, probeIntervalMs, tombstoneMs } = this.#settings
    timers.startTimerWithFixedDelay('gossip', { type: 'GossipTick' }, gossipIntervalMs)
    const sweepMs = Math.min(Math.max(tombstoneMs / 10, SWEEP_MIN_MS), SWEEP_MAX_MS)
    timers.startTimerWithFixedDelay('sweep', { type: 'SweepTick' }, sweepMs)
    // The test kit tells from the timer's name whether keys can expire while it skips time.
    const key = Object.keys(this.#settings.expireAfterMs).length > 0 ? 'expiry' : 'housekeeping'
    timers.startTimerWithFixedDelay(key, { type: 'HousekeepingTick' }, HOUSEKEEPING_MS)
    timers.startTimerWithFixedDelay('complete', { type: 'CompleteTick' }, INCOMPLETE_WARN_MS)
    if (probeIntervalMs !== undefined) {
      const tickMs = Math.min(probeIntervalMs, PROBE_TICK_MS)
      timers.startTimerWithFixedDelay('probe', { type: 'ProbeTick' }, tickMs)
    }
    this.#cluster.subscribe(
      this.#context.messageAdapter<ClusterEvent>((event) => ({ type: 'Cluster', event })),
    )
  }

  #handle(message: Message): void {
    switch (message.type) {
      case 'Flush':
        this.#isFlushDue = false
        if (tracerOf(this.#system) !== undefined) this.#hashIfAlone()
        this.replicator.flush()
        return
      case 'Update':
        this.#update(message.key, message)
        return
      case 'Get':
        this.#get(message.key, message)
        return
      case 'Delete':
        this.#delete(message.key, message)
        return
      case 'Subscribe':
        this.#subscribe(message.key as Key<Crdt, unknown>, message.subscriber)
        return
      case 'SubscribePrefix':
        this.#subscribePrefix(message.prefix, message.subscriber)
        return
      case 'Unsubscribe':
        this.#unsubscribe(message.subscriber, `key ${message.key.name}`)
        return
      case 'UnsubscribePrefix':
        this.#unsubscribe(message.subscriber, `prefix ${message.prefix}`)
        return
      case 'FlushChanges':
        this.replicator.subscriptions.flush()
        return
      case 'GetKeyIds':
        message.replyTo.tell({ type: 'KeyIds', keyIds: new Set(this.replicator.keyNames()) })
        return
      case 'GetReplicaCount':
        message.replyTo.tell({ type: 'ReplicaCount', count: this.replicator.members.voterCount })
        return
      case 'Cluster':
        this.#clusterEventReceived(message.event)
        return
      case 'GossipTick':
        this.replicator.gossipTick()
        return
      case 'SweepTick':
        this.replicator.sweepTick()
        return
      case 'ProbeTick':
        this.replicator.convergenceProbe.tick()
        return
      case 'HousekeepingTick': {
        const { state, self } = this.#cluster
        this.replicator.housekeepingTick({
          isLeader: state.leader !== undefined && sameNode(state.leader, self),
          areAllReachable: state.unreachable.length === 0,
        })
        this.inPlaceCheck.tick()
        return
      }
      case 'CompleteTick':
        this.replicator.previewStoredKeys()
        this.#warnOfSkewOrStalledSync()
        return
      case 'Repeat':
        message.subscribe()
        return
      case 'Loaded':
        return
      default:
        return message satisfies never
    }
  }

  /**
   * Hashes the values on a lone node. Sending normally does that, and tests need the hashes to detect in-place changes.
   */
  #hashIfAlone(): void {
    if (this.replicator.members.peers.length === 0) void this.replicator.table.tree
  }

  /** Warns of clock skew or a stalled initial sync, as when a member runs no replicator. */
  #warnOfSkewOrStalledSync(): void {
    const { members, isSynced: isComplete } = this.replicator
    const { clock } = this.#context.system.platform
    if (members.isClockAhead(clock.monotonicMs())) this.#context.log.warn({}, CLOCK_AHEAD)
    if (members.isClockBehind) this.#context.log.warn({}, CLOCK_BEHIND)
    else if (!isComplete && members.awaitedPeers.length > 0) {
      this.#context.log.warn(
        { awaited: members.awaitedPeers },
        'initial sync with some members is incomplete; local reads may miss data. Check that they are reachable and have started DistributedData',
      )
    }
  }

  #clusterEventReceived(event: ClusterEvent): void {
    // Use the full cluster state: one change emits several events, and applying them singly would give inconsistent
    // views.
    this.#membersChanged()
    if (event.type === 'ReachableMember') this.replicator.peerReachable(event.member.node)
  }

  #update(
    key: AnyKey,
    { modify, consistency, replyTo }: ReplicatorCommand & { readonly type: 'Update' },
  ): void {
    const reply = (result: WriteResult): void => tell(replyTo, updateReply(key, result))
    try {
      this.replicator.update(key, modify, consistency, reply)
    } catch (cause) {
      reply({ type: 'Threw', cause })
    }
  }

  #get(key: AnyKey, { consistency, replyTo }: ReplicatorCommand & { readonly type: 'Get' }): void {
    const reply = (result: ReadResult): void =>
      tell(replyTo, getReply(key, result, this.replicator))
    try {
      this.replicator.read(key, consistency, reply)
    } catch (error) {
      tell(replyTo, getFailure(key, error))
    }
  }

  #delete(
    key: AnyKey,
    { consistency, replyTo }: ReplicatorCommand & { readonly type: 'Delete' },
  ): void {
    const reply = (result: WriteResult): void => tell(replyTo, deleteReply(key, result))
    try {
      this.replicator.delete(key, consistency, reply)
    } catch (error) {
      tell(replyTo, deleteFailure(key, error))
    }
  }

  #subscribe(key: Key<Crdt, unknown>, subscriber: ActorRef<never>): void {
    const listener = (notification: Notification): void =>
      notify(subscriber, subscribeReply(key, notification))
    try {
      this.#addSubscription(subscriber, `key ${key.name}`, () =>
        this.replicator.subscribe(key, listener),
      )
    } catch (error) {
      // `Subscribe` has no failure reply, so log the error, which names the key and both types.
      const fields = { subscriber: subscriber.path, reason: reasonOf(error) }
      this.#context.log.warn(fields, 'subscription refused')
    }
  }

  #subscribePrefix(prefix: string, subscriber: ActorRef<never>): void {
    const listener = (notification: Notification): void =>
      notify(subscriber, subscribeReply(keyOfNotification(notification), notification))
    this.#addSubscription(subscriber, `prefix ${prefix}`, () =>
      this.replicator.subscribePrefix(prefix, listener),
    )
  }

  /**
   * Subscribes with `begin`, which returns the unsubscribe function, unless `subscriber` has subscribed to `what` since
   * its last restart.
   */
  #addSubscription(subscriber: ActorRef<never>, what: string, begin: () => () => void): void {
    const { identity } = internal(subscriber)
    const endings = this.#subscriptions.get(identity)
    const restarts = internal(subscriber).restartCount ?? 0
    if (isSharded(subscriber))
      this.#claimForShardedActor(what, subscriber, () => this.#removeSubscription(subscriber, what))
    const known = endings?.get(what)
    if (known?.restarts === restarts) return
    if (known !== undefined && this.#delayRedelivery(subscriber, what, known, begin)) {
      known.restarts = restarts
      return
    }
    const ending = { end: begin(), restarts, pause: known?.pause }
    for (const old of predecessorsOf(subscriber)) this.#unsubscribe(old, what)
    if (endings !== undefined) {
      endings.get(what)?.end()
      endings.set(what, ending)
      return
    }
    this.#subscriptions.set(identity, new Map([[what, ending]]))
    if (!isSharded(subscriber)) this.#context.watch(subscriber)
  }

  #claimForShardedActor(what: string, subscriber: ActorRef<never>, end?: () => void): void {
    ReceptionistCore.of(this.#system).claim(what, subscriber, end)
  }

  /**
   * Delays resending the current value to a subscriber that keeps failing on it, and returns whether it did. Changes
   * are still delivered.
   */
  #delayRedelivery(
    subscriber: ActorRef<never>,
    what: string,
    known: Subscription,
    begin: () => () => void,
  ): boolean {
    const { identity, failedOn } = internal(subscriber)
    known.pause ??= new RedeliveryBackoff()
    const pauseMs = known.pause.nextDelayMs(
      failedOn === 'Changed',
      this.#system.platform.clock.monotonicMs(),
    )
    if (pauseMs === 0) return false
    const subscribe = (): void => {
      if (this.#subscriptions.get(identity)?.get(what) !== known) return
      const end = begin()
      known.end()
      known.end = end
    }
    const { path } = subscriber
    this.#context.timers.startSingleTimer(`${path} ${what}`, { type: 'Repeat', subscribe }, pauseMs)
    this.replicator.limitedLog.warn(
      { subscriber: path, subscription: what, pauseMs },
      KEEPS_FAILING,
    )
    return true
  }

  #unsubscribe(subscriber: ActorRef<never>, what: string): void {
    if (isSharded(subscriber)) this.#claimForShardedActor(what, subscriber)
    this.#removeSubscription(subscriber, what)
  }

  #removeSubscription(subscriber: ActorRef<never>, what: string): void {
    const { identity } = internal(subscriber)
    const endings = this.#subscriptions.get(identity)
    endings?.get(what)?.end()
    endings?.delete(what)
    if (endings?.size !== 0) return
    this.#subscriptions.delete(identity)
    if (!isSharded(subscriber)) this.#context.unwatch(subscriber)
  }

  #subscriberStopped(subscriber: ActorRef<never>): void {
    const { identity } = internal(subscriber)
    for (const each of this.#subscriptions.get(identity)?.values() ?? []) each.end()
    this.#subscriptions.delete(identity)
  }
}

interface Subscription {
  end(): void
  /** The subscriber's restart count when it last subscribed. */
  restarts: number
  pause?: RedeliveryBackoff | undefined
}

type Reply = UpdateReply<Crdt, unknown> | GetReply<Crdt, unknown> | DeleteReply<Crdt, unknown>

function notify(subscriber: ActorRef<never>, reply: SubscribeReply<Crdt, unknown>): void {
  tell(subscriber, isSharded(subscriber) ? toSerializableReply(reply) : reply)
}

function tell(to: ActorRef<never>, reply: Reply | SubscribeReply<Crdt, unknown>): void {
  ;(to as ActorRef<unknown>).tell(reply)
}

/** The maximum number of messages stashed while durable keys load. */
const WAITING_MAX = 100_000
const INCOMPLETE_WARN_MS = 10_000
const PROBE_TICK_MS = 1_000
/** The interval between housekeeping steps, long enough for messages sent before one step to arrive. */
const HOUSEKEEPING_MS = 10_000
const SWEEP_MIN_MS = 1_000
const SWEEP_MAX_MS = 600_000
export const CLOCK_BEHIND =
  'clock skew: this node is more than a minute behind most others and rejects their writes. Correct its clock'
const CLOCK_AHEAD =
  'clock skew: this node is, or was, more than a minute ahead of most others, which reject its writes. Correct its clock, then restart it'
const KEEPS_FAILING =
  'subscriber keeps failing on a replicated value; it gets that value again after a pause. Correct the value, or catch the error'
const FLUSH = { type: 'Flush' } as const
const NOT_LOADED =
  'durable keys failed to load; replicated data is unavailable on this node until a retry succeeds. Check the store'
const DRAIN_MS = 2_000
const HANDOVER_MS = 4_000
const NOT_HANDED_OVER =
  'shutting down before all nodes acknowledged the handover; keys may expire later, and rights pass on after pruneAfterMs'
