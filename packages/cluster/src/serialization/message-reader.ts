import {
  ARRAY_BUFFER,
  BIGINT,
  DATA_VIEW,
  DATE,
  ERROR,
  type FieldNames,
  RECORD,
  RECORDS_MAX,
  REGEXP,
  SET,
  TYPED_ARRAY,
  TYPED_ARRAYS,
  UINT8_ARRAY,
  UNDEFINED,
} from './message-format.ts'
import { readWtf8 } from './wtf8.ts'

/** Decodes a ref or another value of the framework; throws for an unknown tag. */
type ReadTagged = (tag: number, data: readonly unknown[]) => unknown
type ReadRecord = (reader: MessageReader) => object

interface SharedRecord {
  readonly names: FieldNames
  uses: number
  compiled: ReadRecord | undefined
}

/**
 * Decodes the messages of one link. It never reads beyond a message, allocates in proportion to its size, and
 * returns values that share no memory with the frame or with each other.
 */
export class MessageReader {
  readonly #readTagged: ReadTagged
  readonly #sharedRecords: SharedRecord[] = []
  /** Records defined by the current message. */
  #messageRecords: Map<number, FieldNames> | undefined
  #bytes: Uint8Array = NO_BYTES
  #cachedBuffer: Buffer | undefined
  #offset = 0
  #end = 0

  constructor(readTagged: ReadTagged) {
    this.#readTagged = readTagged
  }

