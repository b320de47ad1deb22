import { hash } from 'node:crypto'
import * as lmdb from 'lmdb'
import { ROW_KEY_BYTES_MAX } from './rows.ts'

/** `lmdb` exports these, but its type declarations omit them. */
const { bufferToKeyValue, keyValueToBuffer } = lmdb as unknown as {
  readonly bufferToKeyValue: (bytes: Buffer) => unknown
  readonly keyValueToBuffer: (key: unknown) => Buffer
}

/** Encodes a key as `lmdb` stores it. */
export function encodedKey(key: string | readonly (string | number)[]): Buffer {
  return keyValueToBuffer(key)
}

/** Returns the bytes that start every key `[first, …]`. */
export function prefixOf(first: string | number): Buffer {
  return encodedKey([first, '']).subarray(0, -1)
}

/**
 * Decodes a string that ends a key. `lmdb` escapes U+0000 to U+0004 only in strings of fewer than 64
 * characters, but its decoder expects that of every string, and so splits or changes longer ones.
 */
export function textOfKey(bytes: Buffer): string {
  if (isEscaped(bytes)) {
    const text = bufferToKeyValue(bytes) as string
    if (text.length < ESCAPED_LENGTH_LIMIT) return text
  }
  return bytes.toString('utf8', bytes[0] === STRING_MARK ? 1 : 0)
}

/** Decodes a key `[time, id]`. */
export function timeAndIdOfKey(bytes: Buffer): [time: number, id: string] {
  return [numberOfKey(bytes), textOfKey(bytes.subarray(NUMBER_BYTES + 1))]
}

/** Decodes a number that starts a key. */
export function numberOfKey(bytes: Buffer): number {
  return bufferToKeyValue(Buffer.from(bytes.subarray(0, NUMBER_BYTES))) as number
}

/** Returns the key prefix of an entity's rows. It is a hash, because id and key together can exceed LMDB's limit. */
export function rowPrefixOf(id: string): Buffer {
  // A string digest avoids allocating an unpooled buffer.
  return Buffer.from(hash('sha256', Buffer.from(id, 'utf16le'), 'binary'), 'binary')
}

/**
 * Encodes a row key or range bound in UTF-8. Truncating one byte past the maximum key length preserves a bound's order.
 */
export function boundOf(key: string): Buffer {
  return Buffer.from(key).subarray(0, ROW_KEY_BYTES_MAX + 1)
}

function isEscaped(bytes: Buffer): boolean {
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i] as number
    if (byte < ESCAPE || (byte === ESCAPE && (bytes[++i] ?? Infinity) > ESCAPE)) return false
  }
  return true
}

/** LMDB keys hold at most 1,978 bytes, and a character takes up to three. */
export const KEY_LENGTH_MAX = 650
export const ROW_PREFIX_BYTES = 32
const NUMBER_BYTES = 9
const ESCAPE = 4
const ESCAPED_LENGTH_LIMIT = 64
/** Precedes a string that is empty or starts with a character code below 28. */
const STRING_MARK = 27
