import type { ActorRef } from '@troupe/actor'
import type { Crdt } from '@troupe/crdt'
import type { ReadConsistency, WriteConsistency } from './quorum/consistency.ts'
import type { AnyKey, Key } from './key.ts'
import type {
  DeleteReply,
  GetReply,
  KeyIds,
  ReplicaCount,
  SubscribeReply,
  UpdateReply,
} from './replies.ts'

/**
 * What the replicator's actor understands. Make those that name a key with `Replicate`, which ties the
 * types of key, function and reply address together.
 */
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
  /** Tells subscribers now what has changed, instead of at the end of the turn. */
  | { readonly type: 'FlushChanges' }
  | { readonly type: 'GetKeyIds'; readonly replyTo: ActorRef<KeyIds> }
  | { readonly type: 'GetReplicaCount'; readonly replyTo: ActorRef<ReplicaCount> }

/** The commands of `DistributedData.replicator`, for actors. */
export const Replicate: {
  /** Changes the value with `modify`, in the replicator's turn. */
  update<T extends Crdt, View>(
    key: Key<T, View>,
    modify: (value: T) => unknown,
    consistency: WriteConsistency,
    replyTo: ActorRef<UpdateReply<T, View>>,
  ): ReplicatorCommand
  /** Reads the value; with `readLocal` what this node has, else after asking others. */
  get<T extends Crdt, View>(
    key: Key<T, View>,
    consistency: ReadConsistency,
    replyTo: ActorRef<GetReply<T, View>>,
  ): ReplicatorCommand
  /** Deletes the value; its name can be used again once all members know. */
  delete<T extends Crdt, View>(
    key: Key<T, View>,
    consistency: WriteConsistency,
    replyTo: ActorRef<DeleteReply<T, View>>,
  ): ReplicatorCommand
  /**
   * Creates a command that subscribes an actor to a key. The actor gets `Changed` with the current value, if there
   * is one, and after changes. The subscription ends when the actor stops.
   *
   * @example
   * ```ts
   * data.replicator.tell(Replicate.subscribe(Prices, subscriber))
   * ```
   */
  subscribe<T extends Crdt, View>(
    key: Key<T, View>,
    subscriber: ActorRef<SubscribeReply<T, View>>,
  ): ReplicatorCommand
  /**
   * The same for all keys whose names begin with `prefix`, one message for each that changed. The keys
   * under one prefix should have one type: `View` is taken on trust.
   */
  subscribePrefix<View = unknown>(
    prefix: string,
    subscriber: ActorRef<SubscribeReply<Crdt, View>>,
  ): ReplicatorCommand
  /** Ends a subscription; replies sent before may still arrive. */
  unsubscribe<T extends Crdt, View>(
    key: Key<T, View>,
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
  subscribe: (key, subscriber) => ({ type: 'Subscribe', key, subscriber }),
  subscribePrefix: (prefix, subscriber) => ({ type: 'SubscribePrefix', prefix, subscriber }),
  unsubscribePrefix: (prefix, subscriber) => ({ type: 'UnsubscribePrefix', prefix, subscriber }),
  unsubscribe: (key, subscriber) => ({ type: 'Unsubscribe', key, subscriber }),
}
