import { VALUE_BYTES_LIMIT } from '../crdt.ts'
import { encode } from '../wire/codec.ts'
import { UnsignedZeroWriter } from '../wire/value.ts'
import { checkUserValue, valueCodec } from './stamped.ts'

/**
 * Returns a string that identifies an element by content, with -0 as 0. Strings, the usual elements, are normally
 * returned unchecked, so the caller must validate them before storing. Other elements throw `INVALID_VALUE` unless they
 * are plain data within `bytesMax` bytes.
 *
 * @internal
 */
export function elementKey(element: unknown, bytesMax: number = VALUE_BYTES_LIMIT): string {
  return withUnsignedZeros(exactKey(element, bytesMax), element)
}

/** Like `elementKey`, but tells -0 from 0, as stored states and their digests do. */
export function exactKey(element: unknown, bytesMax: number = VALUE_BYTES_LIMIT): string {
  if (typeof element === 'string' && !element.startsWith(MARK)) return element
  checkUserValue(element, bytesMax)
  return textOf(encode(valueCodec, element))
}

/** Returns the `elementKey` of an element with this `exactKey`. */
export function withUnsignedZeros(key: string, element: unknown): string {
  if (typeof element === 'string' || !key.includes(MINUS_ZERO)) return key
  const writer = new UnsignedZeroWriter()
  valueCodec.write(writer, element)
  return textOf(writer.finish())
}

function textOf(bytes: Uint8Array): string {
  // Appending each character would keep a chain of strings, thirty times the size.
  const parts = [MARK]
  for (let at = 0; at < bytes.length; at += ARGUMENTS_MAX) {
    const part = bytes.length > ARGUMENTS_MAX ? bytes.subarray(at, at + ARGUMENTS_MAX) : bytes
    parts.push(Reflect.apply(String.fromCharCode, undefined, part) as string)
  }
  return parts.join('')
}

/** The bytes that one call converts. Each is an argument, and takes room on the stack. */
const ARGUMENTS_MAX = 1_024
const MARK = '\u0000'
/** The float -0 in a key. */
const MINUS_ZERO = '\x80\0\0\0\0\0\0\0'
