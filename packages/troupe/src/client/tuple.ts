/**
 * Encodes tuples so that their bytes sort like their parts. Runs in browsers too.
 *
 * A part is a type byte and a value: `10` false, `11` true, `20` a number, `30` a date, `40` a string. Numbers and
 * dates are doubles with the sign bit flipped, or all bits flipped if negative. A string is UTF-8 with NUL as `00ff`,
 * followed by `00`. A stored key ends with another `00`, so no key is a prefix of another.
 */
import { momentMs } from '../duration.ts'
import { TroupeError } from '../errors.ts'

export const KEY_BYTES_MAX = 900

/** Returns the key of an index entry, in hexadecimal. Throws INVALID_KEY. */
export function keyOf(tuple: unknown, subject: string): string {
  if (Array.isArray(tuple) && tuple.length > 0) return `${encodeParts(tuple, subject)}00`
  const given = Array.isArray(tuple) ? 'an empty array' : describe(tuple)
  const message = `${subject} is ${given}; return an array with at least one part, or undefined for no entry`
  throw new TroupeError('INVALID_KEY', message)
}

export function encodeParts(parts: readonly unknown[], subject: string): string {
  let hex = ''
  for (const [i, part] of parts.entries()) {
    const isLong = typeof part === 'string' && part.length > KEY_BYTES_MAX
    const encoded = isLong ? '' : encodePart(part)
    if (encoded === undefined) {
      const message = `part ${i + 1} of ${subject} is ${describe(part)}; use a string, a number, a boolean, a Date or a Temporal.Instant`
      throw new TroupeError('INVALID_KEY', message)
    }
    hex += encoded
    if (isLong || hex.length >= 2 * KEY_BYTES_MAX) {
      const message = `${subject} does not fit into ${KEY_BYTES_MAX} bytes; shorten or hash its long strings`
      throw new TroupeError('INVALID_KEY', message)
    }
  }
  return hex
}

function encodePart(part: unknown): string | undefined {
  if (typeof part === 'boolean') return part ? '11' : '10'
  if (typeof part === 'number') return encodeNumber('20', part)
  const ms = momentMs(part)
  if (ms !== undefined) return encodeNumber('30', ms)
  if (typeof part !== 'string' || /\p{Cs}/u.test(part)) return undefined
  let hex = '40'
  for (const byte of UTF_8.encode(part)) hex += byte === 0 ? '00ff' : HEX[byte]
  return `${hex}00`
}

/** Converts a Temporal time, which cannot be sent, to the `Date` that has the same key. */
export function sendablePart<Part>(part: Part): Part | Date {
  const ms = momentMs(part)
  return ms === undefined ? part : new Date(ms)
}

function encodeNumber(type: string, value: number): string | undefined {
  if (Number.isNaN(value)) return undefined
  DOUBLE.setFloat64(0, value === 0 ? 0 : value)
  let hex = type
  for (let i = 0; i < 8; i++)
    hex += HEX[DOUBLE.getUint8(i) ^ (value < 0 ? 0xff : i === 0 ? 0x80 : 0)]
  return hex
}

function describe(value: unknown): string {
  if (value === undefined || value === null || Number.isNaN(value)) return String(value)
  if (Number.isNaN(momentMs(value))) return 'an invalid Date'
  if (typeof value === 'string' && /\p{Cs}/u.test(value)) return 'a string with a lone surrogate'
  return `a value of type ${typeof value}`
}

const UTF_8 = new TextEncoder()
const DOUBLE = new DataView(new ArrayBuffer(8))
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))
