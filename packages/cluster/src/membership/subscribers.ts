import type { ActorContext, ActorRef } from '@troupe/actor'
import { internal, isSharded, predecessorsOf, ReceptionistCore } from '@troupe/actor/spi'
import { type ClusterEvent, type ClusterState, initialEvents, stateOf } from '../cluster-events.ts'
import type { UniqueAddress } from '../node-address.ts'
import type { Gossip } from './gossip.ts'

/** How a new subscriber receives the current state. */
export type InitialState =
  /** One `CurrentClusterState` event. */
  | 'snapshot'
  /** The events that would lead to the current state. */
  | 'events'

/** The subscribers to cluster events. A subscriber is removed when it stops. */
export class Subscribers {
  readonly #context: ActorContext<never>
  readonly #self: UniqueAddress
  readonly #refs = new Map<unknown, ActorRef<ClusterEvent>>()

  constructor(context: ActorContext<never>, self: UniqueAddress) {
    this.#context = context
    this.#self = self
  }

  add(subscriber: ActorRef<ClusterEvent>, initial: InitialState, gossip: Gossip): void {
    for (const old of predecessorsOf(subscriber, this.#refs.values())) this.remove(old)
    if (isSharded(subscriber)) {
      this.#claimSubscription(subscriber, () => this.onSubscriberStopped(subscriber))
      if (this.#refs.has(keyOf(subscriber))) return
    } else this.#context.watch(subscriber)
    this.#refs.set(keyOf(subscriber), subscriber)
    if (initial === 'events') {
      for (const event of initialEvents(gossip, this.#self)) subscriber.tell(event)
      return
    }
    const state: ClusterState = stateOf(gossip, this.#self)
    subscriber.tell({ type: 'CurrentClusterState', ...state })
  }

  remove(subscriber: ActorRef<ClusterEvent>): void {
    if (isSharded(subscriber)) this.#claimSubscription(subscriber)
    else this.#context.unwatch(subscriber)
    this.onSubscriberStopped(subscriber)
  }

  #claimSubscription(subscriber: ActorRef<never>, end?: () => void): void {
    ReceptionistCore.of(this.#context.system).claim('cluster events', subscriber, end)
  }

  onSubscriberStopped(subscriber: ActorRef<never>): void {
    this.#refs.delete(keyOf(subscriber))
  }

  publish(event: ClusterEvent): void {
    for (const subscriber of this.#refs.values()) subscriber.tell(event)
  }
}

/** Returns a key that is equal for all refs to one actor. */
function keyOf(ref: ActorRef<never>): unknown {
  return internal(ref).identity
}
