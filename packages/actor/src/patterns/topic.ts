import type { ActorContext } from '../api/actor-context.ts'
import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior } from '../api/behavior.ts'
import { Behaviors } from '../api/behaviors.ts'
import { BEFORE_LISTING_MAX, Receptionist } from '../receptionist/receptionist.ts'
import { type Listing, ServiceKey } from '../receptionist/messages.ts'
import { internal, isSharded } from '../refs/internal-ref.ts'
import { predecessorsOf } from '../refs/succession.ts'
import type { ActorCell } from '../runtime/cell/actor-cell.ts'
import { PublicationFilter } from './publication-filter.ts'

/** The messages of a topic actor. */
export type TopicCommand<M> =
  /** Sends `message` to every subscriber of the topic, at most once each. */
  | { readonly type: 'Publish'; readonly message: M }
  /**
   * Subscribes to future messages. Idempotent. The subscription ends when the subscriber stops or, for a sharded
   * actor's ref, when this topic instance stops.
   */
  | { readonly type: 'Subscribe'; readonly subscriber: ActorRef<M> }
  /** Ends the subscription of `subscriber`. */
  | { readonly type: 'Unsubscribe'; readonly subscriber: ActorRef<M> }
  /** Requests the current subscriber and instance counts, for tests and operators. */
  | { readonly type: 'GetTopicStats'; readonly replyTo: ActorRef<TopicStats> }

/** The reply to GetTopicStats. */
export interface TopicStats {
  readonly type: 'TopicStats'
  /** Subscribers at this instance. */
  readonly localSubscribers: number
  /** The number of known topic instances with subscribers. It includes this one once the receptionist lists it. */
  readonly topicInstances: number
}

/**
 * Publish and subscribe by name. Topic actors with the same name form one topic: a message published at any instance
 * reaches the subscribers of all. Start one per name on each node.
 */
export const Topic: {
  /**
   * Creates a topic actor's behavior. `name` must not be empty (INVALID_NAME), and all its instances must use the same
   * message type.
   *
   * Delivery is best effort: nothing is kept for later subscribers, and an instance's first subscriber misses remote
   * messages until the other instances discover it. Messages without subscribers are only counted
   * (`system.deadLetters.suppressed`, NoSubscribers). Until the first listing of instances, up to 250,000 messages are
   * buffered, and further ones become dead letters (StashFull).
   */
  create<M>(name: string): Behavior<TopicCommand<M>>
} = {
  create: <M>(name: string) => {
    const key = ServiceKey.create<MessagePublished<M>>(`topic/${name}`)
    return Behaviors.setup<InstanceCommand<M>>((context) => new TopicInstance(context, key).start())
  },
}

type InstanceCommand<M> =
  | TopicCommand<M>
  | MessagePublished<M>
  | InstancesChanged<M>
  | ShardedSubscribers<M>
  | { readonly type: 'Sweep' }

/** A publication from another instance, for this instance's subscribers only. */
type MessagePublished<M> = {
  readonly type: 'MessagePublished'
  readonly message: M
  readonly origin: Origin<M>
}

/** The publishing instance, its restart count, and the message's sequence number. */
type Origin<M> = readonly [ActorRef<ShardedSubscribers<M>>, number, number]

/**
 * The reply to `MessagePublished` from an instance with sharded subscribers. A sharded actor that has moved can be
 * subscribed at several instances. So the publishing instance sends it the message, once.
 */
type ShardedSubscribers<M> = {
  readonly type: 'ShardedSubscribers'
  readonly message: M
  readonly restarts: number
  readonly number: number
  readonly subscribers: readonly ActorRef<M>[]
}

type InstancesChanged<M> = {
  readonly type: 'InstancesChanged'
  readonly instances: readonly ActorRef<MessagePublished<M>>[]
}

/**
 * One instance of a topic. It is registered with the receptionist only while it has subscribers, so that other nodes
 * send it nothing unnecessary. It delivers to its own subscribers directly, even before that registration completes.
 */
