/** The public types of queries, access rules and subscriptions. */
import type { Duration } from '../duration.ts'
import type { StreamOptions } from './data-types.ts'

/** The user on whose behalf a call is made. Add what your rules need; it has at most 8 KiB, encoded. */
export interface User {
  /** Scopes idempotency keys, call ids and presence. 1 to 256 characters. */
  readonly id: string
}

/** The first parameter of queries and access rules. */
export interface View<State, Caller = User> {
  /** Shared with other readers, so a change throws. A query sees the last durable state. */
  readonly state: State
  /** The id of this entity. */
  readonly id: string
  /** The user who is calling. Throws NO_CALLER for a service. */
  readonly caller: Caller
  /** False for a service that has not passed `as`. */
  readonly hasCaller: boolean
  /** The users with an open watch or follow of this entity, each once, sorted by id. */
  readonly watchers: readonly Caller[]
  /** Milliseconds since 1970. The passing of time does not run a watched query again. */
  now(): number
}

/** Gives `self` its type in `queries`. */
export interface QueryTable<State, Caller> {
  // oxlint-disable-next-line typescript/no-explicit-any -- see MethodTable
  readonly [name: string]: (self: View<State, Caller>, ...args: any[]) => any
}

/** Options of `watch`. */
export interface WatchOptions<Caller = User> {
  /** Ends the loop, without an error. */
  readonly signal?: AbortSignal | undefined
  /** Reads as this user, so the access rules apply. */
  readonly as?: Caller | undefined
}

/** Options of a client's `stream`. */
export interface FollowOptions<Caller = User> extends StreamOptions, WatchOptions<Caller> {
  /** Goes on with each new entry, across reconnects and failover. Default false. */
  readonly follow?: boolean | undefined
  /** How long each page may take, without `follow`. By default, `connect` retries a page for 60 s. */
  readonly timeout?: Duration | undefined
}

/** The queries of one entity as `watch` offers them. */
export type Watched<Queries> = {
  readonly [K in keyof Queries]: Queries[K] extends (self: never, ...args: infer A) => infer R
    ? (...args: A) => AsyncIterable<R>
    : never
}
