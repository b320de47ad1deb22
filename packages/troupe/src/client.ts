/**
 * Reaches the entities of an app from a service that is not a cluster member, or from a user's browser.
 *
 * @module
 */
import type { Client, EntityClient, WithoutRole } from './api/app.ts'
import type { Entity, Shape } from './api/entity.ts'
import { checkOptionNames } from './client/stream-client.ts'
import { TroupeError } from './errors.ts'
import { byName, entityClient, type Transport } from './client/handles.ts'
import type { ConnectionStatus } from './client/socket-client.ts'
import { serviceTransport, userTransport } from './client/websocket-client.ts'

export { TroupeError, UserError } from './errors.ts'
export type { ConnectionStatus } from './client/socket-client.ts'

/** The `connect` options common to services and users. */
export interface ClientOptions {
  /**
   * Closes the client when aborted. Calls reject with the abort reason; watches and followed streams end without an
   * error.
   */
  readonly signal?: AbortSignal | undefined
  /**
   * Called when the main WebSocket's status changes. HTTP calls and idle clients report no status. A client without
   * calls or subscriptions closes its connection after 30 s, or stops retrying, and keeps its last status until its
   * next request.
   */
  readonly onStatus?: ((status: ConnectionStatus) => void) | undefined
}

/** Options of `connect` for a service, which has full access. */
export interface ConnectOptions extends ClientOptions {
  /** The `TROUPE_TOKEN` of the nodes. `troupe dev` needs none. Never give it to a browser. */
  readonly token?: string | undefined
  /**
   * The transport for calls. Subscriptions and calls with `as` always use a WebSocket. Default `'http'`.
   *
   * A load balancer spreads connections, not calls. So above 20 calls a second, a `'websocket'` client opens as many
   * connections as there are nodes, up to eight, and replaces one every ten seconds. Overlapping calls to one entity
   * keep their order.
   */
  readonly transport?: 'http' | 'websocket' | undefined
}

/** Options of `connect` for a user, to whom the access rules apply. */
export interface UserOptions extends ClientOptions {
  /**
   * The token for the app's `authenticate`. A function is called before each request, so sign-outs and user changes are
   * noticed. Requests that begin while its promise is pending share its next call.
   *
   * While the client has subscriptions, it also calls the function every second, or every 30 s if it returns a promise.
   * If it throws, the client has no token. A request that begins without a valid token at page load runs under the one
   * with which the client connects.
   *
   * If the function fails while the client connects, or its promise rejects or takes 15 s, the client connects again
   * and requests wait. A client that has never connected gives up after seven attempts with UNAUTHENTICATED.
   */
  readonly userToken: string | (() => string | Promise<string>)
}

/** A client for the types made with `entity`. Behavior-based types have no HTTP interface. */
export type RemoteClient<E> = Client<{
  [K in keyof E as '~types' extends keyof WithoutRole<E[K]> ? K : never]: E[K]
}>

/** A user's client, limited to the names listed under `access`. */
export type UserClient<E> = {
  readonly [
    K in keyof E as WithoutRole<E[K]> extends Entity<unknown, unknown, infer S>
      ? [S['open']] extends [never]
        ? never
        : '~types' extends keyof WithoutRole<E[K]>
          ? K
          : never
      : never
  ]: WithoutRole<E[K]> extends Entity<infer Methods, unknown, infer S>
    ? UserEntityClient<
        EntityClient<
          Listed<Methods, S>,
          Shape<never, Listed<S['streams'], S>, never, Listed<S['queries'], S>, never>
        >
      >
    : never
}

/**
 * A user's client for one entity type, without `list` and `find`.
 *
 * @typeParam Full - The type's client, limited to the names listed under `access`.
 */
export type UserEntityClient<
  Full extends ((...args: never) => unknown) & Record<'watch' | 'stream', unknown>,
> = ((...args: Parameters<Full>) => ReturnType<Full>) & Pick<Full, 'watch' | 'stream'>

/** The members of `Table` that are listed under `access`. */
export type Listed<Table, S extends Shape> = Pick<Table, keyof Table & S['open']>

/** Creates a user's client: `connect<typeof app>(url, { userToken })`. It connects lazily and needs no closing. */
export function connect<A extends Record<'entities', unknown>>(
  url: string | URL,
  options: UserOptions,
): UserClient<A['entities']>
/** Creates a service's client: `connect<typeof app>(url)`. It connects lazily and needs no closing. */
export function connect<A extends Record<'entities', unknown>>(
  url: string | URL,
  options?: ConnectOptions,
): RemoteClient<A['entities']>
export function connect(url: string | URL, options: ConnectOptions | UserOptions = {}): unknown {
  const transport = transportOf(url, options)
  const client: unknown = byName((type) => {
    const entities = entityClient(transport, type)
    if (type !== 'getter') return entities
    // If the client is passed to Fastify's `decorate`, Fastify calls `client.getter()` without arguments, and expects
    // the client back.
    const getter = (...args: [] | Parameters<typeof entities>): unknown =>
      args.length === 0 ? client : entities(...args)
    return Object.assign(getter, entities)
  })
  return client
}

function transportOf(url: string | URL, options: ConnectOptions | UserOptions): Transport {
  const { signal, onStatus } = options
  if (signal !== undefined && typeof signal?.addEventListener !== 'function')
    throw new TroupeError('INVALID_SETTING', 'signal must be an AbortSignal')
  if (onStatus !== undefined && typeof onStatus !== 'function')
    throw new TroupeError('INVALID_SETTING', 'onStatus must be a function')
  // Use `in`, because `userToken: undefined` must not create a full-access service client, which `troupe dev` would
  // accept.
  if ('userToken' in options) {
    checkOptionNames(options, ['userToken', 'signal', 'onStatus'])
    return userTransport(url, options.userToken, { signal, onStatus })
  }
  const { token, transport = 'http' } = options
  if (transport === 'http' || transport === 'websocket')
    return serviceTransport(url, token, transport, { signal, onStatus })
  throw new TroupeError('INVALID_SETTING', "transport must be 'http' or 'websocket'")
}
