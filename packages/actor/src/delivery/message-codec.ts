import { wrongType } from '../base/errors.ts'
import { jsonProblem } from '../base/json-check.ts'
import type { Payload } from './producer-window.ts'

/** Turns messages into bytes and back. Both throw when they cannot. */
export interface MessageCodec<in out A> {
  /** Encodes `message`. The bytes are read before the next call, so a codec may reuse its buffer. */
  encode(message: A): Uint8Array
  /** Decodes a message. */
  decode(bytes: Uint8Array): A
}

/**
 * Creates a JSON codec for plain data. It rejects values that JSON would change: refs, dates, maps, bytes, NaN. A class
 * instance becomes its `toJSON()` or a plain object of its own fields. Undefined fields are omitted.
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

/**
 * Converts a codec's result to bytes. Rejects strings and `{ bytes, version }` objects, whose content `new Uint8Array`
 * would lose.
 */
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

/** Settings for splitting large messages into chunks. */
export interface Chunking<in out A> {
  /** The maximum chunk size, in bytes. Messages that fit are sent whole. */
  readonly bytesMax: number
  /** Encodes messages. The consumer's controller needs the same codec. */
  readonly codec: MessageCodec<A>
}

/** Returns the message whole, or as chunks if it exceeds `chunking.bytesMax`. */
export function payloadsOf<A>(message: A, chunking: Chunking<A> | undefined): Payload<A>[] {
  const whole: Payload<A>[] = [{ type: 'Whole', message }]
  if (chunking === undefined) return whole
  const { bytesMax, codec } = chunking
  const bytes = requireBytes(codec.encode(message))
  if (bytes.length <= bytesMax) return whole
  const count = Math.ceil(bytes.length / bytesMax)
  return Array.from({ length: count }, (_, index) => ({
    type: 'Chunk',
    index,
    isLast: index === count - 1,
    // Copy, because chunks have different lifetimes and the codec may reuse its buffer.
    bytes: new Uint8Array(bytes.subarray(index * bytesMax, (index + 1) * bytesMax)),
  }))
}

/** Concatenates a message's chunks. */
export function concatChunks(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0))
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
  }
  return bytes
}
