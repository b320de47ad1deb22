import { types } from 'node:util'
import {
  ARRAY_BUFFER,
  BIGINT,
  DATA_VIEW,
  DATE,
  ERROR,
  RECORD,
  RECORDS_MAX,
  REGEXP,
  SET,
  type Tagged,
  TYPED_ARRAY,
  TYPED_ARRAYS,
  UNDEFINED,
} from './message-format.ts'
import type { RecordTable, Shape } from './record-table.ts'
import { writeWtf8 } from './wtf8.ts'

/** The per-link state and callbacks used for encoding. */
export interface WriteContext {
  readonly records: RecordTable
  /** Returns the encoded form of a ref or other framework value; undefined for any other object. */
  tagged(value: object): Tagged | undefined
  /** Called when an error's field cannot be encoded. The error is sent without it. */
  omitted(field: string, cause: unknown): void
  /** Returns the stack to send with an error. */
  stackOf?(error: Error): string | undefined
}

/** Thrown when encoding reaches the size limit. */
export class MessageTooLarge extends RangeError {
  /** A lower bound of the encoded size. */
  readonly bytes: number

  constructor(bytes: number, bytesMax: number) {
    super(`the message is larger than ${bytesMax} bytes`)
    this.bytes = bytes
  }
}

/** Thrown for a proxy that only looks like an empty object, such as the handle of an `entity()`. */
export class NotData extends TypeError {
  constructor(value: object) {
    super(`the message holds ${String(Reflect.get(value, NOT_DATA))}`)
  }
}

/** Names the property by which such a proxy says what it is, and what to send in its place. */
const NOT_DATA = Symbol.for('troupe.notData')

/**
 * Encodes `message`; the result is valid until the next call. Throws MessageTooLarge as soon as the limit is exceeded,
 * and another error for a value that cannot be encoded without losing its content.
 */
export function writeMessage(
  message: unknown,
  context: WriteContext,
  bytesMax: number,
): Uint8Array {
  // A getter or toJSON() may send a message while this one is being encoded.
  const writer = idle ?? new MessageWriter()
  idle = undefined
  try {
    return writer.write(message, context, bytesMax)
  } finally {
    idle = writer
    context.records.prune()
  }
}

let idle: MessageWriter | undefined
let scopes = 0

type Fields = Readonly<Record<string, unknown>>

class MessageWriter {
  #buffer = Buffer.alloc(8_192)
  /** Views of the buffer by length: creating one costs as much as encoding a short message. */
  #views: (Uint8Array | undefined)[] = Array.from({ length: VIEWS })
  #at = 0
  /** The offset up to which writes need no check: within the size limit, and HEADER_BYTES before the buffer's end. */
  #safeEnd = 0
  #bytesMax = 0
  /** Identifies the current set of message-local record definitions. A new scope invalidates the earlier ones. */
  #scope = 0
  #nextLocal = 0
  #omitted = 0
  readonly #openErrors: Error[] = []

  write(message: unknown, context: WriteContext, bytesMax: number): Uint8Array {
    this.#at = this.#omitted = 0
    this.#bytesMax = bytesMax
    this.#safeEnd = Math.min(bytesMax, this.#buffer.length - HEADER_BYTES)
    this.#newScope()
    this.#value(message, context, 0)
    const length = this.#at
    if (length > bytesMax) throw new MessageTooLarge(length, bytesMax)
    if (length >= VIEWS) return new Uint8Array(this.#buffer.buffer, 0, length)
    return (this.#views[length] ??= new Uint8Array(this.#buffer.buffer, 0, length))
  }

  #newScope(): void {
    this.#scope = ++scopes
    this.#nextLocal = RECORDS_MAX
  }

  /** Makes room for `bytes` and for headers. */
  #reserve(bytes: number): void {
    const end = this.#at + bytes
    if (end > this.#safeEnd) this.#grow(end)
  }

  #grow(end: number): void {
    if (end > this.#bytesMax) throw new MessageTooLarge(end, this.#bytesMax)
    this.#safeEnd = Math.min(2 * end, this.#bytesMax)
    const grown = Buffer.alloc(this.#safeEnd + HEADER_BYTES)
    this.#buffer.copy(grown, 0, 0, this.#at)
    this.#buffer = grown
    this.#views.fill(undefined)
  }

  #value(value: unknown, context: WriteContext, depth: number): void {
    this.#reserve(0)
    if (typeof value === 'string') this.#string(value)
    else if (typeof value === 'number') this.#number(value)
    else if (typeof value === 'boolean') this.#byte(value ? 0xc3 : 0xc2)
    else if (value === null) this.#byte(0xc0)
    else if (typeof value === 'object') {
      if (depth > DEPTH_MAX) throw circular()
      if (value.constructor === Object) this.#record(value, context, depth + 1)
      else if (Array.isArray(value)) this.#array(value, context, depth + 1)
      else this.#instance(value, context, depth + 1)
    } else if (value === undefined) this.#tag(UNDEFINED)
    else if (typeof value === 'bigint') this.#bigint(value)
    else throw new TypeError(`a ${typeof value} cannot be sent to another node`)
  }

  #byte(byte: number): void {
    this.#buffer[this.#at++] = byte
  }

