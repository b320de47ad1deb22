import type { ActorContext } from '../actor-context.ts'
import type { ActorRef } from '../actor-ref.ts'
import type { Behavior } from '../behavior.ts'
import { Behaviors } from '../behaviors.ts'
import { Receptionist } from '../receptionist.ts'
import { type Listing, ServiceKey } from '../receptionist/messages.ts'
import { internal } from '../refs/internal-ref.ts'
import { predecessorsOf } from '../refs/succession.ts'

/** What a topic understands. */
export type TopicCommand<M> =
  /** Sends `message` to every subscriber of the topic, at most once each. */
  | { readonly type: 'Publish'; readonly message: M }
  /** From now on `subscriber` gets what is published; nothing of before. Doing it again changes nothing. Ends with the subscriber. */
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

type InstanceCommand<M> = TopicCommand<M> | MessagePublished<M> | InstancesChanged<M>

/** From another instance to us: for our subscribers only. */
type MessagePublished<M> = { readonly type: 'MessagePublished'; readonly message: M }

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
  /** All known instances with subscribers. */
  #instances: readonly ActorRef<MessagePublished<M>>[] = []
  #others: readonly ActorRef<MessagePublished<M>>[] = []

  constructor(context: ActorContext<InstanceCommand<M>>, key: ServiceKey<MessagePublished<M>>) {
    this.#context = context
    this.#key = key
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
            this.#deliver(message.message)
            return Behaviors.same
          case 'Subscribe':
            this.#subscribe(message.subscriber)
            return Behaviors.same
          case 'Unsubscribe':
            this.#unsubscribe(message.subscriber)
            return Behaviors.same
          case 'InstancesChanged':
            this.#instances = message.instances
            this.#others = message.instances.filter((each) => !each.equals(this.#context.self))
            return listed()
          case 'GetTopicStats':
            message.replyTo.tell({
              type: 'TopicStats',
              localSubscribers: this.#subscribers.size,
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

  #publish(message: M): void {
    if (this.#subscribers.size > 0 || this.#others.length === 0) this.#deliver(message)
    if (this.#others.length === 0) return
    const published: MessagePublished<M> = { type: 'MessagePublished', message }
    for (const other of this.#others) other.tell(published)
  }

  #deliver(message: M): void {
    if (this.#subscribers.size === 0) {
      // Who publishes does not know whether anybody listens, and need not.
      const { deadLetters } = this.#context.system
      deadLetters.suppress(message, this.#context.self, 'NoSubscribers')
    } else for (const subscriber of this.#subscribers.values()) subscriber.tell(message)
  }

  #subscribe(subscriber: ActorRef<M>): void {
    this.#context.watch(subscriber)
    this.#subscribers.set(internal(subscriber).identity, subscriber)
    if (this.#subscribers.size === 1) this.#receptionist.register(this.#key, this.#context.self)
    for (const old of predecessorsOf(subscriber, this.#subscribers.values())) this.#unsubscribe(old)
  }

  #unsubscribe(subscriber: ActorRef<never>): void {
    this.#context.unwatch(subscriber)
    this.#forget(subscriber)
  }

  #forget(subscriber: ActorRef<never>): void {
    const wasThere = this.#subscribers.delete(internal(subscriber).identity)
    if (wasThere && this.#subscribers.size === 0)
      this.#receptionist.deregister(this.#key, this.#context.self)
  }

  /** The fresh behavior begins without subscribers, and with an adapter of its own. */
  #forgetAll(): void {
    for (const subscriber of this.#subscribers.values()) this.#unsubscribe(subscriber)
    this.#receptionist.unsubscribe(this.#key, this.#listings)
  }
}

const STASHED_MAX = 10_000
