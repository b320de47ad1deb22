import { PersistenceError } from './errors.ts'
import { indexRefusalOf } from './indexes.ts'
import { type RowRange, utf8Length, type Write } from './store.ts'

/** The maximum size of a row's key in UTF-8. */
export const ROW_KEY_BYTES_MAX = 1_024

/** Whether a row can have this key. */
export function isRowKey(key: string): boolean {
  if (!isWellFormed(key) || key.length > ROW_KEY_BYTES_MAX) return false
  return key.length * 3 <= ROW_KEY_BYTES_MAX || utf8Length(key) <= ROW_KEY_BYTES_MAX
}

/** Returns why a write's rows, index entries, expiry time or fence are invalid, or undefined. */
export function refusalOf(write: Write): string | undefined {
  const { rows, expiresAt, fence, removes, state } = write
  if (expiresAt !== undefined && !Number.isSafeInteger(expiresAt))
    return `expiresAt must be whole epoch milliseconds, got ${expiresAt}`
  if (
    fence !== undefined &&
    !(
      typeof fence.group === 'string' &&
      Number.isSafeInteger(fence.generation) &&
      fence.generation >= 0
    )
  ) {
    return 'a fence needs a group and the generation that load returned'
  }
  if (removes === true && (state !== null || fence === undefined))
    return 'a write that removes an entity needs a fence and the state null'
  if (rows === undefined) return indexRefusalOf(write)
  for (const change of rows) {
    if (change.type === 'DeleteRange') {
      if (!isWellFormed(change.from) || !isWellFormed(change.to)) return BAD_BOUND
    } else if (!isRowKey(change.key)) {
      return `a row key must be a string of at most ${ROW_KEY_BYTES_MAX} bytes in UTF-8, without lone surrogates`
    }
  }
  return indexRefusalOf(write)
}

/** Throws INVALID_ID for a bound that has no UTF-8 encoding. */
export function checkBounds({ from, to }: RowRange): void {
  if (!isWellFormed(from) || !isWellFormed(to)) throw new PersistenceError('INVALID_ID', BAD_BOUND)
}

/** Compares in UTF-8 byte order. `<` compares UTF-16 code units, which puts U+10000 before U+E000. @internal */
export function isKeyBefore(one: string, other: string): boolean {
  // The two orders differ only where both strings have a high code unit, and `<` is several times as fast.
  if (!HIGH_CODE_UNIT.test(one)) return one < other
  const length = Math.min(one.length, other.length)
  for (let i = 0; i < length; i++) {
    if (one.charCodeAt(i) !== other.charCodeAt(i))
      return (one.codePointAt(i) as number) < (other.codePointAt(i) as number)
  }
  return one.length < other.length
}

const HIGH_CODE_UNIT = /[\uD800-\uFFFF]/

/** Takes rows until `limit` or `bytesMax` is reached, without reading ahead. */
export function pageOf<T extends { readonly bytes: Uint8Array }>(
  rows: Iterable<T>,
  { limit, bytesMax }: Pick<RowRange, 'limit' | 'bytesMax'>,
): T[] {
  const page: T[] = []
  if (limit < 1) return page
  let bytes = 0
  for (const row of rows) {
    page.push(row)
    bytes += row.bytes.length
    if (page.length >= limit || bytes >= bytesMax) break
  }
  return page
}

function isWellFormed(text: unknown): boolean {
  return typeof text === 'string' && !/\p{Cs}/u.test(text)
}

const BAD_BOUND = 'the bounds of a range of rows must be strings without lone surrogates'
