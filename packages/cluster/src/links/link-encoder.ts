import { typeOf, Undelivered } from '@troupe/actor/spi'
import { ByteWriter, type Codec, decode } from '@troupe/crdt/wire'
import { BatchWriter, type MessageContext } from './batch.ts'
import { MessageTooLarge } from '../serialization/message-writer.ts'
import { PayloadCodec, type RefTranslator } from '../serialization/payload-codec.ts'
import type { LinkEnvironment } from './environment.ts'
import { dropServiceMessage, type ServiceMessage } from './service-message.ts'
import { FRAME_BYTES_MAX, type Protocol, ROOM_FOR_NAMES } from './protocol.ts'
import type { RemoteRef } from '../remote/remote-ref.ts'

/**
 * Encodes messages. One that cannot be encoded, or is too large, is dropped with a reason, without affecting the
 * others.
 */
export class MessageEncoder {
  readonly payloadCodec: PayloadCodec
  readonly #env: LinkEnvironment
  readonly #messageBytesMax: number
  readonly #serviceBytesMax: number
  readonly #codecs = new Map<Protocol<unknown>, Codec<unknown>>()

  /** `messageBytesMax` limits user messages. Services split their own messages, which may fill a frame. */
  constructor(env: LinkEnvironment, payload: PayloadCodec, messageBytesMax: number) {
    this.#env = env
    this.payloadCodec = payload
    this.#messageBytesMax = messageBytesMax
    this.#serviceBytesMax = FRAME_BYTES_MAX - env.settings.batchBytes - ROOM_FOR_NAMES
    payload.nestedBytesMax = this.#serviceBytesMax
  }

  /** Encodes a user message, or drops it and returns undefined. The bytes are valid until the next call. */
  encodeUserMessage(ref: RemoteRef, message: unknown): Uint8Array | undefined {
    try {
      return this.payloadCodec.pack(message, this.#messageBytesMax)
    } catch (error) {
      const fields = { recipient: ref.path, messageType: typeOf(message) }
      const reason = this.#logEncodingFailure(fields, error, this.#messageBytesMax)
      this.#env.drop(message, ref, reason)
      if (ref.isReplyRef && !(message instanceof Undelivered)) {
        const cause = reason === 'MessageTooLarge' ? 'ReplyTooLarge' : 'ReplyNotSerializable'
        ref.tell(new Undelivered(ref.localPath, cause))
      }
      return undefined
    }
  }

  /** Encodes a service message, or drops it and returns undefined. The bytes are valid until any encoder's next call. */
  encodeServiceMessage(post: ServiceMessage): Uint8Array | undefined {
    const { protocol, message } = post
    const bytesMax = this.#serviceBytesMax
    // A getter or toJSON() may send a message while this one is being encoded.
    const writer = idle ?? new ByteWriter()
    idle = undefined
    try {
      this.#codecOf(protocol).write(writer, message)
      if (writer.length > bytesMax) throw new MessageTooLarge(writer.length, bytesMax)
      return writer.view()
    } catch (error) {
      dropServiceMessage(
        this.#env,
        post,
        message,
        this.#logEncodingFailure({ protocol: protocol.name }, error, bytesMax),
      )
      return undefined
    } finally {
      writer.reset()
      if (writer.capacity <= IDLE_BYTES_MAX) idle = writer
    }
  }

  /** Decodes a service message. */
  decodeServiceMessage(protocol: Protocol<unknown>, bytes: Uint8Array): unknown {
    return decode(this.#codecOf(protocol), bytes)
  }

  #codecOf(protocol: Protocol<unknown>): Codec<unknown> {
    let codec = this.#codecs.get(protocol)
    if (codec === undefined) {
      codec = protocol.codec(this.payloadCodec)
      this.#codecs.set(protocol, codec)
    }
    return codec
  }

  /** Logs the failure and returns the reason for the dead letter. */
  #logEncodingFailure(fields: object, error: unknown, bytesMax: number): string {
    if (error instanceof MessageTooLarge) {
      this.#env.rateLimitedLog.warn(
        { ...fields, bytes: error.bytes, bytesMax },
        'message too large for the link',
      )
      return 'MessageTooLarge'
    }
    this.#env.rateLimitedLog.warn({ ...fields, err: error }, 'message could not be encoded')
    return 'NotSerializable'
  }
}

/** The writer whose bytes `encodeServiceMessage` returns without a copy; undefined while in use. */
let idle: ByteWriter | undefined
const IDLE_BYTES_MAX = 65_536

/** Turns messages into the next frame of one open link. */
export class LinkEncoder {
  readonly batch: BatchWriter = new BatchWriter()
  readonly #messageEncoder: MessageEncoder
  readonly #payloadCodec: PayloadCodec
  /** Each protocol's target name in a batch, cached because a new string must be hashed for every lookup. */
  readonly #targetNames = new Map<Protocol<unknown>, string>()

  constructor(
    env: LinkEnvironment,
    refs: RefTranslator,
    messageBytesMax: number = env.settings.messageBytesMax,
  ) {
    this.#payloadCodec = new PayloadCodec(refs)
    this.#messageEncoder = new MessageEncoder(env, this.#payloadCodec, messageBytesMax)
  }

  /** Adds a user message to the batch. Returns false if it was dropped. */
  addUserMessage(ref: RemoteRef, message: unknown, context?: MessageContext): boolean {
    const bytes = this.#messageEncoder.encodeUserMessage(ref, message)
    if (bytes === undefined) return false
    this.#addRecordDefinitions()
    this.addEncodedUserMessage(ref, bytes, context)
    return true
  }

  /** Adds an already encoded user message to the batch. */
  addEncodedUserMessage(ref: RemoteRef, bytes: Uint8Array, context?: MessageContext): void {
    if (ref.isTemporary) this.batch.addForSingleUseTarget(ref.nameOnLink, bytes, context)
    else this.batch.add(ref.nameOnLink, bytes, context)
  }

  /** Adds a service message to the batch. Returns false if it was dropped. */
  addServiceMessage(post: ServiceMessage): boolean {
    const bytes = this.#messageEncoder.encodeServiceMessage(post)
    // Send new record definitions even for a dropped message, because later messages may use them.
    this.#addRecordDefinitions()
    if (bytes === undefined) return false
    this.addEncodedServiceMessage(post, bytes)
    return true
  }

  /** Adds an already encoded service message to the batch. */
  addEncodedServiceMessage({ protocol, context }: ServiceMessage, bytes: Uint8Array): void {
    let target = this.#targetNames.get(protocol)
    if (target === undefined) this.#targetNames.set(protocol, (target = `p${protocol.name}`))
    this.batch.add(target, bytes, context)
  }

  #addRecordDefinitions(): void {
    const definitions = this.#payloadCodec.takeNewRecords()
    if (definitions !== undefined) this.batch.addRecordDefinitions(definitions)
  }
}
