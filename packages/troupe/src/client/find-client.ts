/** Reads the result of `find` page by page, over any transport. Runs in browsers too. */
import { TroupeError } from '../errors.ts'
import { encode } from '../values.ts'
import { limitsOf, type ReadLimits } from './read-limits.ts'
import { checkCount, checkOptionNames } from './stream-client.ts'
import { encodeParts, sendablePart } from './tuple.ts'
import type { FindOptions, Found, ReadOptions } from '../api/index-types.ts'

export interface FindRequest extends Omit<FindOptions, keyof ReadOptions> {
  readonly kind: 'Find'
  readonly type: string
  readonly index: string
  readonly prefix: readonly unknown[]
}

export interface FindPage {
  readonly found: readonly (Found<unknown> | TooNew)[]
  readonly hasMore: boolean
}

/** A found entity whose state is unreadable, because a newer app version stored it. `tooNew` is the error message. */
interface TooNew extends Omit<Found<unknown>, 'state'> {
  readonly tooNew: string
}

/** The index range that a request selects, in hexadecimal: `from <= position < to`. */
export interface Bounds {
  readonly prefix: string
  readonly from: string
  readonly to: string
}

export async function* foundEntities(
  read: (request: FindRequest, limits: ReadLimits) => Promise<unknown>,
  { type, index }: Pick<FindRequest, 'type' | 'index'>,
  prefix: readonly unknown[] = [],
  options: FindOptions = {},
): AsyncIterable<Found<unknown>> {
  checkOptionNames(options, ['from', 'to', 'reverse', 'limit', 'after', 'timeout', 'signal'])
  const { timeout, signal, ...range } = options
  const limits = limitsOf({ timeout, signal })
  let request: FindRequest = {
    ...range,
    from: sendablePart(range.from),
    to: sendablePart(range.to),
    kind: 'Find',
    type,
    index,
    prefix: copy(prefix),
  }
  // Validate on the client, so that every transport fails alike.
  boundsOf(request)
  for (;;) {
    const { found, hasMore } = (await read(request, limits)) as FindPage
    const after = found.at(-1)?.cursor
    for (const each of found) {
      signal?.throwIfAborted()
      yield 'tooNew' in each ? withoutState(each) : each
    }
    const limit = request.limit === undefined ? undefined : request.limit - found.length
    if (!hasMore || limit === 0) return
    request = { ...request, limit, after }
  }
}

/** Returns a result whose `state` throws STATE_TOO_NEW, so that one newer entity does not fail the whole `find`. */
function withoutState({ id, cursor, tooNew }: TooNew): Found<unknown> {
  return {
    id,
    get state(): never {
      throw new TroupeError('STATE_TOO_NEW', tooNew)
    },
    cursor,
  }
}

/** Validates a request, except its index name and cursor content, and returns its index range. */
export function boundsOf({ prefix: parts, from, to, reverse, limit, after }: FindRequest): Bounds {
  if (limit !== undefined) checkCount(limit, 'limit')
  if (reverse !== undefined && typeof reverse !== 'boolean')
    throw new TroupeError('INVALID_SETTING', 'reverse must be true or false')
  if (after !== undefined && !(typeof after === 'string' && /^(?:[\da-f]{2}){4,2000}$/.test(after)))
    throw invalidCursor()
  if (!Array.isArray(parts))
    throw new TroupeError('INVALID_KEY', "the prefix of find must be an array, such as ['c7']")
  const prefix = encodeParts(parts, 'the prefix of find')
  const bound = (part: unknown, name: string): string =>
    encodeParts([...(parts as unknown[]), part], `the prefix of find followed by ${name}`)
  // `to` bounds the key part after the prefix. So if `to` is set, skip keys that have no such part.
  const lowest = to === undefined ? prefix : `${prefix}01`
  return {
    prefix,
    from: from === undefined ? lowest : bound(from, 'from'),
    to: to === undefined ? `${prefix}ff` : bound(to, 'to'),
  }
}

export function invalidCursor(): TroupeError {
  return new TroupeError(
    'INVALID_CURSOR',
    'after is damaged, or is the cursor of another type, index, prefix or direction; pass a cursor of the same query, or start again without one',
  )
}

export function findPath(request: FindRequest): string {
  const { type, index, prefix, from, to, reverse, limit, after } = request
  const query = new URLSearchParams({ index })
  for (const [name, value] of Object.entries({ prefix, from, to, reverse, limit }))
    if (value !== undefined) query.set(name, encode(value, name))
  if (after !== undefined) query.set('after', after)
  return `find/${encodeURIComponent(type)}?${query.toString()}`
}

/** Copies a prefix, because the caller may change its array between two pages. */
function copy(prefix: readonly unknown[]): readonly unknown[] {
  return Array.isArray(prefix) ? Array.from(prefix as unknown[], sendablePart) : prefix
}