  addSharedRecords(records: readonly FieldNames[]): void {
    if (this.#sharedRecords.length + records.length > RECORDS_MAX)
      throw new RangeError('too many records on one link')
    for (const names of records) this.#sharedRecords.push({ names, uses: 0, compiled: undefined })
  }

  /** Throws unless the bytes from `start` to `end` are exactly one value. */
  read(bytes: Uint8Array, start: number, end: number): unknown {
    this.#bytes = bytes
    this.#offset = start
    this.#end = end
    try {
      const message = this.readValue()
      if (this.#offset !== end) throw malformedError()
      return message
    } finally {
      this.#bytes = NO_BYTES
      this.#cachedBuffer = this.#messageRecords = undefined
    }
  }

  /** Reads the next value. Public so that generated record readers can call it. */
  readValue(): unknown {
    const token = this.#readByte()
    if (token < 0x40) return token
    if (token < 0x80) return this.#readRecord(this.#readRecordNumber(token))
    if (token < 0x90) return this.#readMap(token - 0x80)
    if (token < 0xa0) return this.#readArray(token - 0x90)
    if (token < 0xc0) return this.#readString(token - 0xa0)
    if (token >= 0xe0) return token - 0x100
    switch (token) {
      case 0xc0:
        return null
      case 0xc2:
        return false
      case 0xc3:
        return true
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return Buffer.from(this.#copyBytes(this.#readUint(1 << (token - 0xc4))).buffer)
      case 0xc7:
      case 0xc8:
      case 0xc9:
        return this.#readExtension(this.#readUint(1 << (token - 0xc7)))
      case 0xca:
        return this.#buffer.readFloatBE(this.#consume(4))
      case 0xcb:
        return this.#readEightBytes().getFloat64(0)
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#readUint(1 << (token - 0xcc))
      case 0xcf:
        return this.#readEightBytes().getBigUint64(0)
      case 0xd0:
        return (this.#readByte() << 24) >> 24
      case 0xd1:
        return (this.#readUint(2) << 16) >> 16
      case 0xd2:
        return this.#readUint(4) | 0
      case 0xd3:
        return this.#readEightBytes().getBigInt64(0)
      case 0xd4:
      case 0xd5:
      case 0xd6:
      case 0xd7:
      case 0xd8:
        return this.#readExtension(1 << (token - 0xd4))
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#readString(this.#readUint(1 << (token - 0xd9)))
      case 0xdc:
      case 0xdd:
        return this.#readArray(this.#readUint(2 << (token - 0xdc)))
      case 0xde:
      case 0xdf:
        return this.#readMap(this.#readUint(2 << (token - 0xde)))
      default:
        throw malformedError()
    }
  }

  /** Consumes `length` bytes and returns where they start. Every read goes through this check. */
  #consume(length: number): number {
    const start = this.#offset
    if (length > this.#end - start) throw malformedError()
    this.#offset = start + length
    return start
  }

  #readByte(): number {
    return this.#bytes[this.#consume(1)] as number
  }

  #readUint(length: number): number {
    const start = this.#consume(length)
    let value = 0
    for (let i = 0; i < length; i++) value = (value << 8) | (this.#bytes[start + i] as number)
    return value >>> 0
  }

  #readEightBytes(): DataView {
    word.setUint32(0, this.#readUint(4))
    word.setUint32(4, this.#readUint(4))
    return word
  }

  get #buffer(): Buffer {
    const bytes = this.#bytes
    return (this.#cachedBuffer ??= Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
  }

  #copyBytes(length: number): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.#bytes.subarray(this.#consume(length), this.#offset))
  }

  #readString(length: number): string {
    const start = this.#consume(length)
    const end = start + length
    if (length > SHORT_STRING) return readWtf8(this.#buffer, start, end)
    const bytes = this.#bytes
    let text = ''
    let at = start
    let bits = 0
    for (; at + 4 <= end; at += 4) {
      const a = bytes[at] as number
      const b = bytes[at + 1] as number
      const c = bytes[at + 2] as number
      const d = bytes[at + 3] as number
      bits |= a | b | c | d
      text += String.fromCharCode(a, b, c, d)
    }
    for (; at < end; at++) {
      bits |= bytes[at] as number
      text += String.fromCharCode(bytes[at] as number)
    }
    return bits < 0x80 ? text : readWtf8(this.#buffer, start, end)
  }

  #readArray(count: number): unknown[] {
    // An array that grows has room for 17 items, so short ones are created whole.
    if (count === 1) return arrayOf(this.readValue())
    if (count === 2) return arrayOf(this.readValue(), this.readValue())
    if (count === 3) return arrayOf(this.readValue(), this.readValue(), this.readValue())
    const items = arrayOf()
    for (let i = 0; i < count; i++) items.push(this.readValue())
    return items
  }

  #readMap(count: number): Map<unknown, unknown> {
    const map = new Map<unknown, unknown>()
    for (let i = 0; i < count; i++) map.set(this.readValue(), this.readValue())
    return map
  }

  #readRecordNumber(token: number): number {
    return token - 0x40 + (token < 0x60 ? 0 : this.#readByte() << 5)
  }

  #readRecord(number: number): object {
    const shared = this.#sharedRecords[number]
    if (shared === undefined) return this.#readFields(this.#messageRecords?.get(number))
    if (shared.compiled !== undefined) return shared.compiled(this)
    if (++shared.uses === USES_BEFORE_COMPILING) shared.compiled = compileRecordReader(shared.names)
    return this.#readFields(shared.names)
  }

  #readFields(names: FieldNames | undefined): object {
    if (names === undefined) throw malformedError()
    const record: Record<string, unknown> = {}
    for (let i = 0; i < names.length; i++) {
      const name = names[i] as string
      if (name in Object.prototype) defineProperty(record, name, this.readValue(), true)
      else record[name] = this.readValue()
    }
    return record
  }

  #readExtension(length: number): unknown {
    const type = this.#readByte()
    if (length === 0) throw malformedError()
    if (type === TYPED_ARRAY) return typedArray(this.#readByte(), this.#copyBytes(length - 1))
    if (type === DATE) return new Date(this.#readTimestamp(length))
    if (type === RECORD && length === 2) return this.#readFields(this.#readRecordDefinition())
    const start = this.#consume(length)
    if (type === UNDEFINED) return undefined
    if (type === BIGINT) {
      return BigInt.asIntN(
        8 * length,
        BigInt(`0x${this.#buffer.toString('hex', start, this.#offset)}`),
      )
    }
    const data = length === 1 ? this.readValue() : undefined
    if (!Array.isArray(data)) throw malformedError()
    if (type === SET) return new Set(data)
    if (type === ERROR) return errorOf(data)
    if (type === REGEXP) return new RegExp(String(data[0]), String(data[1]))
    return this.#readTagged(type, data)
  }

  #readRecordDefinition(): FieldNames {
    const number = this.#readRecordNumber(this.#readByte())
    const names = this.readValue()
    if (number < RECORDS_MAX || !Array.isArray(names)) throw malformedError()
    if (!names.every((name) => typeof name === 'string' && name.length <= 0xffff))
      throw malformedError()
    ;(this.#messageRecords ??= new Map()).set(number, names)
    return names as FieldNames
  }

  /** Reads one of MessagePack's three timestamp formats. Any other length is an invalid date. */
  #readTimestamp(length: number): number {
    if (length === 4) return this.#readUint(4) * 1_000
    if (length === 12)
      return this.#readUint(4) / 1e6 + Number(this.#readEightBytes().getBigInt64(0)) * 1_000
    if (length === 8) {
      const high = this.#readUint(4)
      return (high >>> 2) / 1e6 + ((high & 3) * 2 ** 32 + this.#readUint(4)) * 1_000
    }
    this.#consume(length)
    return Number.NaN
  }
}

/**
 * Generates a reader for one shape, whose assignments V8 can specialize. Returns undefined where code generation is
 * disabled.
 *
 * The reader has no object literal with fields. If a link's first burst waits in a mailbox during a garbage collection,
 * V8 takes all objects of such a literal for long-lived (pretenuring), which halves the link's speed permanently.
 */
function compileRecordReader(names: FieldNames): ReadRecord | undefined {
  // An assignment to `__proto__` would set the prototype, and one to `constructor` fails if the prototype is frozen.
  if (names.some((name) => name in Object.prototype)) return undefined
  const fields = names
    .map((name) => `record[${JSON.stringify(name)}] = reader.readValue();`)
    .join('')
  try {
    // oxlint-disable-next-line no-new-func, no-implied-eval
    return new Function(
      'reader',
      `'use strict'; const record = {}; ${fields} return record`,
    ) as ReadRecord
  } catch {
    return undefined
  }
}

/** Creates an array without a literal, which V8 could pretenure; see `compileRecordReader`. */
function arrayOf(...items: unknown[]): unknown[] {
  return items
}

function typedArray(kind: number, bytes: Uint8Array<ArrayBuffer>): object {
  if (kind === UINT8_ARRAY) return bytes
  if (kind === ARRAY_BUFFER) return bytes.buffer
  const Kind = kind === DATA_VIEW ? DataView : TYPED_ARRAYS[kind]
  if (Kind === undefined) throw malformedError()
  return new Kind(bytes.buffer)
}

function errorOf([name, message = '', cause, fields, errors, stack]: readonly unknown[]): Error {
  const Class = ERRORS.find((each) => each.name === name) ?? Error
  const text = String(message)
  const error = name === 'AggregateError' ? new AggregateError([], text) : new Class(text)
  if (error.name !== name) defineProperty(error, 'name', name, false)
  if (cause !== undefined) defineProperty(error, 'cause', cause, false)
  if (errors !== undefined) defineProperty(error, 'errors', errors, false)
  if (typeof stack === 'string') defineProperty(error, 'stack', stack, false)
  if (fields instanceof Map) {
    for (const [key, value] of fields)
      defineProperty(error, String(key), key === 'cause' ? cause : value, true)
  }
  return error
}

/** Unlike an assignment, this never calls a setter such as `__proto__`. */
function defineProperty(target: object, name: string, value: unknown, enumerable: boolean): void {
  Object.defineProperty(target, name, { value, enumerable, writable: true, configurable: true })
}

function malformedError(): Error {
  return new TypeError('malformed message')
}

const ERRORS = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError]
const USES_BEFORE_COMPILING = 16
/** Up to this length a loop is faster than the native decoder. */
const SHORT_STRING = 40
const NO_BYTES: Uint8Array = new Uint8Array()
const word = new DataView(new ArrayBuffer(8))
