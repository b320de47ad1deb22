import { type Sender, TracedContext } from '@troupe/actor/spi'
import { decode, encode, map, string } from '@troupe/crdt/wire'
import { CONTEXT_BYTES_MAX } from './batch.ts'

/**
 * Encodes an observer's message context if it is a plain object with a few short strings, such as `traceparent` and
 * `tracestate`. Any other context is process-local, and yields undefined.
 */
export function encodeContext(carried: unknown): Uint8Array | undefined {
  if (typeof carried !== 'object' || carried === null) return undefined
  const prototype: unknown = Object.getPrototypeOf(carried)
  if (prototype !== Object.prototype && prototype !== null) return undefined
  const entries = Object.entries(carried as Readonly<Record<string, unknown>>)
  if (entries.length === 0 || entries.length > ENTRIES_MAX) return undefined
  if (!entries.every(([, text]) => typeof text === 'string')) return undefined
  try {
    const bytes = encode(contextCodec, new Map(entries as [string, string][]))
    return bytes.length <= CONTEXT_BYTES_MAX ? bytes : undefined
  } catch {
    // A string is too long or not valid Unicode, so send the message without its context.
    return undefined
  }
}

/**
 * Encodes the result of an observer's `toHeaders`, omitting any header that is too long. The bytes start with the
 * marker `HEADERS`.
 */
export function encodeHeaders(headers: unknown): Uint8Array | undefined {
  if (typeof headers !== 'object' || headers === null) return undefined
  const fitting = Object.entries(headers).filter(
    ([, text]) => typeof text === 'string' && Buffer.byteLength(text) <= VALUE_BYTES_MAX,
  )
  const bytes = encodeContext(Object.fromEntries(fitting.slice(0, ENTRIES_MAX)))
  if (bytes === undefined || bytes.length === CONTEXT_BYTES_MAX) return undefined
  const marked = new Uint8Array(1 + bytes.length)
  marked[0] = HEADERS
  marked.set(bytes, 1)
  return marked
}

/** Decodes a context into an object without a prototype. Returns undefined for malformed bytes. */
export function decodeContext(bytes: Uint8Array): Readonly<Record<string, string>> | undefined {
  try {
    const record = Object.create(null) as Record<string, string>
    const entries = decode(contextCodec, bytes[0] === HEADERS ? bytes.subarray(1) : bytes)
    for (const [name, text] of entries) record[name] = text
    return record
  } catch {
    return undefined
  }
}

/** Adds the sender of a message to the observer's context, for the tracer of another process. */
export function addSender(context: Uint8Array | undefined, sender: Sender): Uint8Array | undefined {
  const { name, node, cause = '', flow = '' } = sender
  const headers = {
    ...(context && decodeContext(context)),
    [SENDER]: [node, cause, flow, name].join('\0'),
  }
  return encodeHeaders(headers) ?? context
}

/** Reverses `addSender` on a decoded context. */
export function extractSender(context: Readonly<Record<string, string>> | undefined): unknown {
  if (context?.[SENDER] === undefined) return context
  const { [SENDER]: text = '', ...others } = context
  const [node = '', cause, flow, name = ''] = text.split('\0')
  const sender = { name, node, cause: cause || undefined, flow: flow || undefined }
  return new TracedContext(sender, Object.keys(others).length > 0 ? others : undefined)
}

const SENDER = 'troupe-sender'
const HEADERS = 0x7f
const VALUE_BYTES_MAX = 512
const ENTRIES_MAX = 8
const contextCodec = map(string({ maxBytes: 64 }), string({ maxBytes: VALUE_BYTES_MAX }), {
  max: ENTRIES_MAX,
})
