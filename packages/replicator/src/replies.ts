import type { Crdt, CrdtType } from '@troupe/crdt'
import { ReplicatorError } from './errors.ts'
import type { AnyKey, Key, ReadonlyKey } from './key.ts'
import type { Outcome } from './quorum/quorum.ts'
import type { ChangedNames, NameIn } from './subscriptions/changed-names.ts'
import type { Notification } from './subscriptions/subscriptions.ts'
import type { Entry } from './table/replica-table.ts'

/** Why a write or read missed its consistency level. */
export type ShortfallReason =
  /** Too few replicas replied within `timeoutMs`. */
  | 'Timeout'
  /** There are too few members, or too many refused. */
  | 'NotEnoughReplicas'

/** Why this node rejected a call locally. */
export type RefusalOfCall =
  | 'KeyHasOtherType'
  /** This node cannot load its durable keys, and takes no part in replication until it can. */
  | 'StoreNotLoaded'
  /** Too many majority writes without a timeout are waiting. */
  | 'TooManyWaiting'

/** The write has reached its consistency level. */
export interface UpdateSuccess<T extends Crdt, View> {
  readonly type: 'UpdateSuccess'
  readonly key: Key<T, View>
}
/**
 * The write was not confirmed, but is not rolled back. It is applied locally, still spreads, and may already be on
 * enough nodes.
 */
export interface UpdateTimeout<T extends Crdt, View> {
  readonly type: 'UpdateTimeout'
  readonly key: Key<T, View>
  readonly reason: ShortfallReason
}
/**
 * The replicator actor's reply where {@link DistributedData.update} rejects with `cause`. If the callback threw, its
 * earlier changes stay.
 */
export interface ModifyFailure<T extends Crdt, View> {
  readonly type: 'ModifyFailure'
  readonly key: Key<T, View>
  readonly cause: unknown
}
/** The key was deleted. See {@link DistributedData.delete} for when its name is reusable. */
export interface DataDeleted<T extends Crdt, View> {
  readonly type: 'DataDeleted'
  readonly key: Key<T, View>
}
/**
 * This node, or too many others, failed to store a write to a durable key. The write is applied locally, still spreads,
 * and is stored once the store recovers.
 */
export interface StoreFailure<T extends Crdt, View> {
  readonly type: 'StoreFailure'
  readonly key: Key<T, View>
}
/** The replicator actor's reply to an update. */
export type UpdateReply<T extends Crdt, View> =
  | UpdateSuccess<T, View>
  | UpdateTimeout<T, View>
  | StoreFailure<T, View>
  | ModifyFailure<T, View>
  | DataDeleted<T, View>

/** The read succeeded. `value` is the live replica, not a copy. */
export interface GetSuccess<T extends Crdt, View> {
  readonly type: 'GetSuccess'
  readonly key: Key<T, View>
  readonly value: View
}
/** None of the replicas that were read has the key. */
export interface NotFound<T extends Crdt, View> {
  readonly type: 'NotFound'
  readonly key: Key<T, View>
}
/** The replicator actor's reply where too few members replied, or the read was refused. */
export interface GetFailure<T extends Crdt, View> {
  readonly type: 'GetFailure'
  readonly key: Key<T, View>
  readonly reason: ShortfallReason | RefusalOfCall
}
/** The replicator actor's reply to a read. */
export type GetReply<T extends Crdt, View> =
  | GetSuccess<T, View>
  | NotFound<T, View>
  | GetFailure<T, View>
  | DataDeleted<T, View>

/** The deletion has reached its consistency level. */
export interface DeleteSuccess<T extends Crdt, View> {
  readonly type: 'DeleteSuccess'
  readonly key: Key<T, View>
}
/**
 * The deletion was not confirmed, but is applied locally and still spreads. If `reason` is a `RefusalOfCall`, nothing
 * was deleted.
 */
export interface ReplicationDeleteFailure<T extends Crdt, View> {
  readonly type: 'ReplicationDeleteFailure'
  readonly key: Key<T, View>
  readonly reason: ShortfallReason | RefusalOfCall
}
/** How a deletion ended. */
export type DeleteReply<T extends Crdt, View> =
  | DeleteSuccess<T, View>
  | ReplicationDeleteFailure<T, View>
  | StoreFailure<T, View>
  | DataDeleted<T, View>

/** A notification to a subscriber. `value` is the live replica; `changed` names the changed entries. */
export type SubscribeReply<T extends Crdt, View> =
  | {
      readonly type: 'Changed'
      readonly key: Key<T, View>
      readonly value: View
      readonly changed: ChangedNames<NameIn<View>>
    }
  | { readonly type: 'Deleted'; readonly key: Key<T, View> }
  /** No node used the key for `expireAfterMs`. It can be created again. */
  | { readonly type: 'Expired'; readonly key: Key<T, View> }

/**
 * The messages that an actor receives after {@link Replicate.subscribe}: `Changed`, `Deleted` and `Expired`.
 *
 * @typeParam K - The type of the key, or a union of several.
 * @example
 * ```ts
 * const Prices = LWWMapKey.create<string, number>('prices')
 * type Message = Command | SubscribeReplyOf<typeof Prices>
 * ```
 */
export type SubscribeReplyOf<K extends AnyKey | ReadonlyKey<unknown>> =
  K extends Key<infer T, infer View>
    ? SubscribeReply<T, View>
    : K extends ReadonlyKey<infer View>
      ? SubscribeReply<Crdt, View>
      : never

