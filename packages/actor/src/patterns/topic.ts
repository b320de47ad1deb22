import type { ActorContext } from '../actor-context.ts'
import type { ActorRef } from '../actor-ref.ts'
import type { Behavior } from '../behavior.ts'
import { Behaviors } from '../behaviors.ts'
import { Receptionist } from '../receptionist.ts'
import { type Listing, ServiceKey } from '../receptionist/messages.ts'
import { internal, isSharded } from '../refs/internal-ref.ts'
import { predecessorsOf } from '../refs/succession.ts'
import { PublicationFilter } from './publication-filter.ts'

/** What a topic understands. */
export type TopicCommand<M> =
  /** Sends `message` to every subscriber of the topic, at most once each. */
  | { readonly type: 'Publish'; readonly message: M }
  /** From now on `subscriber` gets what is published; nothing of before. Doing it again changes nothing. Ends with the subscriber; for a sharded actor's ref, with this instance of the topic. */
  | { readonly type: 'Subscribe'; readonly subscriber: ActorRef<M> }
  /** Afterwards `subscriber` gets nothing of this topic any more. */
  | { readonly type: 'Unsubscribe'; readonly subscriber: ActorRef<M> }
  /** For tests and operators: who would hear of a message now. */
  | { readonly type: 'GetTopicStats'; readonly replyTo: ActorRef<TopicStats> }

/** The reply to GetTopicStats. */
export interface TopicStats {
  readonly type: 'TopicStats'
  /** Subscribers at this instance. */
  readonly localSubscribers: number
  /** Instances of the topic that have subscribers, as far as this one knows; itself included once that is known to all. */
  readonly topicInstances: number
}

/**
 * Publish and subscribe, by name. All topic actors of one name are instances of one topic: what one
 * of them is told to publish reaches the subscribers of all. Start one per name on each node.
 */
