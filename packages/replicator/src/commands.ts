import type { ActorRef } from '@troupe/actor'
import type { Crdt } from '@troupe/crdt'
import type { ReadConsistency, WriteConsistency } from './consistency.ts'
import type { AnyKey, Key, ReadonlyKey } from './key.ts'
import type {
  DeleteReply,
  GetReply,
  KeyIds,
  ReplicaCount,
  SubscribeReply,
  UpdateReply,
} from './replies.ts'

/** A message for the replicator actor. Use {@link Replicate} to create type-checked commands for a key. */
export type ReplicatorCommand =
  | {
      readonly type: 'Update'
      readonly key: AnyKey
      readonly modify: (value: never) => unknown
      readonly consistency: WriteConsistency
      readonly replyTo: ActorRef<never>
    }
  | {
      readonly type: 'Get'
      readonly key: AnyKey
      readonly consistency: ReadConsistency
      readonly replyTo: ActorRef<never>
    }
  | {
      readonly type: 'Delete'
      readonly key: AnyKey
      readonly consistency: WriteConsistency
      readonly replyTo: ActorRef<never>
    }
  | {
      readonly type: 'Subscribe'
      readonly key: AnyKey
      readonly subscriber: ActorRef<never>
    }
  | {
      readonly type: 'SubscribePrefix'
      readonly prefix: string
      readonly subscriber: ActorRef<never>
    }
  | {
      readonly type: 'Unsubscribe'
      readonly key: AnyKey
      readonly subscriber: ActorRef<never>
    }
  | {
      readonly type: 'UnsubscribePrefix'
      readonly prefix: string
      readonly subscriber: ActorRef<never>
    }
  /** Notifies subscribers of pending changes now, instead of at the end of the turn. */
  | { readonly type: 'FlushChanges' }
  | { readonly type: 'GetKeyIds'; readonly replyTo: ActorRef<KeyIds> }
  | { readonly type: 'GetReplicaCount'; readonly replyTo: ActorRef<ReplicaCount> }

/**
 * Creates the commands that actors send to {@link DistributedData.replicator}. Subscribers receive
 * {@link SubscribeReplyOf} messages.
 *
 * @example
 * ```ts
 * data.replicator.tell(Replicate.subscribe(Prices, context.self))
 * ```
 */
export const Replicate: {
  /** Changes the value with `modify`, in the replicator's turn. */
  update<T extends Crdt, View>(
    key: Key<T, View>,
    modify: (value: T) => unknown,
    consistency: WriteConsistency,
    replyTo: ActorRef<UpdateReply<T, View>>,
  ): ReplicatorCommand
  /** Reads the value from as many replicas as `consistency` requires. */
  get<T extends Crdt, View>(
    key: Key<T, View>,
    consistency: ReadConsistency,
    replyTo: ActorRef<GetReply<T, View>>,
  ): ReplicatorCommand
  /** Deletes the key. See {@link DistributedData.delete} for when its name is reusable. */
  delete<T extends Crdt, View>(
    key: Key<T, View>,
    consistency: WriteConsistency,
    replyTo: ActorRef<DeleteReply<T, View>>,
  ): ReplicatorCommand
  /**
   * Creates a command that subscribes an actor to a key. The actor gets `Changed` with the current value, if there is
   * one, and after changes. The subscription ends when the actor stops, unless `subscriber` is an entity ref.
   *
   * @example
   * ```ts
   * data.replicator.tell(Replicate.subscribe(Prices, subscriber))
   * ```
   */
  subscribe<T extends Crdt, View>(
    key: Key<T, View> | ReadonlyKey<View>,
    subscriber: ActorRef<SubscribeReply<T, View>>,
  ): ReplicatorCommand
  /**
   * Subscribes an actor to all keys starting with `prefix`, with one message per changed key. `View` is unchecked, so
   * these keys should share one type.
   */
  subscribePrefix<View = unknown>(
    prefix: string,
    subscriber: ActorRef<SubscribeReply<Crdt, View>>,
  ): ReplicatorCommand
  /** Ends a subscription; replies sent before may still arrive. */
  unsubscribe<T extends Crdt, View>(
    key: Key<T, View> | ReadonlyKey<View>,
    subscriber: ActorRef<SubscribeReply<T, View>>,
  ): ReplicatorCommand
  /** Ends a subscription to a prefix; replies sent before may still arrive. */
  unsubscribePrefix(prefix: string, subscriber: ActorRef<never>): ReplicatorCommand
} = {
  update: (key, modify, consistency, replyTo) => ({
    type: 'Update',
    key,
    modify,
    consistency,
    replyTo,
  }),
  get: (key, consistency, replyTo) => ({ type: 'Get', key, consistency, replyTo }),
  delete: (key, consistency, replyTo) => ({ type: 'Delete', key, consistency, replyTo }),
  subscribe: (key, subscriber) => ({ type: 'Subscribe', key: key as AnyKey, subscriber }),
  subscribePrefix: (prefix, subscriber) => ({ type: 'SubscribePrefix', prefix, subscriber }),
  unsubscribePrefix: (prefix, subscriber) => ({ type: 'UnsubscribePrefix', prefix, subscriber }),
  unsubscribe: (key, subscriber) => ({ type: 'Unsubscribe', key: key as AnyKey, subscriber }),
}
