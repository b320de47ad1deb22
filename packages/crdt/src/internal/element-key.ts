import { VALUE_BYTES_LIMIT } from '../crdt.ts'
import { encode } from '../wire/codec.ts'
import { checkUserValue, valueCodec } from './stamped.ts'

/**
 * A text that is the same for elements of equal content and different otherwise. Texts stand for
 * themselves, because nearly all elements are texts; whoever keeps one has to check it. Throws
 * `INVALID_VALUE` for anything else that is not plain data, or takes more than `bytesMax` bytes.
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
