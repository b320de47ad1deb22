import type { Digest } from '@troupe/crdt'
import type { Protocol } from '@troupe/cluster/spi'
import {
  boolean,
  bytes,
  type Codec,
  decode,
  encode,
  float,
  list,
  literal,
  oneOf,
  record,
  string,
  uint,
  union,
} from '@troupe/crdt/wire'
import { type CommonSettingsSaid, TELLS } from './exchange/common-settings.ts'
import { type Age, AGE_KINDS } from './housekeeping/ages.ts'
import { KEY_LENGTH_MAX } from './key.ts'
import { REFUSAL_REASONS, type RefusalReason } from './replica-table.ts'
import { MESSAGE_BYTES_LIMIT } from './settings.ts'

/** `NotStored`: it is taken, but its key is durable and the disk refused. It will be asked for again. */
export type NotTakenReason = RefusalReason | 'NotStored'

/** See `Housekeeping`. `Inactive` to `Forgotten` need the feature `ReplicaAges`, and the rest `SpentIds`. */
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

/** What replicators say to each other. The sender is known from the link. */
export type ReplicatorMessage =
  /**
   * Some changes of a key. Numbered messages are acknowledged or refused, else they come again.
   * `pieces`: how many came before this one, which is the last; 0 for nearly all.
   */
  | {
      readonly type: 'Delta'
      readonly number: number
      readonly name: string
      readonly valueType: string
      readonly pieces: number
      readonly state: Uint8Array
      /** Of the whole state, with its pieces. */
      readonly layout?: Uint8Array | undefined
    }
  /** Part of the state of the delta with this number, which is too large for one message. */
  | { readonly type: 'Piece'; readonly number: number; readonly state: Uint8Array }
  /** The key was deleted; `deletedAt`: see `Entry`. */
  | {
      readonly type: 'Deletion'
      readonly number: number
      readonly name: string
      readonly deletedAt: number
    }
  /**
   * You have everything that was here when you became a member, but for what was removed before
   * `forgottenBefore`, on the wall clock: of that nothing may be left. The rest are settings of mine, which
   * should be yours too.
   */
  | ({
      readonly type: 'Complete'
      readonly number: number
      readonly forgottenBefore: number
    } & CommonSettingsSaid)
  | { readonly type: 'Ack'; readonly numbers: readonly number[] }
  | { readonly type: 'Refused'; readonly number: number; readonly reason: NotTakenReason }
  /**
   * The digest of all I have. If you have something else, look for it. `isNew`: I have just become a
   * member, or could not take all you had then, and wait for `Complete`.
   */
  | { readonly type: 'Root'; readonly digest: Digest; readonly isNew: boolean }
  /**
   * What do you have there? Ranges of ids by their first `bits` bits; `of`: the key whose entries are
   * meant, or '' for the keys themselves.
   */
  | {
      readonly type: 'Look'
      readonly number: number
      readonly of: string
      readonly bits: number
      readonly prefixes: readonly number[]
    }
  /** So much that I divide each range into 16 parts: their digests. */
  | { readonly type: 'Parts'; readonly number: number; readonly digests: readonly number[] }
  /** This, in the first `ranges` of them: four words each, two of the id and two of the digest. */
  | {
      readonly type: 'Items'
      readonly number: number
      readonly ranges: number
      readonly items: readonly number[]
    }
  /** Send me what you have of these; two words each. */
  | { readonly type: 'Wanted'; readonly of: string; readonly ids: readonly number[] }
  /** Something on which all members have to agree, step by step; see `Housekeeping`. */
  | {
      readonly type: 'Step'
      readonly round: number
      readonly step: HousekeepingStep
      readonly names: readonly string[]
    }
  /** The step is taken here; see `StepTaken` of agreements. */
  | {
      readonly type: 'StepTaken'
      readonly round: number
      readonly refused: readonly string[]
      readonly leftOver: readonly string[]
    }
  /** What these wrote was taken over by another replica, and everybody knows: drop their names. */
  | { readonly type: 'Forget'; readonly replicas: readonly string[] }
  /** What do you have of the key? `digest`: what I have. */
  | {
      readonly type: 'Read'
      readonly id: number
      readonly name: string
      readonly digest: Digest
    }
  /** One of several parts of the answer; `parts` is known with the last one, 0 before. */
  | {
      readonly type: 'ReadPart'
      readonly id: number
      readonly part: number
      readonly parts: number
      readonly valueType: string
      readonly state: Uint8Array
      readonly layout?: Uint8Array | undefined
    }
  /** The whole answer, where no state has to be sent. `Same`: but for the oldest removals, perhaps. */
  | {
      readonly type: 'ReadAnswer'
      readonly id: number
      readonly answer: 'Same' | 'Nothing' | 'Deleted'
    }
  /** Facts for housekeeping; needs the feature `ReplicaAges`. Repeated until acknowledged, unless `number` is 0. */
  | { readonly type: 'Ages'; readonly number: number; readonly ages: readonly Age[] }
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
const age = record<Age>({ kind: oneOf(AGE_KINDS), name: ageName, ageMs: uint() })
const word = uint({ max: 0xffff_ffff })
const digest: Codec<Digest> = record<Digest>({ high: word, low: word })
/** A key's name, or '' for all keys. */
const of = string({ maxBytes: KEY_LENGTH_MAX * 4 })

/** Numbers that are random, so that shorter spellings of small ones would not help. */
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

/** Written out, because nearly all messages are deltas. Its reader also takes the layout. */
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
    // A copy, since the message may outlive its frame. Without a layout, bytes in values keep the frame's class.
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
    tells: oneOf(TELLS),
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
  Forget: record({
    type: literal('Forget'),
    replicas: list(string({ maxBytes: 64 }), { max: 10_000 }),
  }),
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

/** The layout of a state is the rest of its message. */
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
 * What waits this long for a link is of no use: whatever is not acknowledged or answered is sent again
 * anyway, and in a better version.
 */
export const replicatorProtocol: Protocol<ReplicatorMessage> = {
  name: 'replicator',
  stream: 'ordinary',
  codec: () => messageCodec,
  fallback: {
    feature: 'ValueLayouts',
    rewrite: (sent) => encode(withoutLayout, decode(messageCodec, sent)),
  },
  expiresAfterMs: 2_000,
  isRepeated: true,
}

const WORD_BYTES = 4
