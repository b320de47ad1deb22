/** Turns the subscriptions of any transport into iterables that resume. Runs in browsers too. */
import { TroupeError } from '../errors.ts'
import { decode, encode } from '../values.ts'
import { checkOptionNames, checkStreamOptions } from './stream-client.ts'
import type { Identity } from './identities.ts'
import type { StreamEntry } from '../api/data-types.ts'
import type { FollowOptions, User, WatchOptions } from '../api/live-types.ts'

interface Target {
  readonly type: string
  readonly id: string
  /** The query or stream. */
  readonly name: string
  readonly as?: User | undefined
  /** It continues a subscription that was lost, so it waits for as long as the entity is unavailable. */
  readonly isRetry?: boolean | undefined
  /** That of the subscription that was lost. */
  readonly identity?: Identity | undefined
}

export interface WatchRequest extends Target {
  readonly kind: 'Watch'
  /** Encoded. */
  readonly args: string
}

export interface FollowRequest extends Target {
  readonly kind: 'Follow'
  readonly after?: number | undefined
  readonly last?: number | undefined
  /** From an earlier event. */
  readonly era?: string | undefined
}

export type SubscribeRequest = WatchRequest | FollowRequest

export type LiveEvent =
  /** The encoded result of a query. */
  | { readonly type: 'Value'; readonly value: string }
  /** Encoded `[at, entry]` pairs that follow the entry `after`. Without any, it only tells where to resume. */
  | {
      readonly type: 'Entries'
      readonly era: string | undefined
      readonly after: number
      readonly entries: readonly string[]
    }
  /** The subscription is over, and the reader has to subscribe again. */
  | { readonly type: 'Lost' }

/** The reader pulls, so nothing piles up for a slow one. */
export interface Subscription {
  /** The token under which it began, on a remote client. */
  readonly identity?: Identity
  /** For what has arrived earlier: false if the client is closed. Throws if the user has left. */
  readonly mayShow?: () => boolean
  /** One call at a time. Undefined after `close`. A rejection ends the subscription. */
  next(): Promise<LiveEvent | undefined>
  close(): void
}

export type Subscribe = (request: SubscribeRequest) => Subscription

export async function* watchedValues(
  subscribe: Subscribe,
  query: Pick<Target, 'type' | 'id' | 'name'>,
  values: readonly unknown[],
  options: WatchOptions = {},
): AsyncIterable<unknown> {
  checkOptionNames(options, ['signal', 'as'])
  const args = encode(values, 'the arguments of a watch', WATCH_ARGUMENT_BYTES_MAX)
  const request = { ...query, kind: 'Watch', args, as: options.as } as const
  let last: string | undefined
  for await (const [event] of events(subscribe, () => request, options.signal)) {
    if (event.type === 'Value' && event.value !== last) yield decode((last = event.value))
  }
}

export async function* followedEntries(
  subscribe: Subscribe,
  stream: Pick<Target, 'type' | 'id' | 'name'>,
  { signal, as, ...options }: Omit<FollowOptions, 'follow'>,
): AsyncIterable<StreamEntry<unknown>> {
  checkStreamOptions(options)
  if (options.before !== undefined)
    throw new TroupeError('INVALID_SETTING', 'follow has no end; remove before, or follow')
  let position: Pick<FollowRequest, 'after' | 'last' | 'era'> = options
  const request = (): FollowRequest => ({ ...position, ...stream, kind: 'Follow', as })
  for await (const [event, mayShow] of events(subscribe, request, signal)) {
    if (event.type !== 'Entries') continue
    let seq = event.after
    position = { after: seq + event.entries.length, era: event.era }
    for (const text of event.entries) {
      if (!mayShow()) return
      const [at, entry] = decode(text) as [number, unknown]
      yield { seq: ++seq, at, entry }
    }
  }
}

async function* events(
  subscribe: Subscribe,
  request: () => SubscribeRequest,
  signal: AbortSignal | undefined,
): AsyncIterable<[event: LiveEvent, mayShow: () => boolean]> {
  let identity: Identity | undefined
  for (let isRetry = false; signal?.aborted !== true; isRetry = true) {
    const subscription = subscribe({ ...request(), isRetry, identity })
    identity = subscription.identity
    const mayShow = (): boolean => signal?.aborted !== true && subscription.mayShow?.() !== false
    const close = (): void => subscription.close()
    signal?.addEventListener('abort', close)
    try {
      for (let event; (event = await subscription.next())?.type !== 'Lost';) {
        if (event === undefined || !mayShow()) return
        yield [event, mayShow]
      }
    } finally {
      signal?.removeEventListener('abort', close)
      close()
    }
  }
}

/** A query that every entity has for services. Its result changes with each write. */
export const WRITES_QUERY = '\0writes'
/** The entity keeps them in memory. */
export const WATCH_ARGUMENT_BYTES_MAX: number = 16 * 1024