/** The reply to `GetKeyIds`: the names of all undeleted keys. */
export interface KeyIds {
  readonly type: 'KeyIds'
  readonly keyIds: ReadonlySet<string>
}
/**
 * The reply to `GetReplicaCount`: how many replicas count for majorities, including this one; 0 until this node is a
 * member.
 */
export interface ReplicaCount {
  readonly type: 'ReplicaCount'
  readonly count: number
}

/** The internal outcome of a write that was applied on this node. */
export type WriteResult = ReadResult | { readonly type: 'StoreFailure' }
/** The internal outcome of a deletion. `Deleted` means that the key had been deleted before. */
export type DeleteResult = WriteResult | { readonly type: 'Deleted' }
/** Why an update was not applied, or only up to its callback's mistake. */
export type UpdateFailure =
  | { readonly type: 'Deleted' }
  | { readonly type: 'CallbackFailed'; readonly cause: unknown }
/** The internal outcome of a read. The value is in the local replica. */
export type ReadResult =
  | { readonly type: 'Success' }
  | { readonly type: 'Shortfall'; readonly reason: ShortfallReason }

export const NO_QUORUM: ReadResult = { type: 'Shortfall', reason: 'NotEnoughReplicas' }

/** Converts a quorum's outcome to a read or write result. */
export function resultOf(outcome: Outcome): ReadResult
export function resultOf(outcome: Outcome | 'StoreFailure'): WriteResult
export function resultOf(outcome: Outcome | 'StoreFailure'): WriteResult {
  if (outcome === 'Success' || outcome === 'StoreFailure') return { type: outcome }
  return { type: 'Shortfall', reason: outcome === 'Timeout' ? outcome : 'NotEnoughReplicas' }
}

// These replies are untyped. The public API casts them to the key's type.

export function updateReply(
  key: AnyKey,
  result: WriteResult | UpdateFailure,
): UpdateReply<Crdt, unknown> {
  switch (result.type) {
    case 'Success':
      return { type: 'UpdateSuccess', key }
    case 'Shortfall':
      return { type: 'UpdateTimeout', key, reason: result.reason }
    case 'StoreFailure':
      return { type: 'StoreFailure', key }
    case 'Deleted':
      return { type: 'DataDeleted', key }
    case 'CallbackFailed':
      return { type: 'ModifyFailure', key, cause: result.cause }
    default:
      return result satisfies never
  }
}

export function deleteReply(key: AnyKey, result: DeleteResult): DeleteReply<Crdt, unknown> {
  switch (result.type) {
    case 'Success':
      return { type: 'DeleteSuccess', key }
    case 'Shortfall':
      return { type: 'ReplicationDeleteFailure', key, reason: result.reason }
    case 'StoreFailure':
      return { type: 'StoreFailure', key }
    case 'Deleted':
      return { type: 'DataDeleted', key }
    default:
      return result satisfies never
  }
}

/** Builds the reply from the local replica, after a read has merged the peers' values. */
export function getReply(
  key: AnyKey,
  result: ReadResult,
  replicator: { findEntry(key: AnyKey): Entry | undefined },
): GetReply<Crdt, unknown> {
  if (result.type === 'Shortfall') return { type: 'GetFailure', key, reason: result.reason }
  try {
    return valueReply(key, replicator.findEntry(key))
  } catch (error) {
    return getFailure(key, error)
  }
}

export function valueReply(key: AnyKey, entry: Entry | undefined): GetReply<Crdt, unknown> {
  if (entry === undefined) return { type: 'NotFound', key }
  if (entry.value === undefined) return { type: 'DataDeleted', key }
  return { type: 'GetSuccess', key, value: entry.value }
}

export function getFailure(key: AnyKey, error: unknown): GetReply<Crdt, unknown> {
  return { type: 'GetFailure', key, reason: refusalOf(error) }
}

export function deleteFailure(key: AnyKey, error: unknown): DeleteReply<Crdt, unknown> {
  const reason = refusalOf(error)
  return { type: 'ReplicationDeleteFailure', key, reason }
}

function refusalOf(error: unknown): RefusalOfCall {
  if (!(error instanceof ReplicatorError)) throw error
  if (error.code === 'TOO_MANY_WAITING') return 'TooManyWaiting'
  return error.code === 'STORE_NOT_LOADED' ? 'StoreNotLoaded' : 'KeyHasOtherType'
}

export function subscribeReply(
  key: Key<Crdt, unknown>,
  { entry, changed }: Notification,
): SubscribeReply<Crdt, unknown> {
  const { value } = entry
  if (value !== undefined) return { type: 'Changed', key, value, changed }
  return { type: entry.isExpired ? 'Expired' : 'Deleted', key }
}

/** Builds the key for a prefix subscriber's notification. The type is unknown if this node saw only the deletion. */
export function keyOfNotification({ name, entry }: Notification): Key<Crdt, unknown> {
  return { name, type: entry.type ?? UNKNOWN_TYPE }
}

export const UNKNOWN_TYPE: CrdtType<Crdt> = {
  typeName: '',
  create: () => {
    throw new Error('broken invariant: a key that was deleted before it was seen has no type')
  },
}

/**
 * Adds throwing stubs of the CRDTs' read methods to a reply. They are non-enumerable, so comparing and printing are
 * unaffected.
 */
export function addThrowingStubs<Reply extends { readonly type: string }>(reply: Reply): Reply {
  const value = (): never => {
    throw new TypeError(
      `${reply.type} is a reply, not the replicated value; use data.read(key), or the field value of a GetSuccess`,
    )
  }
  for (const name of ['get', 'has', 'keys', 'values', 'entries'])
    Object.defineProperty(reply, name, { value })
  return reply
}
