import type { Digest } from '@troupe/crdt'
import type { Protocol } from '@troupe/cluster/spi'
import {
  boolean,
  bytes,
  type Codec,
  float,
  list,
  literal,
  oneOf,
  record,
  string,
  uint,
  union,
} from '@troupe/crdt/wire'
import { KEY_LENGTH_MAX } from '../key-length.ts'
import { MESSAGE_BYTES_LIMIT } from '../settings.ts'
import { REFUSAL_REASONS, type RefusalReason } from '../table/replica-table.ts'
import { type SettingsReport, PUSH_TARGETS } from './common-settings.ts'
import { type EncodedFact, AGE_KINDS } from './facts.ts'

/** Why a change was refused. `NotStored` means that it was merged but not persisted, so the sender retries. */
export type NotTakenReason = RefusalReason | 'NotStored'

/**
 * The phases of garbage collection; see `Housekeeping`. `Inactive` to `Forgotten` need the feature `ReplicaAges`;
 * `Spent` and `Drop` need `SpentIds`.
 */
export type HousekeepingStep = (typeof STEPS)[number]
const STEPS = [
  'Ask',
  'Retire',
  'Release',
  'Idle',
  'Expire',
  'Inactive',
  'Forget',
  'Forgotten',
  'Spent',
  'Drop',
] as const

/** A message between replicators. The link identifies the sender. */
export type ReplicatorMessage =
  /**
   * Changes of one key, resent until acknowledged or refused. `pieces` counts the preceding `Piece` messages, usually
   * 0.
   */
  | {
      readonly type: 'Delta'
      readonly number: number
      readonly name: string
      readonly valueType: string
      readonly pieces: number
      readonly state: Uint8Array
      /** Details that the reassembled state omits, such as property order; see `LayoutWriter`. */
      readonly layout?: Uint8Array | undefined
    }
  /** Part of the state of the delta with this number, which is too large for one message. */
  | { readonly type: 'Piece'; readonly number: number; readonly state: Uint8Array }
  /** The key was deleted at wall-clock time `deletedAt` (0 if unknown). */
  | {
      readonly type: 'Deletion'
      readonly number: number
      readonly name: string
      readonly deletedAt: number
    }
  /**
   * Ends the initial sync: the receiver has all the sender's data, except possibly tombstones from before the
   * wall-clock time `forgottenBefore`. Also carries the sender's settings, to detect mismatches.
   */
  | ({
      readonly type: 'Complete'
      readonly number: number
      readonly forgottenBefore: number
    } & SettingsReport)
  | { readonly type: 'Ack'; readonly numbers: readonly number[] }
  | { readonly type: 'Refused'; readonly number: number; readonly reason: NotTakenReason }
  /**
   * The sender's root digest. On a mismatch, the receiver starts a comparison. `isNew` requests an initial sync ending
   * in `Complete`, after joining or after refusing data.
   */
  | { readonly type: 'Root'; readonly digest: Digest; readonly isNew: boolean }
  /**
   * Requests digests for the id ranges with these `bits`-bit prefixes. `of` names the key whose entries are compared,
   * or is '' to compare keys.
   */
  | {
      readonly type: 'Look'
      readonly number: number
      readonly of: string
      readonly bits: number
      readonly prefixes: readonly number[]
    }
  /** Replies to `Look` for large ranges, with the digests of 16 subranges each. */
  | { readonly type: 'Parts'; readonly number: number; readonly digests: readonly number[] }
  /**
   * Replies to `Look` with the items of the first `ranges` ranges. Each has two 32-bit words of id, then two of digest.
   */
  | {
      readonly type: 'Items'
      readonly number: number
      readonly ranges: number
      readonly items: readonly number[]
    }
  /** Requests the state of these keys or entries. Each id is two 32-bit words. */
  | { readonly type: 'Wanted'; readonly of: string; readonly ids: readonly number[] }
  /** One step of an agreement among all members; see `Housekeeping`. */
  | {
      readonly type: 'Step'
      readonly round: number
      readonly step: HousekeepingStep
      readonly names: readonly string[]
    }
  /** The reply to `Step`. */
  | {
      readonly type: 'StepTaken'
      readonly round: number
      readonly refused: readonly string[]
      readonly leftOver: readonly string[]
    }
  /** Never sent. It reserves its tag, because a message's tag on the wire is its position in the codec. */
  | { readonly type: 'Reserved' }
  /** Requests a key's state. `digest` describes the sender's own value. */
  | {
      readonly type: 'Read'
      readonly id: number
      readonly name: string
      readonly digest: Digest
    }
  /** One part of the reply to `Read`. `parts` is the total in the last part, otherwise 0. */
  | {
      readonly type: 'ReadPart'
      readonly id: number
      readonly part: number
      readonly parts: number
      readonly valueType: string
      readonly state: Uint8Array
      readonly layout?: Uint8Array | undefined
    }
  /**
   * A reply to `Read` that carries no state. `Same` means that the digests are equal, although the values may differ in
   * old tombstones, which digests omit.
   */
  | {
      readonly type: 'ReadAnswer'
      readonly id: number
      readonly answer: 'Same' | 'Nothing' | 'Deleted'
    }
  /**
   * Timestamped facts for `Housekeeping`. Requires the feature `ReplicaAges`. Resent until acknowledged, unless
   * `number` is 0.
   */
  | { readonly type: 'Ages'; readonly number: number; readonly ages: readonly EncodedFact[] }
  | { readonly type: 'AgesTaken'; readonly number: number }

/** The messages with this `type`. */
export type MessageOf<Type extends ReplicatorMessage['type']> = Extract<
  ReplicatorMessage,
  { readonly type: Type }
>

