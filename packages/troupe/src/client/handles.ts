/** The objects through which callers reach entities, for any transport. Runs in browsers too. */
import type { EntityClient, ListQuery } from '../api/app.ts'
import type { CallOptions } from '../api/entity.ts'
import { checkOptionNames, streamEntries, type StreamRequest } from './stream-client.ts'
import { type FindRequest, foundEntities } from './find-client.ts'
import type { FindOptions } from '../api/index-types.ts'
import {
  followedEntries,
  type Subscribe,
  type SubscribeRequest,
  type Subscription,
  watchedValues,
} from './live-client.ts'
import type { FollowOptions, WatchOptions } from '../api/live-types.ts'

export const CALL_TIMEOUT_MS = 60_000

export interface EntityCall {
  readonly type: string
  readonly id: string
  readonly method: string
  readonly args: readonly unknown[]
  readonly options?: CallOptions | undefined
}

/** Asks for one page of what the store holds. No entity is activated. */
export type PageRequest = StreamRequest | FindRequest

/** What a client needs: a node, a test cluster or an HTTP gateway. */
export interface Transport {
  call(call: EntityCall): Promise<unknown>
  /** One page of ids. A page shorter than `limit` is the last. */
  ids(type: string, query: ListQuery, limit: number): Promise<readonly string[]>
  page(request: PageRequest): Promise<unknown>
  subscribe(request: SubscribeRequest): Subscription
}

/** An object that has every property, except those that `await` and `JSON.stringify` look for. */
export function byName<T>(get: (name: string) => unknown): T {
  return new Proxy(
    {},
    {
      get: (_, name) =>
        typeof name === 'symbol' || name === 'then' || name === 'toJSON' ? undefined : get(name),
    },
  ) as T
}

export function entityClient(transport: Transport, type: string): EntityClient<unknown> {
  const handle = (id: string, options?: CallOptions): object =>
    byName(
      (method) =>
        (...args: unknown[]) =>
          transport.call({ type, id, method, args, options }),
    )
  const list = (query?: ListQuery): AsyncIterable<string> => listIds(transport, type, query)
  const read = (request: PageRequest): Promise<unknown> => transport.page(request)
  const subscribe: Subscribe = (request) => transport.subscribe(request)
  async function* stream(
    id: string,
    name: string,
    all: FollowOptions = {},
  ): AsyncIterable<unknown> {
    checkOptionNames(all, ['after', 'before', 'last', 'follow', 'signal', 'as'])
    const { follow = false, ...options } = all
    if (follow) return yield* followedEntries(subscribe, { type, id, name }, options)
    const { signal, as, ...window } = options
    for await (const entry of streamEntries(read, { type, id, name, as }, window)) {
      if (signal?.aborted) return
      yield entry
    }
  }
  const watch = (id: string, options?: WatchOptions): object =>
    byName(
      (name) =>
        (...args: unknown[]) =>
          watchedValues(subscribe, { type, id, name }, args, options),
    )
  const find = (index: string, prefix?: unknown[], options?: FindOptions): AsyncIterable<unknown> =>
    foundEntities(read, { type, index }, prefix, options)
  return Object.assign(handle, { list, stream, find, watch }) as unknown as EntityClient<unknown>
}

export async function* listIds(
  transport: Pick<Transport, 'ids'>,
  type: string,
  query: ListQuery = {},
): AsyncIterable<string> {
  for (let { after } = query; ;) {
    const page = await transport.ids(type, { ...query, after }, PAGE)
    yield* page
    if (page.length < PAGE) return
    after = page.at(-1)
  }
}

const PAGE = 1_000