  /** Writes a token, followed by an integer of `bytes` bytes. */
  #header(token: number, value: number, bytes: number): void {
    const buffer = this.#buffer
    let at = this.#at
    buffer[at++] = token
    for (let shift = 8 * bytes - 8; shift >= 0; shift -= 8) buffer[at++] = value >> shift
    this.#at = at
  }

  /** Writes the header of a type that has three consecutive tokens, for 8-, 16- and 32-bit sizes. */
  #sized(token: number, size: number): void {
    if (size < 0x100) this.#header(token, size, 1)
    else if (size < 0x10000) this.#header(token + 1, size, 2)
    else this.#header(token + 2, size, 4)
  }

  #count(shortToken: number, token: number, count: number): void {
    if (count < 0x10) this.#byte(shortToken + count)
    else if (count < 0x10000) this.#header(token, count, 2)
    else this.#header(token + 1, count, 4)
  }

  #tag(type: number): void {
    this.#header(0xd4, type << 8, 2)
  }

  #number(value: number): void {
    if (value >>> 0 === value && !Object.is(value, -0)) {
      if (value < 0x40) this.#byte(value)
      else this.#sized(0xcc, value)
    } else if (value < 0 && value >> 0 === value) {
      if (value >= -0x20) this.#byte(value)
      else if (value >= -0x80) this.#header(0xd0, value, 1)
      else if (value >= -0x8000) this.#header(0xd1, value, 2)
      else this.#header(0xd2, value, 4)
    } else {
      this.#byte(0xcb)
      this.#at = this.#buffer.writeDoubleBE(value, this.#at)
    }
  }

  #bigint(value: bigint): void {
    if (BigInt.asIntN(64, value) === value) {
      this.#byte(0xd3)
      this.#at = this.#buffer.writeBigInt64BE(value, this.#at)
      return
    }
    const length = (value.toString(16).length >> 1) + 1
    this.#reserve(length)
    this.#sized(0xc7, length)
    this.#byte(BIGINT)
    const digits = BigInt.asUintN(8 * length, value).toString(16)
    this.#at += this.#buffer.write(digits.padStart(2 * length, '0'), this.#at, 'hex')
  }

  #string(text: string): void {
    const { length } = text
    this.#reserve(length)
    if (length <= SHORT_STRING) {
      const buffer = this.#buffer
      let at = this.#at
      if (length >= 0x20) buffer[at++] = 0xd9
      buffer[at++] = length < 0x20 ? 0xa0 + length : length
      let bits = 0
      for (let i = 0; i < length; i++) {
        const code = text.charCodeAt(i)
        bits |= code
        buffer[at++] = code
      }
      if (bits < 0x80) {
        this.#at = at
        return
      }
    }
    const bytes = Buffer.byteLength(text)
    this.#reserve(bytes)
    if (bytes < 0x20) this.#byte(0xa0 + bytes)
    else this.#sized(0xd9, bytes)
    writeWtf8(text, this.#buffer, this.#at)
    this.#at += bytes
  }

  #array(items: readonly unknown[], context: WriteContext, depth: number): void {
    const { length } = items
    this.#count(0x90, 0xdc, length)
    for (let i = 0; i < length; i++) this.#value(items[i], context, depth)
  }

  #record(value: object, context: WriteContext, depth: number): void {
    const shape = context.records.shapeOf(value)
    if (shape.length === 0 && isOpaque(value)) throw opaque(value)
    if (shape.shared >= 0) this.#recordNumber(shape.shared)
    else if (shape.scope === this.#scope) this.#recordNumber(shape.local)
    else this.#define(shape, Object.keys(value), context.records)
    let left = shape.length
    for (const name in value) {
      if (!Object.prototype.hasOwnProperty.call(value, name)) continue
      this.#value((value as Fields)[name], context, depth)
      left--
    }
    if (left !== 0) throw changed()
  }

  #recordNumber(number: number): void {
    if (number < 32) this.#byte(0x40 + number)
    else this.#header(0x60 + (number & 0x1f), (number >> 5) - 1, 1)
  }

  #define(shape: Shape, names: readonly string[], records: RecordTable): void {
    if (records.share(shape, names)) return this.#recordNumber(shape.shared)
    if (this.#nextLocal === RECORDS_MAX + LOCAL_RECORDS_MAX) this.#newScope()
    shape.scope = this.#scope
    shape.local = this.#nextLocal++
    this.#header(0xd5, RECORD, 1)
    this.#recordNumber(shape.local)
    this.#count(0x90, 0xdc, names.length)
    for (const name of names) {
      const start = this.#at
      this.#string(name)
      if (this.#buffer[start] === 0xdb)
        throw new RangeError('a field name has 64 KiB or more; use a Map')
    }
  }

  /** Built-in types are recognized by their internal slots, which covers subclasses and other realms. */
  #instance(value: object, context: WriteContext, depth: number): void {
    if (ArrayBuffer.isView(value)) return this.#view(value)
    if (value.constructor === Date) return this.#date((value as Date).getTime())
    const tagged = context.tagged(value)
    if (tagged !== undefined) return this.#tagged(tagged, context, depth)
    const json = jsonOf(value)
    if (json !== value) this.#value(json, context, depth)
    else if (types.isMap(value)) this.#map(value as Map<unknown, unknown>, context, depth)
    else if (types.isSet(value)) {
      this.#reserve(value.size)
      this.#tagged([SET, [...value]], context, depth)
    } else if (types.isDate(value)) this.#date(value.getTime())
    else if (value instanceof Error || types.isNativeError(value))
      this.#error(value, context, depth)
    else if (types.isRegExp(value))
      this.#tagged([REGEXP, [value.source, value.flags]], context, depth)
    else if (types.isArrayBuffer(value)) this.#bytes(new Uint8Array(value), ARRAY_BUFFER)
    else if (types.isPromise(value) || types.isBoxedPrimitive(value)) throw opaque(value)
    else if (NOT_DATA in value && typeof value[NOT_DATA] === 'string') throw new NotData(value)
    else this.#record(value, context, depth)
  }

  #tagged(tagged: Tagged, context: WriteContext, depth: number): void {
    this.#tag(tagged[0])
    this.#array(tagged[1], context, depth)
  }

  #map(map: ReadonlyMap<unknown, unknown>, context: WriteContext, depth: number): void {
    let left = map.size
    this.#count(0x80, 0xde, left)
    for (const [key, value] of map) {
      this.#value(key, context, depth)
      this.#value(value, context, depth)
      left--
    }
    if (left !== 0) throw changed()
  }

  #view(view: ArrayBufferView): void {
    if (view instanceof Buffer) return this.#bytes(view, undefined)
    const kind = VIEW_KINDS.get((view as Uint8Array)[Symbol.toStringTag])
    if (kind === undefined) throw opaque(view)
    if (view instanceof Uint8Array) this.#bytes(view, kind)
    else this.#bytes(new Uint8Array(view.buffer, view.byteOffset, view.byteLength), kind)
  }

  /** `kind` is undefined for a Buffer. */
  #bytes(bytes: Uint8Array, kind: number | undefined): void {
    this.#reserve(bytes.length)
    if (kind === undefined) this.#sized(0xc4, bytes.length)
    else {
      this.#sized(0xc7, bytes.length + 1)
      this.#header(TYPED_ARRAY, kind, 1)
    }
    this.#buffer.set(bytes, this.#at)
    this.#at += bytes.length
  }

  #date(ms: number): void {
    const seconds = Math.floor(ms / 1_000)
    const nanos = (ms - seconds * 1_000) * 1_000_000
    if (Number.isNaN(ms)) this.#header(0xd4, (DATE << 8) | 0xff, 2)
    else if (seconds >>> 0 === seconds) {
      this.#byte(0xd7)
      this.#header(DATE, nanos << 2, 4)
      this.#at = this.#buffer.writeUInt32BE(seconds, this.#at)
    } else {
      this.#sized(0xc7, 12)
      this.#header(DATE, nanos, 4)
      this.#at = this.#buffer.writeBigInt64BE(BigInt(seconds), this.#at)
    }
  }

  #error(error: Error, context: WriteContext, depth: number): void {
    if (this.#openErrors.includes(error)) throw circular()
    this.#openErrors.push(error)
    try {
      const errors = Object.getOwnPropertyDescriptor(error, 'errors')
      const isAggregate = errors?.enumerable === false
      const stack = context.stackOf?.(error)
      const rest: unknown[] = isAggregate ? [errors.value] : []
      if (stack !== undefined) rest[1] = stack
      this.#tag(ERROR)
      this.#count(0x90, 0xdc, 4 + rest.length)
      for (const part of [error.name, error.message, error.cause]) this.#value(part, context, depth)
      this.#errorFields(error, context, depth)
      for (const part of rest) this.#value(part, context, depth)
    } finally {
      this.#openErrors.pop()
    }
  }

  /**
   * Writes an error's own fields, skipping unencodable ones such as sockets or callbacks, so that the failure is still
   * reported.
   */
  #errorFields(error: object, context: WriteContext, depth: number): void {
    this.#reserve(0)
    this.#header(0xde, 0, 2)
    const countAt = this.#at - 2
    let count = 0
    for (const name of Object.keys(error)) {
      const start = this.#at
      try {
        this.#string(name)
        // The cause is written already; its entry only marks it as enumerable.
        this.#value(name === 'cause' ? null : (error as Fields)[name], context, depth)
        count++
      } catch (cause) {
        if (++this.#omitted > OMITTED_MAX) throw cause
        this.#at = start
        this.#newScope()
        context.omitted(name, cause)
      }
    }
    this.#buffer.writeUInt16BE(count, countAt)
  }
}

