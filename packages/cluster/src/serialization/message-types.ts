import { checkKnownOptions } from '@troupe/actor/spi'
import { clusterError, ClusterError } from '../errors.ts'

/**
 * A validator of any library that follows https://standardschema.dev (Zod, Valibot, ArkType, Yup, …).
 * An asynchronous one has 1 s, and delays the later messages of the same link.
 */
export interface StandardSchema {
  /** The properties that Standard Schema requires. */
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => StandardResult | Promise<StandardResult>
  }
}

/** A validation result: the accepted value, or the issues found. */
export type StandardResult =
  | { readonly value: unknown; readonly issues?: undefined }
  | { readonly issues: readonly StandardIssue[] }

/** One validation error. */
export interface StandardIssue {
  /** The error message. */
  readonly message: string
  /** The path to the invalid value, outermost key first. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** A custom binary encoding for one message type. Both methods throw on failure. */
export interface MessageCodec<M> {
  /** Encodes a message. The bytes are copied for sending. */
  encode(message: M): Uint8Array
  /** Decodes a message, which must have the registered `type`. `bytes` is a private copy. */
  decode(bytes: Uint8Array): M
}

/**
 * The validator and codec for one `type` of user message between nodes. Unregistered types use the default encoding,
 * without validation.
 */
export interface MessageType<M = unknown> {
  /** The messages' `type` property. */
  readonly type: string
  /**
   * Validates incoming messages, and its output is delivered. Invalid messages are dropped (InvalidMessage). An
   * asynchronous schema has 1 s for each message. Later messages on that link wait in order, up to 100,000 messages or
   * 16 MiB.
   */
  readonly schema?: StandardSchema
  /** A custom encoding, which must match on all nodes. */
  readonly codec?: MessageCodec<M>
}

/** A message encoded by its custom codec. */
export class CustomEncodedMessage {
  readonly type: string
  readonly bytes: Uint8Array

  constructor(type: string, bytes: Uint8Array) {
    this.type = type
    this.bytes = bytes
  }
}

/** Reports that an incoming message failed custom decoding or validation. Never thrown to applications. */
export class MessageRefused extends Error {
  readonly reason: 'InvalidMessage' | 'UnknownMessageType' | 'Undecodable'
  readonly messageType: string
  /** The refused message, if it could be decoded. */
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

/** The registered message types. */
export class MessageTypes {
  readonly #types = new Map<string, MessageType>()

  /** Throws INVALID_SETTING for an empty or duplicate type. */
  constructor(types: readonly MessageType[]) {
    for (const each of types) {
      if (typeof each.type !== 'string' || each.type === '' || this.#types.has(each.type)) {
        throw clusterError(
          'INVALID_SETTING',
          `messageTypes: expected each type once, got ${JSON.stringify(each.type)}`,
        )
      }
      checkKnownOptions(each, { type: true, schema: true, codec: true }, ClusterError)
      this.#types.set(each.type, each)
    }
  }

  get isEmpty(): boolean {
    return this.#types.size === 0
  }

  /** Applies the message's custom codec, if it has one. */
  encodeOutgoing(message: unknown): unknown {
    const type = this.#typeOf(message)
    if (type?.codec === undefined) return message
    const bytes = type.codec.encode(message)
    if (!(bytes instanceof Uint8Array)) {
      throw new TypeError(`the codec of ${type.type} must return a Uint8Array`)
    }
    return new CustomEncodedMessage(type.type, bytes)
  }

  /** Applies an incoming message's custom codec and schema. Throws `MessageRefused`. */
  decodeAndValidate(unpacked: unknown, validator: Validator | undefined): unknown {
    const message = unpacked instanceof CustomEncodedMessage ? this.#decode(unpacked) : unpacked
    const type = this.#typeOf(message)
    if (type?.schema === undefined || validator === undefined) return message
    return validateOrThrow(type.type, type.schema, message, validator)
  }

  #decode({ type, bytes }: CustomEncodedMessage): unknown {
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

function validateOrThrow(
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
  const issues = result.issues?.slice(0, ISSUES_MAX).map(formatIssue) ?? []
  const text = issues.join('; ').slice(0, ISSUES_LENGTH_MAX)
  throw new MessageRefused('InvalidMessage', type, text, { refused: message })
}

/** Formats an issue, such as `bids.0.cents: must be above 0`. */
function formatIssue({ message, path = [] }: StandardIssue): string {
  const keys = path.map((part) => String(typeof part === 'object' ? part.key : part))
  return keys.length === 0 ? String(message) : `${keys.join('.')}: ${message}`
}

const ISSUES_MAX = 3
const ISSUES_LENGTH_MAX = 300
