import { notEncodable } from './wire-error.ts'

/**
 * A growable byte buffer. Integers are varints: seven bits per byte, low bits first. Strings and byte arrays are
 * length-prefixed. `reset` reuses the buffer without allocating.
 */
export class ByteWriter {
  #buffer: Uint8Array<ArrayBuffer>
  #dataView: DataView<ArrayBuffer> | undefined
  #length = 0

  /** Allocates `capacity` bytes. The buffer doubles when full. */
  constructor(capacity: number = CAPACITY) {
    this.#buffer = new Uint8Array(capacity)
  }

  /** Bytes written so far. */
  get length(): number {
    return this.#length
  }

  /** The buffer's allocated size in bytes. */
  get capacity(): number {
    return this.#buffer.length
  }

  /** Writes an integer from 0 to 2^53 - 1. Throws `NOT_ENCODABLE` for anything else. */
  uint(value: number): void {
    if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER && Math.floor(value) === value)) {
      throw notEncodable(`expected an integer from 0 to 2^53 - 1, got ${value}`)
    }
    if (this.#length + UINT_BYTES_MAX > this.#buffer.length) this.#grow(UINT_BYTES_MAX)
    const buffer = this.#buffer
    let at = this.#length
    let rest = value
    if (rest > 0x7fffffff) {
      // Split large values, such as timestamps, to use the much faster 32-bit arithmetic.
      const high = Math.floor(rest / 0x1000_0000)
      const low = rest - high * 0x1000_0000
      buffer[at++] = (low & 0x7f) | 0x80
      buffer[at++] = ((low >>> 7) & 0x7f) | 0x80
      buffer[at++] = ((low >>> 14) & 0x7f) | 0x80
      buffer[at++] = (low >>> 21) | 0x80
      rest = high
    }
    while (rest > 0x7f) {
      buffer[at++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    buffer[at++] = rest
    this.#length = at
  }

  /** Writes an integer of magnitude below 2^52. Zigzag encoding keeps small negative numbers short. */
  int(value: number): void {
    if (!(Math.abs(value) < INT_LIMIT)) {
      throw notEncodable(`expected an integer between -2^52 and 2^52, got ${value}`)
    }
    this.uint(value < 0 ? -2 * value - 1 : 2 * value)
  }

  /** Writes one byte, 0 to 255. */
  byte(value: number): void {
    if (this.#length === this.#buffer.length) this.#grow(1)
    this.#buffer[this.#length++] = value
  }

  /** Writes a 64-bit float, in big-endian order. */
  float(value: number): void {
    if (this.#length + 8 > this.#buffer.length) this.#grow(8)
    this.dataView.setFloat64(this.#length, value)
    this.#length += 8
  }

  /** Writes a string as UTF-8. Throws `NOT_ENCODABLE` for a lone surrogate, which would not round-trip. */
  string(value: string): void {
    const { length } = value
    if (length <= SHORT_TEXT) {
      if (this.#length + 1 + length > this.#buffer.length) this.#grow(1 + length)
      if (this.#shortAscii(value, this.#length, length)) return
    }
    if (!isWellFormed(value))
      throw notEncodable('a string with a lone surrogate; use toWellFormed()')
    const room = UINT_BYTES_MAX + 3 * length
    if (this.#length + room > this.#buffer.length) this.#grow(room)
    // The byte length is unknown until after encoding, so size the length prefix for ASCII.
    const start = this.#length
    const guessed = uintBytes(length)
    const { written } = encoder.encodeInto(value, this.#buffer.subarray(start + guessed))
    const needed = uintBytes(written)
    if (needed !== guessed) {
      this.#buffer.copyWithin(start + needed, start + guessed, start + guessed + written)
    }
    this.uint(written)
    this.#length = start + needed + written
  }

  /** Writes a tag byte and a string in one call, for speed. */
  byteAndString(byte: number, value: string): void {
    const { length } = value
    if (this.#length + 2 + length > this.#buffer.length) this.#grow(2 + length)
    const start = this.#length
    this.#buffer[start] = byte
    if (length > SHORT_TEXT || !this.#shortAscii(value, start + 1, length)) {
      this.#length = start + 1
      this.string(value)
    }
  }

  /** Writes a tag byte and an unchecked integer from 0 to 2^31 - 1. */
  byteAndSmallUint(byte: number, value: number): void {
    if (this.#length + 1 + UINT_BYTES_MAX > this.#buffer.length) this.#grow(1 + UINT_BYTES_MAX)
    const buffer = this.#buffer
    let at = this.#length
    buffer[at++] = byte
    let rest = value
    while (rest > 0x7f) {
      buffer[at++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    buffer[at++] = rest
    this.#length = at
  }

  /** Writes length-prefixed bytes. */
  bytes(value: Uint8Array): void {
    this.uint(value.length)
    this.raw(value)
  }

  /** Writes bytes without a length prefix. */
  raw(value: Uint8Array): void {
    if (this.#length + value.length > this.#buffer.length) this.#grow(value.length)
    this.#buffer.set(value, this.#length)
    this.#length += value.length
  }

  /** Returns the buffer for direct writing, with `bytes` free at offset `length`. Commit with `writtenTo`. */
  room(bytes: number): Uint8Array {
    if (this.#length + bytes > this.#buffer.length) this.#grow(bytes)
    return this.#buffer
  }

  /** Commits the bytes written since `room`, up to offset `end`. */
  writtenTo(end: number): void {
    this.#length = end
  }

  /**
   * Returns the buffer for direct writing, with `room` bytes free at offset `length + 1`. The bytes count only once
   * `closeBytes` adds their length prefix.
   */
  openBytes(room: number): Uint8Array {
    const needed = UINT_BYTES_MAX + room
    if (this.#length + needed > this.#buffer.length) this.#grow(needed)
    return this.#buffer
  }

  /** Commits the bytes written since `openBytes`, up to offset `end`. */
  closeBytes(end: number): void {
    const start = this.#length + 1
    const length = end - start
    if (length > 0x7f) this.#buffer.copyWithin(this.#length + uintBytes(length), start, end)
    this.uint(length)
    this.#length += length
  }

  /** Returns a view from `start` to `end`, valid until the next write. */
  view(start = 0, end: number = this.#length): Uint8Array {
    return this.#buffer.subarray(start, end)
  }

  /** A view of the whole buffer, including unused space, valid until the next write. */
  get dataView(): DataView {
    return (this.#dataView ??= new DataView(this.#buffer.buffer))
  }

  /** Returns a copy of everything written. */
  finish(): Uint8Array {
    return this.#buffer.slice(0, this.#length)
  }

  /** Truncates the output to `length` bytes. */
  reset(length = 0): void {
    this.#length = Math.min(length, this.#length)
  }

  /** Writes an ASCII string at offset `at`, or returns false for other text. The caller must reserve space. */
  #shortAscii(value: string, at: number, length: number): boolean {
    const buffer = this.#buffer
    const start = at + 1
    buffer[at] = length
    for (let index = 0; index < length; index++) {
      const code = value.charCodeAt(index)
      if (code > 0x7f) return false
      buffer[start + index] = code
    }
    this.#length = start + length
    return true
  }

  #grow(room: number): void {
    const grown = new Uint8Array(Math.max(this.#buffer.length * 2, this.#length + room))
    grown.set(this.#buffer.subarray(0, this.#length))
    this.#buffer = grown
    this.#dataView = undefined
  }
}

/** Returns whether `text` has no lone surrogates. Takes constant time for Latin-1 strings. */
export function isWellFormed(text: string): boolean {
  return (text as string & { isWellFormed(): boolean }).isWellFormed()
}

function uintBytes(value: number): number {
  let bytes = 1
  for (let rest = value; rest > 0x7f; rest = Math.floor(rest / 0x80)) bytes++
  return bytes
}

const encoder = new TextEncoder()
const CAPACITY = 256
/** Up to this length, a loop is faster than `TextEncoder`, and the length prefix is one byte. */
const SHORT_TEXT = 64
const UINT_BYTES_MAX = 8
const INT_LIMIT = 2 ** 52
