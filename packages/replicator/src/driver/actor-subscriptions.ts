import type { ActorContext, ActorRef } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { internal, isSharded, predecessorsOf, ReceptionistCore } from '@troupe/actor/spi'
import type { Crdt } from '@troupe/crdt'
import type { Key } from '../key.ts'
import type { Replicator } from '../replicator.ts'
import { keyOfNotification, type SubscribeReply, subscribeReply } from '../replies.ts'
import { RedeliveryBackoff } from '../subscriptions/redelivery-backoff.ts'
import type { Notification } from '../subscriptions/subscriptions.ts'
import { toSerializableReply } from './serializable-reply.ts'

/** The replicator actor's timer message, which resends a value to a subscriber after a backoff. */
export type Redelivery = { readonly type: 'Repeat'; readonly subscribe: () => void }

/** Keeps the actors' subscriptions across their restarts. A `topic` is `key NAME` or `prefix PREFIX`. */
export class ActorSubscriptions {
  readonly #context: ActorContext<Redelivery>
  readonly #replicator: Replicator
  /** By subscriber, and then by topic. */
  readonly #subscriptions = new Map<unknown, Map<string, Subscription>>()

  constructor(context: ActorContext<Redelivery>, replicator: Replicator) {
    this.#context = context
    this.#replicator = replicator
  }

  subscribe(key: Key<Crdt, unknown>, subscriber: ActorRef<never>): void {
    const listener = (notification: Notification): void =>
      notify(subscriber, subscribeReply(key, notification))
    try {
      this.#add(subscriber, `key ${key.name}`, () => this.#replicator.subscribe(key, listener))
    } catch (error) {
      // `Subscribe` has no failure reply, so log the error, which names the key and both types.
      const fields = { subscriber: subscriber.path, reason: reasonOf(error) }
      this.#context.log.warn(fields, 'subscription refused')
    }
  }

  subscribePrefix(prefix: string, subscriber: ActorRef<never>): void {
    const listener = (notification: Notification): void =>
      notify(subscriber, subscribeReply(keyOfNotification(notification), notification))
    this.#add(subscriber, `prefix ${prefix}`, () =>
      this.#replicator.subscribePrefix(prefix, listener),
    )
  }

  unsubscribe(subscriber: ActorRef<never>, topic: string): void {
    if (isSharded(subscriber)) this.#claimTopicForEntity(topic, subscriber)
    this.#remove(subscriber, topic)
  }

  subscriberStopped(subscriber: ActorRef<never>): void {
    const { identity } = internal(subscriber)
    for (const each of this.#subscriptions.get(identity)?.values() ?? []) each.end()
    this.#subscriptions.delete(identity)
  }

  /**
   * Subscribes with `begin`, which returns the unsubscribe function, unless `subscriber` has subscribed to `topic` since
   * its last restart.
   */
  #add(subscriber: ActorRef<never>, topic: string, begin: () => () => void): void {
    const { identity } = internal(subscriber)
    const ofSubscriber = this.#subscriptions.get(identity)
    const restarts = internal(subscriber).restartCount ?? 0
    if (isSharded(subscriber))
      this.#claimTopicForEntity(topic, subscriber, () => this.#remove(subscriber, topic))
    const known = ofSubscriber?.get(topic)
    if (known?.restarts === restarts) return
    if (known !== undefined && this.#delayRedelivery(subscriber, topic, known, begin)) {
      known.restarts = restarts
      return
    }
    const subscription = { end: begin(), restarts, pause: known?.pause }
    for (const old of predecessorsOf(subscriber)) this.unsubscribe(old, topic)
    if (ofSubscriber !== undefined) {
      ofSubscriber.get(topic)?.end()
      ofSubscriber.set(topic, subscription)
      return
    }
    this.#subscriptions.set(identity, new Map([[topic, subscription]]))
    if (!isSharded(subscriber)) this.#context.watch(subscriber)
  }

  #remove(subscriber: ActorRef<never>, topic: string): void {
    const { identity } = internal(subscriber)
    const ofSubscriber = this.#subscriptions.get(identity)
    ofSubscriber?.get(topic)?.end()
    ofSubscriber?.delete(topic)
    if (ofSubscriber?.size !== 0) return
    this.#subscriptions.delete(identity)
    if (!isSharded(subscriber)) this.#context.unwatch(subscriber)
  }

  #claimTopicForEntity(topic: string, subscriber: ActorRef<never>, end?: () => void): void {
    ReceptionistCore.of(this.#context.system).claim(topic, subscriber, end)
  }

  /**
   * Delays resending the current value to a subscriber that keeps failing on it, and returns whether it did. Changes
   * are still delivered.
   */
  #delayRedelivery(
    subscriber: ActorRef<never>,
    topic: string,
    known: Subscription,
    begin: () => () => void,
  ): boolean {
    const { identity, failedOn } = internal(subscriber)
    known.pause ??= new RedeliveryBackoff()
    const pauseMs = known.pause.nextDelayMs(
      failedOn === 'Changed',
      this.#context.system.platform.clock.monotonicMs(),
    )
    if (pauseMs === 0) return false
    const subscribe = (): void => {
      if (this.#subscriptions.get(identity)?.get(topic) !== known) return
      const end = begin()
      known.end()
      known.end = end
    }
    const { path } = subscriber
    this.#context.timers.startSingleTimer(
      `${path} ${topic}`,
      { type: 'Repeat', subscribe },
      pauseMs,
    )
    this.#replicator.limitedLog.warn(
      { subscriber: path, subscription: topic, pauseMs },
      KEEPS_FAILING,
    )
    return true
  }
}

interface Subscription {
  end(): void
  /** The subscriber's restart count when it last subscribed. */
  restarts: number
  pause?: RedeliveryBackoff | undefined
}

function notify(subscriber: ActorRef<never>, reply: SubscribeReply<Crdt, unknown>): void {
  const message = isSharded(subscriber) ? toSerializableReply(reply) : reply
  ;(subscriber as ActorRef<unknown>).tell(message)
}

const KEEPS_FAILING =
  'subscriber keeps failing on a replicated value; it gets that value again after a pause. Correct the value, or catch the error'
