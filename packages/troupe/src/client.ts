/**
 * Calls the entities of an app over HTTP, from a process that is not a cluster member.
 *
 * @module
 */
import type { Client } from './app.ts'
import { GatewayClient } from './gateway/http-client.ts'
import { byName, entityClient } from './handles.ts'

export { TroupeError, UserError } from './errors.ts'

/** Options of `connect`. */
export interface ConnectOptions {
  /** The `TROUPE_TOKEN` of the nodes. `troupe dev` needs none. */
  readonly token?: string | undefined
}

/** A client for the types made with `entity`. Behavior-based types have no HTTP interface. */
export type RemoteClient<E> = Client<{
  [K in keyof E as '~types' extends keyof E[K] ? K : never]: E[K]
}>

/** `connect<typeof app>(url)`. Opens no connection before the first call, and needs no closing. */
export function connect<A extends Record<'entities', unknown>>(
  url: string | URL,
  { token }: ConnectOptions = {},
): RemoteClient<A['entities']> {
  const gateway = new GatewayClient(url, token)
  return byName((type) => entityClient(gateway, type))
}
