/**
 * Messages between an entity and a node whose clients subscribe to it. The node has one *feed* for all of them.
 *
 * Both directions are numbered. After a gap or a silence, the node starts a new feed with all its subscribers. The
 * entity sends one update with content at a time, so a slow node gets fewer and larger ones.
 */
import type { ActorRef } from '@troupe/actor'
import type { Failure } from './failure.ts'

export interface Subscriber {
  /** Unique on its node. */
  readonly number: number
  readonly kind: 'Watch' | 'Follow'
  readonly name: string
  readonly args: string
  /** The encoded caller; undefined for a service. */
  readonly user: string | undefined
  /** Its query or rule may have run on a node that has ended. */
  readonly isRetry: boolean
}

/** 0.2.0 does not reply. */
export interface FeedRequest {
  readonly type: 'Feed'
  /** The uid of the member. */
  readonly node: string
  /** A higher one replaces the node's earlier feed. */
  readonly feed: number
  /** From 1. 0 closes the feed. */
  readonly number: number
  /** The last update that the node has handled. */
  readonly ack: number
  readonly wantsReply: boolean
  readonly add: readonly Subscriber[]
  readonly remove: readonly number[]
  readonly replyTo: ActorRef<Update>
}

export interface Update extends Partial<News> {
  readonly type: 'Update'
  /** `TYPE|ID`. */
  readonly entity: string
  /** The uid of the member that runs it. */
  readonly owner: string
  readonly feed: number
  /** From 1. 0 says that the entity does not have this feed. */
  readonly number: number
  /** The last request that the entity has handled. */
  readonly seen: number
}

/** To be applied in this order, so that a revoked follower does not see the tail. */
export interface News {
  readonly ended: readonly (readonly [subscriber: number, failure: Failure])[]
  readonly admitted: readonly number[]
  readonly results: readonly (readonly [value: string, subscribers: readonly number[]])[]
  readonly tails: readonly Tail[]
}

/** The durable end of a stream. */
export interface StreamEnd {
  readonly trimmed: number
  readonly last: number
  readonly era?: string | undefined
}

export interface Tail extends StreamEnd {
  readonly name: string
  /** The newest entries, up to `last`. The node reads others from the store. */
  readonly entries: readonly string[]
}

/** Called every `TICK_MS`, until it returns false. */
export interface Ticked {
  tick(now: number, isMember: (uid: string) => boolean): boolean
}

/** The name under which a user asks for the `StreamEnd`, as if it were a query. */
export function endQueryOf(stream: string): string {
  return END_QUERY + stream
}

export function streamOf(method: string): string | undefined {
  return method.startsWith(END_QUERY) ? method.slice(END_QUERY.length) : undefined
}

const END_QUERY = '\0end of '
export const RENEW_MS = 10_000
/** A feed without a request for this long is dropped, and its users leave `self.watchers`. */
export const LEASE_MS = 30_000
export const REPLY_MS = 5_000
export const TICK_MS = 500
