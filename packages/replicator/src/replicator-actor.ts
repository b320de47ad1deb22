import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  reasonOf,
  SupervisorStrategy,
} from '@troupe/actor'
import type { Cluster, ClusterEvent } from '@troupe/cluster'
import { sameNode } from '@troupe/cluster/spi'
import type { ReplicatorCommand } from './commands.ts'
import {
  deleteFailure,
  deleteReply,
  getFailure,
  getReply,
  keyHeardOf,
  subscribeReply,
  updateReply,
} from './results-as-replies.ts'
import type { AnyKey, Key } from './key.ts'
import type { Crdt } from '@troupe/crdt'
import type { DeleteReply, GetReply, SubscribeReply, UpdateReply } from './replies.ts'
import type { Replicator } from './replicator.ts'
import type { ReadResult, WriteResult } from './quorum/results.ts'
import type { ReplicatorSettings } from './settings.ts'
import { CLOCK_AHEAD, CLOCK_BEHIND } from './reports.ts'
import { Subscribers } from './subscribers.ts'
import type { Heard } from './subscriptions.ts'

type Message =
  | ReplicatorCommand
  /** The end of a turn in which something happened. */
  | { readonly type: 'Flush' }
  | { readonly type: 'GossipTick' }
  | { readonly type: 'SweepTick' }
  | { readonly type: 'ProbeTick' }
  | { readonly type: 'HousekeepingTick' }
  | { readonly type: 'Loaded' }
  /** A look at whether this node lacks something. */
  | { readonly type: 'CompleteTick' }
  | { readonly type: 'Cluster'; readonly event: ClusterEvent }

/**
 * Gives the replicator its turns: commands of actors, the end of a turn, time, and news of the cluster.
 * All state is in the replicator, so a failed turn costs that turn only. Until durable keys are `loaded`
 * everything waits.
 */
export function replicatorActor(
  replicator: Replicator,
  cluster: Cluster,
  settings: ReplicatorSettings,
  loaded: Promise<void> | undefined,
): Behavior<ReplicatorCommand | { readonly type: 'Flush' }> {
  const behavior = Behaviors.setup<Message>((context) => {
    const driver = new ReplicatorDriver(context, replicator, cluster, settings)
    const active = Behaviors.receive<Message>(
      (message) => {
        driver.handle(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'Terminated') driver.subscribers.stopped(signal.ref)
        if (signal.type === 'PostStop') replicator.stop()
        return Behaviors.same
      },
    )
    if (loaded !== undefined) return afterLoading(context, loaded, driver, active)
    driver.start()
    return active
  })
  return Behaviors.supervise(behavior).onFailure(SupervisorStrategy.resume)
}

function afterLoading(
  context: ActorContext<Message>,
  loaded: Promise<void>,
  driver: ReplicatorDriver,
  active: Behavior<Message>,
): Behavior<Message> {
  const stash = context.stash(WAITING_MAX)
  const isLoaded = (): Message => ({ type: 'Loaded' })
  context.pipeToSelf(loaded, isLoaded, isLoaded)
  return Behaviors.receive((message) => {
    if (message.type === 'Loaded') {
      driver.start()
      return stash.unstashAll(active)
    }
    if (stash.isFull) return Behaviors.unhandled
    stash.stash(message)
    return Behaviors.same
  })
}

class ReplicatorDriver {
  readonly #context: ActorContext<Message>
  readonly #replicator: Replicator
  readonly #cluster: Cluster
  readonly #settings: ReplicatorSettings
  readonly subscribers: Subscribers

  constructor(
    context: ActorContext<Message>,
    replicator: Replicator,
    cluster: Cluster,
    settings: ReplicatorSettings,
  ) {
    this.#context = context
    this.#replicator = replicator
    this.#cluster = cluster
    this.#settings = settings
    this.subscribers = new Subscribers(
      (subscriber) => context.watch(subscriber),
      (subscriber) => context.unwatch(subscriber),
    )
  }

