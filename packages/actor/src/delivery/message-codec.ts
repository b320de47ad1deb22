import { wrongType } from '../errors.ts'
import { jsonProblem } from '../storage/json-check.ts'
import type { Payload } from './producer-window.ts'

/** Turns messages into bytes and back. Both throw when they cannot. */
export interface MessageCodec<in out A> {
  /** The bytes of `message`. They are read before the next call, so a codec may use its buffer again. */
  encode(message: A): Uint8Array
  /** The message of these bytes. */
  decode(bytes: Uint8Array): A
}

/**
 * JSON, for plain data. Rejects what JSON would change: refs, dates, maps, bytes, NaN. A class instance
 * becomes its `toJSON()` or a plain object of its own fields. Fields that are undefined are left out.
 */
export function jsonCodec<A>(): MessageCodec<A> {
  return {
    encode: (message) => {
      const problem = jsonProblem(message, 'message', true)
      if (problem !== undefined) throw wrongType(problem)
      return new TextEncoder().encode(JSON.stringify(message))
    },
    decode: (bytes) => JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes)) as A,
  }
}

/** The bytes in text, in a `DataView` or in the `{ bytes, version }` of a persistence codec. Otherwise undefined. */
export function contentOf(encoded: unknown): Uint8Array | undefined {
  if (typeof encoded === 'string') return new TextEncoder().encode(encoded)
  if (encoded instanceof DataView)
    return new Uint8Array(encoded.buffer, encoded.byteOffset, encoded.byteLength)
  const hasBytes = typeof encoded === 'object' && encoded !== null && 'bytes' in encoded
  return hasBytes ? requireBytes(encoded.bytes) : undefined
}

/** Refuses what `new Uint8Array` would turn into no bytes: text, or the `{ bytes, version }` of a persistence codec. */
export function requireBytes(encoded: unknown): Uint8Array {
  if (encoded instanceof Uint8Array) return encoded
  const isObject = typeof encoded === 'object' && encoded !== null
  if (
    isObject &&
    ('length' in encoded || ('byteLength' in encoded && !ArrayBuffer.isView(encoded)))
  )
    return new Uint8Array(encoded as ArrayBuffer)
  throw wrongType('the codec did not return bytes; use jsonCodec of troupe/actor/delivery')
}

/** How a producer's controller cuts large messages. */
export interface Chunking<in out A> {
  /** Most bytes in one part. A message that is no larger travels as it is. */
  readonly bytesMax: number
  /** The consumer's controller needs the same one. */
  readonly codec: MessageCodec<A>
}

/** The message as it travels: in one piece, or in parts. */
export function payloadsOf<A>(message: A, chunking: Chunking<A> | undefined): Payload<A>[] {
  const whole: Payload<A>[] = [{ type: 'Whole', message }]
  if (chunking === undefined) return whole
  const { bytesMax, codec } = chunking
  const encoded = codec.encode(message)
  // A message that travels whole does not use the codec's result, so text is allowed here.
  if (encoded.length <= bytesMax) return whole
  const bytes = requireBytes(encoded)
  if (bytes.length <= bytesMax) return whole
  const count = Math.ceil(bytes.length / bytesMax)
  return Array.from({ length: count }, (_, index) => ({
    type: 'Chunk',
    index,
    isLast: index === count - 1,
    // A copy: the parts outlive each other, and a codec may use its buffer again.
    bytes: new Uint8Array(bytes.subarray(index * bytesMax, (index + 1) * bytesMax)),
  }))
}

/** The bytes of all parts of one message. */
export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0))
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
  }
  return bytes
}
