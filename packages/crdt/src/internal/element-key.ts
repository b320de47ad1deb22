import { VALUE_BYTES_LIMIT } from '../crdt.ts'
import { encode } from '../wire/codec.ts'
import { checkUserValue, valueCodec } from './stamped.ts'

/**
 * Returns a string that identifies an element by content. Strings, the usual elements, are normally returned unchecked,
 * so the caller must validate them before storing. Other elements throw `INVALID_VALUE` unless they are plain data
 * within `bytesMax` bytes.
 *
 * @internal
 */
export function elementKey(element: unknown, bytesMax: number = VALUE_BYTES_LIMIT): string {
  if (typeof element === 'string' && !element.startsWith(MARK)) return element
  checkUserValue(element, bytesMax)
  // Appending each character would keep a chain of strings, thirty times the size.
  const characters = [MARK]
  for (const byte of encode(valueCodec, element)) characters.push(String.fromCharCode(byte))
  return characters.join('')
}

const MARK = '\u0000'
