/**
 * Messages between an entity and a node whose clients subscribe to it. These clients share one channel, called a feed.
 *
 * Messages in both directions are numbered. After a missed message or a timeout, the node starts a new feed with all
 * its subscribers. At most one update with content is in flight per feed, so a slow node gets fewer, larger updates.
 */
import type { ActorRef } from '@troupe/actor'
import type { Failure } from './failure.ts'

export interface Subscriber {
  /** Identifies the subscriber. Unique on its node. */
  readonly number: number
  readonly kind: 'Watch' | 'Follow'
  readonly name: string
  readonly args: string
  /** The encoded user; undefined for a trusted service. */
  readonly user: string | undefined
  /** Whether this subscription was sent before, so its query or access rule may already have crashed a node. */
  readonly isRetry: boolean
}

/** Opens, changes or closes a node's feed of updates from an entity. */
export interface FeedRequest {
  readonly type: 'Feed'
  /** The uid of the subscribing member. */
  readonly node: string
  /** The feed's id. A higher id replaces the node's earlier feed. */
  readonly feed: number
  /** The request's sequence number, from 1. 0 closes the feed. */
  readonly number: number
  /** The sequence number of the last update that the node has handled. */
  readonly ack: number
  readonly wantsReply: boolean
  readonly add: readonly Subscriber[]
  readonly remove: readonly number[]
  readonly replyTo: ActorRef<Update>
  /** Whether the sending node is in `setup`. A node in `setup` serves only such requests. */
  readonly isSetup?: boolean
}

export interface Update extends Partial<News> {
  readonly type: 'Update'
  /** The entity, as `TYPE|ID`. */
  readonly entity: string
  /** The uid of the entity's node. */
  readonly owner: string
  readonly feed: number
  /** The update's sequence number, from 1. 0 means that the entity does not know this feed. */
  readonly number: number
  /** The sequence number of the last request that the entity has handled. */
  readonly seen: number
}

/** An update's content. Apply `ended` first, so that those subscribers receive no new stream entries. */
export interface News {
  readonly ended: readonly (readonly [subscriber: number, failure: Failure])[]
  readonly admitted: readonly number[]
  readonly results: readonly (readonly [value: string, subscribers: readonly number[]])[]
  readonly tails: readonly Tail[]
}

/** A stream's bounds as of the last durable write. */
export interface StreamEnd {
  readonly trimmed: number
  readonly last: number
  readonly era?: string | undefined
}

export interface Tail extends StreamEnd {
  readonly name: string
  /** The stream's newest entries, up to sequence number `last`. The node reads older entries from the store. */
  readonly entries: readonly string[]
}

/** An object whose `tick` runs every `TICK_MS`, until it returns false. */
export interface Ticked {
  tick(now: number, isMember: (uid: string) => boolean): boolean
}

export function endQueryOf(stream: string): string {
  return END_QUERY + stream
}

export function streamOf(method: string): string | undefined {
  return method.startsWith(END_QUERY) ? method.slice(END_QUERY.length) : undefined
}

const END_QUERY = '\0end of '
export const RENEW_MS = 10_000
/**
 * After this long without a request from a node, an entity drops that node's subscriptions, and removes their users
 * from `self.watchers`.
 */
export const LEASE_MS = 30_000
export const REPLY_MS = 5_000
export const TICK_MS = 500
