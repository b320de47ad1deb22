/**
 * The protocol between an edge replica and a node: one message in each binary WebSocket frame.
 *
 * After Hello and Welcome, the client opens a numbered channel for each key that it reads or writes. Only the node
 * sends CRDT state. The client sends its own counter totals, so uploads are idempotent. The client proves ownership of
 * its replica id by sending the secret whose hash is that id.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { utf8ToBytes } from '@noble/hashes/utils.js'
import { type Counts, type Crdt, formatDigest } from '@troupe/crdt'
import {
  boolean,
  bytes,
  type Codec,
  literal,
  oneOf,
  optional,
  record,
  string,
  uint,
  union,
} from '@troupe/crdt/wire'
import type { AnyKey } from '@troupe/replicator/keys'
import { EdgeError } from './errors.ts'

export const EDGE_PATH = '/_troupe/edge'
export const PROTOCOL_VERSION = 1
export const FRAME_BYTES_MAX = 16_384
export const FRAMES_PER_SECOND = 1_000
export const FRAME_BURST = 5_000
export const READS_MAX = 1_000
export const WRITES_MAX = 200
/** The highest count of one client replica in one key. Even 512 such counts sum exactly. */
export const COUNT_MAX: number = 2 ** 44

export { Close } from '../sockets/platform.ts'

/** The sync position of a client's copy of a key. */
export interface Cursor {
  /** Identifies one node's in-memory instance of the value. `changes` counts the changes of that instance only. */
  readonly epoch: string
  readonly changes: number
  /** The state's hash, comparable across nodes. Empty for derived values and partial downloads. */
  readonly digest: string
}

interface OnChannel<Type> {
  readonly type: Type
  readonly channel: number
}

interface Opening<Type> extends OnChannel<Type> {
  readonly name: string
  readonly typeName: string
}

export type ToNode =
  | { readonly type: 'Hello'; readonly version: number; readonly token: string | undefined }
  | { readonly type: 'Ping' }
  | (Opening<'OpenRead'> & { readonly cursor: Cursor | undefined })
  | (Opening<'OpenWrite'> & { readonly secret: string })
  /**
   * Uploads the client's counter total. A channel allows one upload at a time. `wasStored` means that an earlier upload
   * was confirmed.
   */
  | (OnChannel<'Write'> & { readonly total: Counts; readonly wasStored: boolean })
  | OnChannel<'Close'>

export interface Delta extends OnChannel<'Delta'> {
  /** Starts a snapshot, which replaces the client's copy once it is complete. */
  readonly isReset: boolean
  /** The encoded changes, empty if there are none. */
  readonly state: Uint8Array
  /** The new cursor and checksum, sent once the client has caught up. */
  readonly end: { readonly cursor: Cursor; readonly check: string } | undefined
}

const REFUSALS = ['FORBIDDEN', 'KEY_DELETED', 'KEY_HAS_OTHER_TYPE', 'TOO_MANY_KEYS'] as const
export type Refusal = (typeof REFUSALS)[number]

export type ToClient =
  | { readonly type: 'Welcome'; readonly version: number }
  | { readonly type: 'Pong' }
  | Delta
  | OnChannel<'Absent'>
  /** Confirms that a majority has stored the write. `held` is the node's count for this client. */
  | (OnChannel<'Stored'> & { readonly held: Counts })
  /** Reports that the cluster no longer has the client's confirmed count, for example because the key was deleted. */
  | OnChannel<'Forgotten'>
  | (OnChannel<'Refused'> & { readonly code: Refusal })

export const nameCodec: Codec<string> = string({ maxBytes: 3_000 })
export const idCodec: Codec<string> = string({ maxBytes: 200 })
export const stateCodec: Codec<Uint8Array> = bytes({ maxBytes: 2 ** 30 })
export const countsCodec: Codec<Counts> = record({
  up: uint({ max: COUNT_MAX }),
  down: uint({ max: COUNT_MAX }),
})
export const cursorCodec: Codec<Cursor> = record({
  epoch: idCodec,
  changes: uint(),
  digest: idCodec,
})

/**
 * Decoding an unsupported version throws. Hello and Welcome put the version first, because their other fields may
 * differ between versions.
 */
const version: Codec<number> = {
  write: (writer, value) => writer.uint(value),
  read(reader) {
    const value = reader.uint()
    if (value === PROTOCOL_VERSION) return value
    throw new EdgeError(
      'PROTOCOL_ERROR',
      `expected protocol version ${PROTOCOL_VERSION}, got ${value}; upgrade the older side`,
    )
  },
}
const channel = uint()
const opening = { channel, name: nameCodec, typeName: idCodec }

export const toNode: Codec<ToNode> = union<ToNode>({
  Hello: record({ type: literal('Hello'), version, token: optional(string({ maxBytes: 16_000 })) }),
  Ping: record({ type: literal('Ping') }),
  OpenRead: record({ type: literal('OpenRead'), ...opening, cursor: optional(cursorCodec) }),
  OpenWrite: record({ type: literal('OpenWrite'), ...opening, secret: idCodec }),
  Write: record({ type: literal('Write'), channel, total: countsCodec, wasStored: boolean() }),
  Close: record({ type: literal('Close'), channel }),
})

export const toClient: Codec<ToClient> = union<ToClient>({
  Welcome: record({ type: literal('Welcome'), version }),
  Pong: record({ type: literal('Pong') }),
  Delta: record({
    type: literal('Delta'),
    channel,
    isReset: boolean(),
    state: stateCodec,
    end: optional(record<NonNullable<Delta['end']>>({ cursor: cursorCodec, check: idCodec })),
  }),
  Absent: record({ type: literal('Absent'), channel }),
  Stored: record({ type: literal('Stored'), channel, held: countsCodec }),
  Forgotten: record({ type: literal('Forgotten'), channel }),
  Refused: record({ type: literal('Refused'), channel, code: oneOf(REFUSALS) }),
})

export function replicaIdOf(secret: string): string {
  return `edge-${btoa(String.fromCharCode(...sha256(utf8ToBytes(secret)).subarray(0, 12)))}`
}

/** Clients may write only GCounters and PNCounters, which keep each replica's writes separate. */
export function isWritable({ type }: AnyKey): boolean {
  return type.typeName === 'GCounter' || type.typeName === 'PNCounter'
}

export function isKey(value: unknown): value is AnyKey {
  const key = value as Partial<AnyKey> | undefined
  return typeof key?.name === 'string' && typeof key.type?.create === 'function'
}

/**
 * Returns a checksum of `value`. A mismatch shows that a client missed a removal whose tombstone has since been pruned.
 * An LWWMap's checksum is its size, because its digest depends on the node's clock.
 */
export function checkOf(value: Crdt): string {
  return value.compareRemovalsSince && 'size' in value
    ? String(value.size)
    : formatDigest(value.digest)
}

export const ZERO: Counts = { up: 0, down: 0 }

export function exceeds(a: Counts, b: Counts): boolean {
  return a.up > b.up || a.down > b.down
}