/** Calls a `toJSON` defined by the application or a library. Returns `value` if there is none. */
function jsonOf(value: object): unknown {
  const { toJSON } = value as Fields
  if (typeof toJSON !== 'function') return value
  const prototype = Object.getPrototypeOf(value) as object | null
  // Ignore `toJSON` on a plain object, or on a direct instance of a built-in class, whose prototype may have been
  // patched.
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return value
  if (/^(?:Map|Set|Error|RegExp|Date)$/.test(prototype.constructor.name)) return value
  return toJSON === Date.prototype.toJSON ? value : toJSON.call(value)
}

/** Whether an object without fields has content in internal slots or private fields. */
function isOpaque(value: object): boolean {
  if (Symbol.toStringTag in value || Symbol.iterator in value) return true
  let prototype = Object.getPrototypeOf(value) as object | null
  while (prototype !== null && Object.getPrototypeOf(prototype) !== null) {
    const members = Object.values(Object.getOwnPropertyDescriptors(prototype))
    // Private fields cannot be reflected on; only the source of the class shows them.
    if (members.some((each) => 'get' in each) || String(prototype.constructor).includes('this.#'))
      return true
    prototype = Object.getPrototypeOf(prototype) as object | null
  }
  return false
}

function opaque(value: object): Error {
  const name = String(Reflect.get(value, Symbol.toStringTag) ?? value.constructor?.name)
  const action = types.isPromise(value) ? 'await it' : 'convert it to plain data'
  return new TypeError(
    `an instance of ${name} would reach another node without its content; ${action} first`,
  )
}

function circular(): Error {
  return new RangeError(
    `the message has a circular reference or is nested more than ${DEPTH_MAX} levels deep`,
  )
}

function changed(): Error {
  return new TypeError('a getter changed the message while it was being encoded')
}

const VIEW_KINDS: ReadonlyMap<string, number> = new Map([
  ...TYPED_ARRAYS.map(({ name }, kind) => [name, kind] as const),
  ['DataView', DATA_VIEW],
])
/** Spare bytes at the buffer's end, more than the headers written between two `#reserve` calls. */
const HEADER_BYTES = 32
const VIEWS = 256
/** Up to this length a loop is faster than the native encoder. */
const SHORT_STRING = 64
const LOCAL_RECORDS_MAX = 512
const DEPTH_MAX = 1_500
/** The most error fields omitted from one message, which bounds the wasted encoding work. */
const OMITTED_MAX = 64