  start(): void {
    const { timers } = this.#context
    const { gossipIntervalMs, probeIntervalMs, tombstoneMs } = this.#settings
    timers.startTimerWithFixedDelay('gossip', { type: 'GossipTick' }, gossipIntervalMs)
    const sweepMs = Math.min(Math.max(tombstoneMs / 10, SWEEP_MIN_MS), SWEEP_MAX_MS)
    timers.startTimerWithFixedDelay('sweep', { type: 'SweepTick' }, sweepMs)
    timers.startTimerWithFixedDelay('housekeeping', { type: 'HousekeepingTick' }, HOUSEKEEPING_MS)
    timers.startTimerWithFixedDelay('complete', { type: 'CompleteTick' }, INCOMPLETE_WARN_MS)
    if (probeIntervalMs !== undefined) {
      const tickMs = Math.min(probeIntervalMs, PROBE_TICK_MS)
      timers.startTimerWithFixedDelay('probe', { type: 'ProbeTick' }, tickMs)
    }
    this.#cluster.subscribe(
      this.#context.messageAdapter<ClusterEvent>((event) => ({ type: 'Cluster', event })),
    )
  }

  handle(message: Message): void {
    switch (message.type) {
      case 'Flush':
        this.#replicator.flush()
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
        this.subscribers.remove(message.subscriber, `key ${message.key.name}`)
        return
      case 'UnsubscribePrefix':
        this.subscribers.remove(message.subscriber, `prefix ${message.prefix}`)
        return
      case 'FlushChanges':
        this.#replicator.subscriptions.flush()
        return
      case 'GetKeyIds':
        message.replyTo.tell({ type: 'KeyIds', keyIds: new Set(this.#replicator.table.names()) })
        return
      case 'GetReplicaCount':
        message.replyTo.tell({ type: 'ReplicaCount', count: this.#replicator.members.count })
        return
      case 'Cluster':
        this.#clusterEvent(message.event)
        return
      case 'GossipTick':
        this.#replicator.gossipTick()
        return
      case 'SweepTick':
        this.#replicator.sweepTick()
        return
      case 'ProbeTick':
        this.#replicator.probeTick()
        return
      case 'HousekeepingTick': {
        const { state, self } = this.#cluster
        this.#replicator.housekeepingTick({
          leads: state.leader !== undefined && sameNode(state.leader, self),
          isQuiet: state.unreachable.length === 0,
        })
        return
      }
      case 'CompleteTick':
        this.#warnOfWhatIsMissing()
        return
      case 'Loaded':
        return
      default:
        return message satisfies never
    }
  }

  /** A wrong clock, or a member that runs no replicator, would keep it waiting: somebody should know. */
  #warnOfWhatIsMissing(): void {
    const { members, isComplete } = this.#replicator
    const { clock } = this.#context.system.platform
    if (members.isClockAhead(clock.monotonicMs())) this.#context.log.warn({}, CLOCK_AHEAD)
    if (members.isClockBehind) this.#context.log.warn({}, CLOCK_BEHIND)
    else if (!isComplete && members.awaited.length > 0) {
      this.#context.log.warn(
        { awaited: members.awaited },
        'initial sync with some members is incomplete; local reads may miss data. Check that they are reachable and have started DistributedData',
      )
    }
  }

  #clusterEvent(event: ClusterEvent): void {
    // The state, not the event, is what counts: events of one change come one by one, and in between
    // the picture would be half old and half new.
    const { members, unreachable } = this.#cluster.state
    this.#replicator.membersChanged(members, unreachable)
    if (event.type === 'ReachableMember') this.#replicator.reachable(event.member.node)
  }

  #update(
    key: AnyKey,
    { modify, consistency, replyTo }: ReplicatorCommand & { readonly type: 'Update' },
  ): void {
    const reply = (result: WriteResult): void => tell(replyTo, updateReply(key, result))
    try {
      this.#replicator.local.update(key, modify, consistency, reply)
    } catch (cause) {
      reply({ type: 'Threw', cause })
    }
  }

  #get(key: AnyKey, { consistency, replyTo }: ReplicatorCommand & { readonly type: 'Get' }): void {
    const reply = (result: ReadResult): void =>
      tell(replyTo, getReply(key, result, this.#replicator))
    try {
      this.#replicator.local.read(key, consistency, reply)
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
      this.#replicator.local.delete(key, consistency, reply)
    } catch (error) {
      tell(replyTo, deleteFailure(key, error))
    }
  }

  #subscribe(key: Key<Crdt, unknown>, subscriber: ActorRef<never>): void {
    const hear = (heard: Heard): void => tell(subscriber, subscribeReply(key, heard))
    try {
      this.subscribers.add(subscriber, `key ${key.name}`, () =>
        this.#replicator.local.hear(key, hear),
      )
    } catch (error) {
      // There is no reply for it; the text names the key, its type, and the type that was asked for.
      const fields = { subscriber: subscriber.path, reason: reasonOf(error) }
      this.#context.log.warn(fields, 'subscription refused')
    }
  }

  #subscribePrefix(prefix: string, subscriber: ActorRef<never>): void {
    const hear = (heard: Heard): void => tell(subscriber, subscribeReply(keyHeardOf(heard), heard))
    this.subscribers.add(subscriber, `prefix ${prefix}`, () =>
      this.#replicator.local.hearPrefix(prefix, hear),
    )
  }
}

type Reply = UpdateReply<Crdt, unknown> | GetReply<Crdt, unknown> | DeleteReply<Crdt, unknown>

function tell(to: ActorRef<never>, reply: Reply | SubscribeReply<Crdt, unknown>): void {
  ;(to as ActorRef<unknown>).tell(reply)
}

/** Messages that wait until durable keys are loaded. */
const WAITING_MAX = 100_000
const INCOMPLETE_WARN_MS = 10_000
const PROBE_TICK_MS = 1_000
/** Between two steps, long enough for what was sent before the first to have arrived. */
const HOUSEKEEPING_MS = 10_000
const SWEEP_MIN_MS = 1_000
const SWEEP_MAX_MS = 600_000
