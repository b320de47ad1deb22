import { malformed } from './wire-error.ts'

/**
 * Reads the format of `ByteWriter` from untrusted bytes. Lengths are checked against the remaining input before any
 * allocation. Each number has exactly one encoding, so values can be compared by their bytes. Invalid input throws a
 * `WireError` with code `MALFORMED`.
 */
export class ByteReader {
  readonly #bytes: Uint8Array
  #position = 0
  #dataView: DataView | undefined

  /** Wraps `bytes` without copying. Returned views share their memory. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  /** The number of unread bytes. */
  get remaining(): number {
    return this.#bytes.length - this.#position
  }

  /** The offset of the next byte in the input. */
  get position(): number {
    return this.#position
  }

  /** A view of the entire input. */
  get dataView(): DataView {
    const bytes = this.#bytes
    return (this.#dataView ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength))
  }

  /** Reads a variable-length integer from 0 to `max`. */
  uint(max: number = Number.MAX_SAFE_INTEGER): number {
    const bytes = this.#bytes
    let at = this.#position
    let byte = bytes[at++]
    if (byte === undefined) throw cutOff()
    let value = byte & 0x7f
    let scale = 1
    for (let count = 1; byte > 0x7f; count++) {
      byte = bytes[at++]
      if (byte === undefined) throw cutOff()
      if (byte === 0) throw malformed('a number is longer than it must be')
      if (count === UINT_BYTES_MAX) throw malformed('a number is larger than 2^53 - 1')
      scale *= 0x80
      value += (byte & 0x7f) * scale
    }
    if (value > max) throw malformed(`expected a number up to ${max}, got ${value}`)
    this.#position = at
    return value
  }

  /** Reads a signed, zigzag-encoded integer. */
  int(): number {
    const value = this.uint()
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  /** Reads one byte, from 0 to 255. */
  byte(): number {
    const byte = this.#bytes[this.#position]
    if (byte === undefined) throw cutOff()
    this.#position++
    return byte
  }

  /** Reads a 64-bit float, which may be NaN or infinite. */
  float(): number {
    if (this.remaining < 8) throw cutOff()
    const value = this.dataView.getFloat64(this.#position)
    this.#position += 8
    return value
  }

  /** Reads a UTF-8 string of at most `maxBytes` bytes. */
  string(maxBytes: number = Number.MAX_SAFE_INTEGER): string {
    const length = this.#length(maxBytes)
    const start = this.#position
    this.#position += length
    if (length > SHARED_TEXT) return this.#text(start, length)
    const bytes = this.#bytes
    let hash = length
    for (let i = 0; i < length; i++)
      hash = Math.imul(hash ^ (bytes[start + i] as number), 0x01000193)
    const place = Math.imul(hash, 0x85ebca6b) >>> (32 - RECENT_BITS)
    const known = recent[place] as string
    let same = 0
    if (known.length === length)
      while (same < length && known.charCodeAt(same) === bytes[start + same]) same++
    if (same === known.length && same === length) return known
    const text = this.#text(start, length)
    // Cache only ASCII, because the lookup compares characters with bytes.
    if (text.length === length) recent[place] = text
    return text
  }

  #text(start: number, length: number): string {
    if (length <= SHORT_TEXT) {
      const text = this.#shortAscii(start, length)
      if (text !== undefined) return text
    }
    try {
      return decoder.decode(this.#bytes.subarray(start, start + length))
    } catch {
      throw malformed('a string is not valid UTF-8')
    }
  }

  /** Reads length-prefixed bytes into a copy. */
  bytes(maxBytes: number = Number.MAX_SAFE_INTEGER): Uint8Array {
    // Keeps the class of the input. A Buffer's own `slice` would share its memory.
    return Uint8Array.prototype.slice.call(this.raw(this.#length(maxBytes)))
  }

  /** Reads length-prefixed bytes as a view that shares the input's memory. */
  view(maxBytes: number = Number.MAX_SAFE_INTEGER): Uint8Array {
    return this.raw(this.#length(maxBytes))
  }

  /** Reads `length` bytes without copying. */
  raw(length: number): Uint8Array {
    if (length > this.remaining) throw cutOff()
    const start = this.#position
    this.#position += length
    return this.#bytes.subarray(start, start + length)
  }

  /** Skips length-prefixed bytes, and returns their length. */
  skip(maxBytes: number = Number.MAX_SAFE_INTEGER): number {
    const length = this.#length(maxBytes)
    this.#position += length
    return length
  }

  /** Skips the next bytes only if they equal `expected`. Returns whether they did. */
  skipIf(expected: Uint8Array): boolean {
    const { length } = expected
    if (length > this.remaining) return false
    const bytes = this.#bytes
    const start = this.#position
    for (let i = 0; i < length; i++) if (bytes[start + i] !== expected[i]) return false
    this.#position += length
    return true
  }

  /** Returns the bytes read since position `start`, without copying. */
  since(start: number): Uint8Array {
    return this.#bytes.subarray(start, this.#position)
  }

  #length(maxBytes: number): number {
    const length = this.uint()
    if (length > maxBytes) throw malformed(`expected at most ${maxBytes} bytes, got ${length}`)
    if (length > this.remaining) throw cutOff()
    return length
  }

  /**
   * Decodes ASCII, or returns undefined for other text. Converts eight bytes per call, because calls dominate the cost.
   */
  #shortAscii(start: number, length: number): string | undefined {
    const bytes = this.#bytes
    const end = start + length
    let text = ''
    let at = start
    for (; at + 8 <= end; at += 8) {
      const a = bytes[at] as number
      const b = bytes[at + 1] as number
      const c = bytes[at + 2] as number
      const d = bytes[at + 3] as number
      const e = bytes[at + 4] as number
      const f = bytes[at + 5] as number
      const g = bytes[at + 6] as number
      const h = bytes[at + 7] as number
      if ((a | b | c | d | e | f | g | h) > 0x7f) return undefined
      text += String.fromCharCode(a, b, c, d, e, f, g, h)
    }
    for (; at < end; at++) {
      const byte = bytes[at] as number
      if (byte > 0x7f) return undefined
      text += String.fromCharCode(byte)
    }
    return text
  }
}

const cutOff = () => malformed('unexpected end of data')

// Keeps a leading byte order mark, and rejects invalid UTF-8.
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
/** Up to this many bytes, `#shortAscii` is faster than `TextDecoder`. */
const SHORT_TEXT = 40
/** Strings of up to this many bytes are shared through `recent`. */
const SHARED_TEXT = 128
const RECENT_BITS = 13
/** Recently read strings, by a hash of their bytes. Without it, a replica holds a copy of an id or URL for each use. */
const recent: string[] = Array.from({ length: 1 << RECENT_BITS }, () => '')
const UINT_BYTES_MAX = 8
