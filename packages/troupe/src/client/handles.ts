/** Entity handles and clients, for any transport. Runs in browsers too. */
import type { EntityClient, ListQuery } from '../api/app.ts'
import type { CallOptions } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'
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
import { NOT_DATA } from '../values.ts'
import { lacksUser, missingUser } from './missing-user.ts'
import { limitsOf, type ReadLimits } from './read-limits.ts'

export const CALL_TIMEOUT_MS = 60_000

export interface EntityCall {
  readonly type: string
  readonly id: string
  readonly method: string
  readonly args: readonly unknown[]
  readonly options?: CallOptions | undefined
}

export type PageRequest = StreamRequest | FindRequest

export interface Transport {
  call(call: EntityCall): Promise<unknown>
  /** Reads one page of ids. A page shorter than `limit` is the last. */
  ids(
    type: string,
    query: ListQuery,
    limit: number,
    limits?: ReadLimits,
  ): Promise<readonly string[]>
  page(request: PageRequest, limits?: ReadLimits): Promise<unknown>
  subscribe(request: SubscribeRequest): Subscription
}

/**
 * Creates a proxy whose properties come from `get`, except `then` and `toJSON`. Serializing the proxy in a message
 * fails.
 */
export function byName<T>(get: (name: string) => unknown): T {
  return new Proxy(
    {},
    {
      has: (target, name) => name === NOT_DATA || name in target,
      get: (_, name) =>
        typeof name === 'symbol'
          ? REFUSALS[name]
          : name === 'then' || name === 'toJSON'
            ? undefined
            : get(name),
    },
  ) as T
}

const REFUSALS: Readonly<Record<symbol, string>> = {
  [NOT_DATA]:
    'a handle of an entity(), which would arrive empty; send its id, and get the handle where it is used',
}

export function entityClient(transport: Transport, type: string): EntityClient<unknown> {
  const handle = (id: string, options?: CallOptions): object =>
    byName(
      (method) =>
        (...args: unknown[]) =>
          lacksUser(options)
            ? Promise.reject(missingUser())
            : transport.call({ type, id, method, args, options }),
    )
  const list = (query?: ListQuery): AsyncIterable<string> => listIds(transport, type, query)
  const read = (request: PageRequest, limits: ReadLimits): Promise<unknown> =>
    transport.page(request, limits)
  const subscribe: Subscribe = (request) => transport.subscribe(request)
  async function* stream(
    id: string,
    name: string,
    all: FollowOptions = {},
  ): AsyncIterable<unknown> {
    checkOptionNames(all, ['after', 'before', 'last', 'follow', 'signal', 'as', 'timeout'])
    if (lacksUser(all)) throw missingUser()
    const { follow = false, timeout, ...options } = all
    if (follow && timeout !== undefined)
      throw new TroupeError('INVALID_SETTING', 'follow has no timeout; end it with signal')
    if (follow) return yield* followedEntries(subscribe, { type, id, name }, options)
    const { signal, as, ...window } = options
    // If a polyfilled signal lacks `throwIfAborted`, do not pass it to the reads. An abort is then noticed only between
    // entries.
    const limits = limitsOf({ timeout, signal: signal?.throwIfAborted && signal })
    const readPage = (request: PageRequest): Promise<unknown> => {
      let outage: Error | undefined
      return read(request, { ...limits, onRetry: (error) => (outage = error) }).catch(
        (error: unknown) => {
          if (!signal?.aborted) throw error
          // An abort normally ends the iteration without an error. But if the signal timed out after a failed read,
          // throw that read's error, so that the stream does not look empty.
          if (outage && (signal.reason as Error | null)?.name === 'TimeoutError') throw outage
          return { entries: [] }
        },
      )
    }
    for await (const entry of streamEntries(readPage, { type, id, name, as }, window)) {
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
  options: ListQuery = {},
): AsyncIterable<string> {
  checkOptionNames(options, ['tag', 'after', 'timeout', 'signal'])
  const { timeout, signal, ...query } = options
  const limits = limitsOf({ timeout, signal })
  for (let { after } = query; ;) {
    const page = await transport.ids(type, { ...query, after }, PAGE, limits)
    for (const id of page) {
      signal?.throwIfAborted()
      yield id
    }
    if (page.length < PAGE) return
    after = page.at(-1)
  }
}

const PAGE = 1_000
