import { CrdtError } from '../errors.ts'
import type { ByteReader } from '../wire/byte-reader.ts'
import { isWellFormed } from '../wire/byte-writer.ts'
import { malformed } from '../wire/wire-error.ts'

/** Throws `INVALID_MAP_KEY` unless `key` can be a key of a replicated map. */
export function checkMapKey(key: unknown): void {
  if (
    typeof key === 'string' &&
    key.length >= 1 &&
    key.length <= KEY_LENGTH_MAX &&
    isWellFormed(key)
  ) {
    return
  }
  throw new CrdtError(
    'INVALID_MAP_KEY',
    `a key must be a well-formed string of 1 to ${KEY_LENGTH_MAX} characters, got ${
      typeof key === 'string' ? `one of ${key.length}` : typeof key
    }`,
  )
}

export function readMapKey(reader: ByteReader): string {
  const key = reader.string(KEY_BYTES_MAX)
  if (key === '') throw malformed('an empty key')
  return key
}

const KEY_LENGTH_MAX = 1_000
const KEY_BYTES_MAX = 3 * KEY_LENGTH_MAX
