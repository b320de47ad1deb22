import { checkNames } from '@troupe/actor/spi'
import { clusterError, ClusterError } from '../errors.ts'

/**
 * A validator of any library that follows https://standardschema.dev (Zod, Valibot, ArkType, Yup, …).
 * An asynchronous one has 1 s, and delays the later messages of the same link.
 */
export interface StandardSchema {
  /** What the specification asks of a validator. */
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => StandardResult | Promise<StandardResult>
  }
}

/** What a validator says: the value to go on with, or what is wrong with it. */
export type StandardResult =
  | { readonly value: unknown; readonly issues?: undefined }
  | { readonly issues: readonly StandardIssue[] }

/** One thing that is wrong with a value. */
export interface StandardIssue {
  /** What is wrong, in words. */
  readonly message: string
  /** Where, from the outside in: keys, or objects that have one. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** Bytes of one's own for messages of one type, instead of the general form. Both throw when they cannot. */
export interface MessageCodec<M> {
  /** The bytes of a message; a copy is sent. */
  encode(message: M): Uint8Array
  /** The message in `bytes`, with the same `type`. The bytes are a private copy. */
  decode(bytes: Uint8Array): M
}

/**
 * What a node knows of messages of users with that `type`, for those that come from other nodes.
 * Messages of types that nobody has registered travel as they are.
 */
export interface MessageType<M = unknown> {
  /** The value of their property `type`. */
  readonly type: string
  /** What arrives is handed on as this returns it; what it refuses is dropped (InvalidMessage). */
  readonly schema?: StandardSchema
  /** Must be the same on all nodes. */
  readonly codec?: MessageCodec<M>
}

/** A message in the form of its own codec. */
export class CodedMessage {
  readonly type: string
  readonly bytes: Uint8Array

  constructor(type: string, bytes: Uint8Array) {
    this.type = type
    this.bytes = bytes
  }
}

/** Why a message of a known type was not taken. Internal: it never leaves the links. */
export class MessageRefused extends Error {
  readonly reason: 'InvalidMessage' | 'UnknownMessageType' | 'Undecodable'
  readonly messageType: string
  /** What was refused, as far as it could be read. */
  readonly refused: unknown

  constructor(
    reason: MessageRefused['reason'],
    messageType: string,
    message: string,
    options?: { readonly cause?: unknown; readonly refused?: unknown },
  ) {
    super(message, options)
    this.reason = reason
    this.messageType = messageType
    this.refused = options?.refused
  }
}

/** Interrupts decoding until an asynchronous validator has finished. Internal: see ValidationQueue. */
export class ValidationPending extends Error {}

/** Runs schemas for one link. */
export interface Validator {
  validate(schema: StandardSchema, message: unknown): StandardResult
}

/** All that were registered. */
export class MessageTypes {
  readonly #types = new Map<string, MessageType>()

  /** Throws INVALID_SETTING when two are of the same type. */
  constructor(types: readonly MessageType[]) {
    for (const each of types) {
      if (typeof each.type !== 'string' || each.type === '' || this.#types.has(each.type)) {
        throw clusterError(
          'INVALID_SETTING',
          `messageTypes: expected each type once, got ${JSON.stringify(each.type)}`,
        )
      }
      checkNames(each, { type: true, schema: true, codec: true }, ClusterError)
      this.#types.set(each.type, each)
    }
  }

  get isEmpty(): boolean {
    return this.#types.size === 0
  }

  /** What is to be packed for `message`: itself, or what its codec makes of it. */
  outgoing(message: unknown): unknown {
    const type = this.#typeOf(message)
    if (type?.codec === undefined) return message
    const bytes = type.codec.encode(message)
    if (!(bytes instanceof Uint8Array)) {
      throw new TypeError(`the codec of ${type.type} must return a Uint8Array`)
    }
    return new CodedMessage(type.type, bytes)
  }

  /** The message to hand on for what was unpacked. Throws a MessageRefused. */
  incoming(unpacked: unknown, validator: Validator | undefined): unknown {
    const message = unpacked instanceof CodedMessage ? this.#decoded(unpacked) : unpacked
    const type = this.#typeOf(message)
    if (type?.schema === undefined || validator === undefined) return message
    return validated(type.type, type.schema, message, validator)
  }

  #decoded({ type, bytes }: CodedMessage): unknown {
    const codec = this.#types.get(type)?.codec
    if (codec === undefined) {
      throw new MessageRefused('UnknownMessageType', type, `no codec for ${type} on this node`)
    }
    let message: unknown
    try {
      message = codec.decode(bytes)
    } catch (cause) {
      throw new MessageRefused('Undecodable', type, `the codec of ${type} failed`, { cause })
    }
    if (this.#typeOf(message)?.type !== type) {
      throw new MessageRefused(
        'Undecodable',
        type,
        `the codec of ${type} decoded a message of a different type`,
      )
    }
    return message
  }

  #typeOf(message: unknown): MessageType | undefined {
    if (typeof message !== 'object' || message === null) return undefined
    const { type } = message as { readonly type?: unknown }
    return typeof type === 'string' ? this.#types.get(type) : undefined
  }
}

function validated(
  type: string,
  schema: StandardSchema,
  message: unknown,
  validator: Validator,
): unknown {
  let result: StandardResult
  try {
    result = validator.validate(schema, message)
  } catch (cause) {
    if (cause instanceof ValidationPending) throw cause
    const options = { cause, refused: message }
    throw new MessageRefused('InvalidMessage', type, 'its validator failed', options)
  }
  if (result.issues === undefined && result.value !== undefined) return result.value
  const issues = result.issues?.slice(0, ISSUES_MAX).map(textOf) ?? []
  const text = issues.join('; ').slice(0, ISSUES_LENGTH_MAX)
  throw new MessageRefused('InvalidMessage', type, text, { refused: message })
}

/** `bids.0.cents: must be above 0` */
function textOf({ message, path = [] }: StandardIssue): string {
  const keys = path.map((part) => String(typeof part === 'object' ? part.key : part))
  return keys.length === 0 ? String(message) : `${keys.join('.')}: ${message}`
}

const ISSUES_MAX = 3
const ISSUES_LENGTH_MAX = 300