const name = string({ maxBytes: KEY_LENGTH_MAX * 4 })
const names = list(name, { max: 100_000 })
const valueType = string({ maxBytes: 200 })
const state = bytes({ maxBytes: MESSAGE_BYTES_LIMIT })
const pieces = uint({ max: 1_000 })
const ageName = string({ maxBytes: MESSAGE_BYTES_LIMIT })
const age = record<EncodedFact>({ kind: oneOf(AGE_KINDS), name: ageName, ageMs: uint() })
const word = uint({ max: 0xffff_ffff })
const digest: Codec<Digest> = record<Digest>({ high: word, low: word })
/** A key's name, or '' for all keys. */
const of = string({ maxBytes: KEY_LENGTH_MAX * 4 })

/** Encodes hashes as fixed 32-bit words, since varints would not shorten random numbers. */
const words: Codec<readonly number[]> = {
  write: (writer, values) => {
    const view = new DataView(new ArrayBuffer(values.length * WORD_BYTES))
    for (const [index, value] of values.entries()) view.setUint32(index * WORD_BYTES, value)
    writer.bytes(new Uint8Array(view.buffer))
  },
  read: (reader) => {
    const read = reader.view(MESSAGE_BYTES_LIMIT)
    const view = new DataView(read.buffer, read.byteOffset, read.byteLength)
    return Array.from({ length: Math.floor(read.length / WORD_BYTES) }, (_, index) =>
      view.getUint32(index * WORD_BYTES),
    )
  },
}

/** Specialized for speed, because nearly all messages are deltas. `read` also decodes the trailing layout. */
const delta: Codec<MessageOf<'Delta'>> = {
  write: (writer, message) => {
    writer.uint(message.number)
    name.write(writer, message.name)
    valueType.write(writer, message.valueType)
    pieces.write(writer, message.pieces)
    state.write(writer, message.state)
  },
  read: (reader) => {
    const message = {
      type: 'Delta' as const,
      number: reader.uint(),
      name: name.read(reader),
      valueType: valueType.read(reader),
      pieces: pieces.read(reader),
      state: reader.view(MESSAGE_BYTES_LIMIT),
      layout:
        reader.remaining === 0
          ? undefined
          : reader.skipIf(ZERO)
            ? NO_BYTES
            : new Uint8Array(reader.view()),
    }
    // Copy the state, since the message may outlive its frame's buffer. Without `layout`, decoded byte arrays take the
    // class of this copy, so it then keeps the frame's class, such as Buffer.
    const view = message.state
    message.state = message.layout ? new Uint8Array(view) : Uint8Array.prototype.slice.call(view)
    return message
  },
}
const ZERO = Uint8Array.of(0)
const NO_BYTES = new Uint8Array()

const withoutLayout: Codec<ReplicatorMessage> = union<ReplicatorMessage>({
  Delta: delta,
  Piece: record({ type: literal('Piece'), number: uint(), state }),
  Deletion: record({ type: literal('Deletion'), number: uint(), name, deletedAt: uint() }),
  Complete: record({
    type: literal('Complete'),
    number: uint(),
    forgottenBefore: uint(),
    tombstoneMs: float(),
    expiry: word,
    tells: oneOf(PUSH_TARGETS),
  }),
  Ack: record({ type: literal('Ack'), numbers: list(uint(), { max: 100_000 }) }),
  Refused: record({
    type: literal('Refused'),
    number: uint(),
    reason: oneOf([...REFUSAL_REASONS, 'NotStored']),
  }),
  Root: record({ type: literal('Root'), digest, isNew: boolean() }),
  Look: record({
    type: literal('Look'),
    number: uint(),
    of,
    bits: uint({ max: 32 }),
    prefixes: list(word, { max: 100_000 }),
  }),
  Parts: record({ type: literal('Parts'), number: uint(), digests: words }),
  Items: record({ type: literal('Items'), number: uint(), ranges: uint(), items: words }),
  Wanted: record({ type: literal('Wanted'), of, ids: words }),
  Step: record({ type: literal('Step'), round: uint(), step: oneOf(STEPS), names }),
  StepTaken: record({ type: literal('StepTaken'), round: uint(), refused: names, leftOver: names }),
  Reserved: record({ type: literal('Reserved') }),
  Read: record({ type: literal('Read'), id: uint(), name, digest }),
  ReadPart: record({
    type: literal('ReadPart'),
    id: uint(),
    part: uint(),
    parts: uint(),
    valueType,
    state,
  }),
  ReadAnswer: record({
    type: literal('ReadAnswer'),
    id: uint(),
    answer: oneOf(['Same', 'Nothing', 'Deleted']),
  }),
  Ages: record({
    type: literal('Ages'),
    number: uint(),
    ages: list(age, { max: 100_000 }),
  }),
  AgesTaken: record({ type: literal('AgesTaken'), number: uint() }),
})

/** Encodes a message, with any `layout` as a trailing field. */
const messageCodec: Codec<ReplicatorMessage> = {
  write: (writer, message) => {
    withoutLayout.write(writer, message)
    if ('layout' in message && message.layout !== undefined) writer.bytes(message.layout)
  },
  read: (reader) => {
    const message = withoutLayout.read(reader)
    const hasLayout = reader.remaining > 0 && message.type === 'ReadPart'
    return hasLayout ? Object.assign(message, { layout: reader.bytes() }) : message
  },
}

/**
 * The replicator's wire protocol. Queued messages expire quickly, because unacknowledged ones are resent anyway, with
 * newer data.
 */
export const replicatorProtocol: Protocol<ReplicatorMessage> = {
  name: 'replicator',
  stream: 'ordinary',
  codec: () => messageCodec,
  expiresAfterMs: 2_000,
  isRepeated: true,
}

const WORD_BYTES = 4