class TopicInstance<M> {
  readonly #context: ActorContext<InstanceCommand<M>>
  readonly #key: ServiceKey<MessagePublished<M>>
  readonly #receptionist: Receptionist
  readonly #listingAdapter: ActorRef<Listing<MessagePublished<M>>>
  /** The unsharded subscribers, by ref identity. */
  readonly #subscribers = new Map<unknown, ActorRef<M>>()
  /** The subscribers that are sharded actors, by path. */
  readonly #shardedSubscribers = new Map<string, ActorRef<M>>()
  readonly #duplicateFilter = new PublicationFilter()
  readonly #restarts: number
  #publishedCount = 0
  /** All known instances with subscribers. */
  #instances: readonly ActorRef<MessagePublished<M>>[] = []
  #otherInstances: readonly ActorRef<MessagePublished<M>>[] = []

  constructor(context: ActorContext<InstanceCommand<M>>, key: ServiceKey<MessagePublished<M>>) {
    this.#context = context
    this.#key = key
    const cell = context.self as ActorCell
    cell.ensureTraits().countSubscribers = () => this.#subscriberCount
    this.#restarts = internal(context.self).restartCount ?? 0
    this.#receptionist = Receptionist.get(context.system)
    this.#listingAdapter = context.messageAdapter((listing) => ({
      type: 'InstancesChanged',
      instances: listing.serviceInstances,
    }))
  }

  start(): Behavior<InstanceCommand<M>> {
    this.#receptionist.subscribe(this.#key, this.#listingAdapter)
    const { self, system } = this.#context
    const stash = this.#context.stash(BEFORE_LISTING_MAX)
    const ready = this.#behavior((message) => this.#publish(message.message))
    return this.#behavior(
      (message) => {
        if (stash.isFull) system.deadLetters.drop(message.message, self, 'StashFull')
        else stash.stash(message)
      },
      () => stash.unstashAll(ready),
    )
  }

  /** Builds the behavior. `publish` handles `Publish`, and `listed` returns the next behavior after a listing. */
  #behavior(
    publish: (message: Extract<TopicCommand<M>, { readonly type: 'Publish' }>) => void,
    listed: () => Behavior<InstanceCommand<M>> = () => Behaviors.same,
  ): Behavior<InstanceCommand<M>> {
    return Behaviors.receive<InstanceCommand<M>>(
      (message) => {
        switch (message.type) {
          case 'Publish':
            publish(message)
            return Behaviors.same
          case 'MessagePublished':
            this.#deliver(message)
            return Behaviors.same
          case 'ShardedSubscribers':
            if (message.restarts === this.#restarts)
              this.#tellDeduplicated(message.subscribers, message.message, message.number)
            return Behaviors.same
          case 'Sweep':
            this.#duplicateFilter.forgetIdleSubscribers()
            this.#scheduleSweep()
            return Behaviors.same
          case 'Subscribe':
            this.#subscribe(message.subscriber)
            return Behaviors.same
          case 'Unsubscribe':
            this.#unsubscribeEverywhere(message)
            return Behaviors.same
          case 'InstancesChanged':
            this.#instances = message.instances
            this.#otherInstances = message.instances.filter(
              (each) => !each.equals(this.#context.self),
            )
            return listed()
          case 'GetTopicStats':
            message.replyTo.tell({
              type: 'TopicStats',
              localSubscribers: this.#subscriberCount,
              topicInstances: this.#instances.length,
            })
            return Behaviors.same
          default:
            return message satisfies never
        }
      },
      (signal) => {
        if (signal.type === 'PreRestart') this.#unsubscribeAll()
        if (signal.type !== 'Terminated') return Behaviors.unhandled
        this.#removeSubscriber(signal.ref)
        return Behaviors.same
      },
    )
  }

  get #subscriberCount(): number {
    return this.#subscribers.size + this.#shardedSubscribers.size
  }

  #publish(message: M): void {
    const origin: Origin<M> = [this.#context.self, this.#restarts, ++this.#publishedCount]
    const published: MessagePublished<M> = { type: 'MessagePublished', message, origin }
    if (this.#subscriberCount > 0 || this.#otherInstances.length === 0) this.#deliver(published)
    for (const other of this.#otherInstances) other.tell(published)
  }

  #deliver({ message, origin }: MessagePublished<M>): void {
    const { self, system } = this.#context
    // Publishing without subscribers is normal, so it is not logged.
    if (this.#subscriberCount === 0) system.deadLetters.suppress(message, self, 'NoSubscribers')
    for (const subscriber of this.#subscribers.values()) subscriber.tell(message)
    if (this.#shardedSubscribers.size === 0) return
    const sharded = [...this.#shardedSubscribers.values()]
    const [publisher, restarts, number] = origin
    if (publisher.equals(self)) return this.#tellDeduplicated(sharded, message, number)
    for (let i = 0; i < sharded.length; i += REPLY_SUBSCRIBERS_MAX) {
      const subscribers = sharded.slice(i, i + REPLY_SUBSCRIBERS_MAX)
      publisher.tell({ type: 'ShardedSubscribers', message, restarts, number, subscribers })
    }
  }

  #tellDeduplicated(subscribers: readonly ActorRef<M>[], message: M, number: number): void {
    for (const each of subscribers)
      if (this.#duplicateFilter.acceptIfNew(each.path, number)) each.tell(message)
    this.#scheduleSweep()
  }

  #scheduleSweep(): void {
    const { timers } = this.#context
    if (this.#duplicateFilter.size > 0 && !timers.isTimerActive('sweep'))
      timers.startSingleTimer('sweep', { type: 'Sweep' }, SWEEP_MS)
  }

  #subscribe(subscriber: ActorRef<M>): void {
    if (isSharded(subscriber)) this.#shardedSubscribers.set(subscriber.path, subscriber)
    else {
      this.#context.watch(subscriber)
      this.#subscribers.set(internal(subscriber).identity, subscriber)
    }
    if (this.#subscriberCount === 1) this.#receptionist.register(this.#key, this.#context.self)
    for (const old of predecessorsOf(subscriber, this.#subscribers.values())) this.#unsubscribe(old)
  }

  /**
   * Unsubscribes locally and, for a sharded actor, at all instances, because it may have subscribed elsewhere before
   * moving.
   */
  #unsubscribeEverywhere(message: { subscriber: ActorRef<M>; isForwarded?: true }): void {
    const { subscriber, isForwarded } = message
    this.#unsubscribe(subscriber)
    if (isForwarded || !isSharded(subscriber)) return
    for (const other of this.#otherInstances as readonly ActorRef<unknown>[])
      other.tell({ type: 'Unsubscribe', subscriber, isForwarded: true })
  }

  #unsubscribe(subscriber: ActorRef<never>): void {
    this.#context.unwatch(subscriber)
    this.#removeSubscriber(subscriber)
  }

  #removeSubscriber(subscriber: ActorRef<never>): void {
    const wasThere =
      this.#subscribers.delete(internal(subscriber).identity) ||
      this.#shardedSubscribers.delete(subscriber.path)
    if (wasThere && this.#subscriberCount === 0)
      this.#receptionist.deregister(this.#key, this.#context.self)
  }

  /** Ends all subscriptions before a restart, which begins without subscribers and with a new listing adapter. */
  #unsubscribeAll(): void {
    for (const each of [...this.#subscribers.values(), ...this.#shardedSubscribers.values()])
      this.#unsubscribe(each)
    this.#receptionist.unsubscribe(this.#key, this.#listingAdapter)
  }
}

/** Keeps a `ShardedSubscribers` reply far below the message size limit, even with the longest ids. */
const REPLY_SUBSCRIBERS_MAX = 100
const SWEEP_MS = 60_000