export const Topic: {
  /**
   * The actor of a topic. `name`: not empty (INVALID_NAME); all instances must carry the same type of messages.
   *
   * Best effort: nothing is kept for those who subscribe later, an instance that has just got its
   * first subscriber may not be known to the others yet, and what nobody hears is only counted
   * (`system.deadLetters.suppressed`, NoSubscribers). Messages published before the first listing of
   * instances wait, 10,000 of them (further ones: dead letter, StashFull).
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

/** From another instance to us: for our subscribers only. An instance of an earlier release sends no `origin`. */
type MessagePublished<M> = {
  readonly type: 'MessagePublished'
  readonly message: M
  readonly origin?: Origin<M>
}

/** The instance that has published a message, the restarts of its actor until then, and the message's number. */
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
 * One actor of a topic. It is registered with the receptionist only while it has subscribers, so that
 * nothing is sent to nodes where nobody listens. Its own subscribers it serves itself, at once,
 * whether or not the receptionist has heard of it.
 */
class TopicInstance<M> {
  readonly #context: ActorContext<InstanceCommand<M>>
  readonly #key: ServiceKey<MessagePublished<M>>
  readonly #receptionist: Receptionist
  readonly #listings: ActorRef<Listing<MessagePublished<M>>>
  /** By identity. */
  readonly #subscribers = new Map<unknown, ActorRef<M>>()
  /** The subscribers that are sharded actors, by path. */
  readonly #sharded = new Map<string, ActorRef<M>>()
  readonly #filter = new PublicationFilter()
  readonly #restarts: number
  #published = 0
  /** All known instances with subscribers. */
  #instances: readonly ActorRef<MessagePublished<M>>[] = []
  #others: readonly ActorRef<MessagePublished<M>>[] = []

  constructor(context: ActorContext<InstanceCommand<M>>, key: ServiceKey<MessagePublished<M>>) {
    this.#context = context
    this.#key = key
    topicSubscribers.set(context.self, () => this.#count)
    this.#restarts = internal(context.self).restartCount ?? 0
    this.#receptionist = Receptionist.get(context.system)
    this.#listings = context.messageAdapter((listing) => ({
      type: 'InstancesChanged',
      instances: listing.serviceInstances,
    }))
  }

  start(): Behavior<InstanceCommand<M>> {
    this.#receptionist.subscribe(this.#key, this.#listings)
    const { self, system } = this.#context
    const stash = this.#context.stash(STASHED_MAX)
    const ready = this.#behavior((message) => this.#publish(message.message))
    return this.#behavior(
      (message) => {
        if (stash.isFull) system.deadLetters.drop(message.message, self, 'StashFull')
        else stash.stash(message)
      },
      () => stash.unstashAll(ready),
    )
  }

  /** `publish`: what to do with such a message; `listed`: what comes after a listing. */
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
              this.#tellOnce(message.subscribers, message.message, message.number)
            return Behaviors.same
          case 'Sweep':
            this.#filter.sweep()
            this.#sweepLater()
            return Behaviors.same
          case 'Subscribe':
            this.#subscribe(message.subscriber)
            return Behaviors.same
          case 'Unsubscribe':
            this.#unsubscribeEverywhere(message)
            return Behaviors.same
          case 'InstancesChanged':
            this.#instances = message.instances
            this.#others = message.instances.filter((each) => !each.equals(this.#context.self))
            return listed()
          case 'GetTopicStats':
            message.replyTo.tell({
              type: 'TopicStats',
              localSubscribers: this.#count,
              topicInstances: this.#instances.length,
            })
            return Behaviors.same
          default:
            return message satisfies never
        }
      },
      (signal) => {
        if (signal.type === 'PreRestart') this.#forgetAll()
        if (signal.type !== 'Terminated') return Behaviors.unhandled
        this.#forget(signal.ref)
        return Behaviors.same
      },
    )
  }

  get #count(): number {
    return this.#subscribers.size + this.#sharded.size
  }

  #publish(message: M): void {
    const origin: Origin<M> = [this.#context.self, this.#restarts, ++this.#published]
    const published: MessagePublished<M> = { type: 'MessagePublished', message, origin }
    if (this.#count > 0 || this.#others.length === 0) this.#deliver(published)
    for (const other of this.#others) other.tell(published)
  }

  #deliver({ message, origin }: MessagePublished<M>): void {
    const { self, system } = this.#context
    // Who publishes does not know whether anybody listens, and need not.
    if (this.#count === 0) system.deadLetters.suppress(message, self, 'NoSubscribers')
    for (const subscriber of this.#subscribers.values()) subscriber.tell(message)
    if (this.#sharded.size === 0) return
    const sharded = [...this.#sharded.values()]
    if (origin === undefined) return sharded.forEach((subscriber) => subscriber.tell(message))
    const [publisher, restarts, number] = origin
    if (publisher.equals(self)) return this.#tellOnce(sharded, message, number)
    for (let i = 0; i < sharded.length; i += REPLY_SUBSCRIBERS_MAX) {
      const subscribers = sharded.slice(i, i + REPLY_SUBSCRIBERS_MAX)
      publisher.tell({ type: 'ShardedSubscribers', message, restarts, number, subscribers })
    }
  }

  #tellOnce(subscribers: readonly ActorRef<M>[], message: M, number: number): void {
    for (const each of subscribers) if (this.#filter.passes(each.path, number)) each.tell(message)
    this.#sweepLater()
  }

  #sweepLater(): void {
    const { timers } = this.#context
    if (this.#filter.size > 0 && !timers.isTimerActive('sweep'))
      timers.startSingleTimer('sweep', { type: 'Sweep' }, SWEEP_MS)
  }

  #subscribe(subscriber: ActorRef<M>): void {
    if (isSharded(subscriber)) this.#sharded.set(subscriber.path, subscriber)
    else {
      this.#context.watch(subscriber)
      this.#subscribers.set(internal(subscriber).identity, subscriber)
    }
    if (this.#count === 1) this.#receptionist.register(this.#key, this.#context.self)
    for (const old of predecessorsOf(subscriber, this.#subscribers.values())) this.#unsubscribe(old)
  }

  /** A sharded actor may have subscribed on other nodes before it moved. */
  #unsubscribeEverywhere(message: { subscriber: ActorRef<M>; isForwarded?: true }): void {
    const { subscriber, isForwarded } = message
    this.#unsubscribe(subscriber)
    if (isForwarded || !isSharded(subscriber)) return
    for (const other of this.#others as readonly ActorRef<unknown>[])
      other.tell({ type: 'Unsubscribe', subscriber, isForwarded: true })
  }

  #unsubscribe(subscriber: ActorRef<never>): void {
    this.#context.unwatch(subscriber)
    this.#forget(subscriber)
  }

  #forget(subscriber: ActorRef<never>): void {
    const wasThere =
      this.#subscribers.delete(internal(subscriber).identity) ||
      this.#sharded.delete(subscriber.path)
    if (wasThere && this.#count === 0) this.#receptionist.deregister(this.#key, this.#context.self)
  }

  /** The fresh behavior begins without subscribers, and with an adapter of its own. */
  #forgetAll(): void {
    for (const each of [...this.#subscribers.values(), ...this.#sharded.values()])
      this.#unsubscribe(each)
    this.#receptionist.unsubscribe(this.#key, this.#listings)
  }
}

const STASHED_MAX = 10_000
/** Keeps a reply far below the largest message, also with the longest ids. */
const REPLY_SUBSCRIBERS_MAX = 100
const SWEEP_MS = 60_000

/** By the actor of a topic instance: the number of its subscribers. */
export const topicSubscribers: WeakMap<object, () => number> = new WeakMap()
