import { typeOf, Undelivered } from '@troupe/actor/spi'
import { type Codec, decode, encode } from '@troupe/crdt/wire'
import { BatchWriter, type MessageContext } from './batch.ts'
import { MessageTooLarge } from '../serialization/message-writer.ts'
import { PayloadCodec, type RefTranslator } from '../serialization/payload-codec.ts'
import type { LinkEnvironment } from './environment.ts'
import { dropPost, type Post } from './post.ts'
import { FEATURES, FRAME_BYTES_MAX, type Protocol, ROOM_FOR_NAMES } from './protocol.ts'
import type { RemoteRef } from '../remote/remote-ref.ts'

/**
 * Turns messages into bytes. A message that cannot be encoded, or is too large, is dropped with its
 * reason; those before and after it are not concerned.
 */
export class MessageEncoder {
  readonly payload: PayloadCodec
  readonly #env: LinkEnvironment
  readonly #messageBytesMax: number
  readonly #postBytesMax: number
  readonly #codecs = new Map<Protocol<unknown>, Codec<unknown>>()

  /** `messageBytesMax`: for messages of users; services cut their own, and may fill a frame. */
  constructor(env: LinkEnvironment, payload: PayloadCodec, messageBytesMax: number) {
    this.#env = env
    this.payload = payload
    this.#messageBytesMax = messageBytesMax
    this.#postBytesMax = FRAME_BYTES_MAX - env.settings.batchBytes - ROOM_FOR_NAMES
    payload.nestedBytesMax = this.#postBytesMax
  }

  /** The bytes are good until the next call; undefined when the message was dropped. */
  tell(ref: RemoteRef, message: unknown): Uint8Array | undefined {
    try {
      return this.payload.pack(message, this.#messageBytesMax)
    } catch (error) {
      const fields = { recipient: ref.path, messageType: typeOf(message) }
      const reason = this.#failed(fields, error, this.#messageBytesMax)
      this.#env.drop(message, ref, reason)
      if (ref.isQuestion && !(message instanceof Undelivered)) {
        const cause = reason === 'MessageTooLarge' ? 'ReplyTooLarge' : 'ReplyNotSerializable'
        ref.tell(new Undelivered(ref.localPath, cause))
      }
      return undefined
    }
  }

  /** The same for a message of a service. */
  post(post: Post): Uint8Array | undefined {
    const { protocol, message } = post
    const bytesMax = this.#postBytesMax
    try {
      const bytes = encode(this.#codecOf(protocol), message)
      if (bytes.length > bytesMax) throw new MessageTooLarge(bytes.length, bytesMax)
      return bytes
    } catch (error) {
      dropPost(this.#env, post, message, this.#failed({ protocol: protocol.name }, error, bytesMax))
      return undefined
    }
  }

  /** The message of a service that stands in its bytes. */
  read(protocol: Protocol<unknown>, bytes: Uint8Array): unknown {
    return decode(this.#codecOf(protocol), bytes)
  }

  #codecOf(protocol: Protocol<unknown>): Codec<unknown> {
    let codec = this.#codecs.get(protocol)
    if (codec === undefined) {
      codec = protocol.codec(this.payload)
      this.#codecs.set(protocol, codec)
    }
    return codec
  }

  /** Logs the failure and returns the reason for the dead letter. */
  #failed(fields: object, error: unknown, bytesMax: number): string {
    if (error instanceof MessageTooLarge) {
      this.#env.sparingLog.warn(
        { ...fields, bytes: error.bytes, bytesMax },
        'message too large for the link',
      )
      return 'MessageTooLarge'
    }
    this.#env.sparingLog.warn({ ...fields, err: error }, 'message could not be encoded')
    return 'NotSerializable'
  }
}

/** Turns messages into the next frame of one open link. */
export class LinkEncoder {
  readonly batch: BatchWriter = new BatchWriter()
  readonly #messages: MessageEncoder
  readonly #payload: PayloadCodec
  readonly #features: number
  readonly #hasContext: boolean
  /** How protocols are named in a batch: made once, for a new text has to be read to be looked up. */
  readonly #targets = new Map<Protocol<unknown>, string>()

  /** `features`: those that both ends of the link have. */
  constructor(
    env: LinkEnvironment,
    refs: RefTranslator,
    features: number,
    messageBytesMax: number = env.settings.messageBytesMax,
  ) {
    this.#payload = new PayloadCodec(refs)
    this.#messages = new MessageEncoder(env, this.#payload, messageBytesMax)
    this.#features = features
    this.#hasContext = (features & FEATURES.MessageContext) !== 0
  }

  /** True when the message is in the batch. */
  tell(ref: RemoteRef, message: unknown, context?: MessageContext): boolean {
    const bytes = this.#messages.tell(ref, message)
    if (bytes === undefined) return false
    this.#addRecords()
    this.addTold(ref, bytes, context)
    return true
  }

  /** The same for a message that is encoded already, and stands for itself. */
  addTold(ref: RemoteRef, bytes: Uint8Array, context?: MessageContext): void {
    const carried = this.#hasContext ? context : undefined
    if (ref.isTemporary) this.batch.addOnce(ref.target, bytes, carried)
    else this.batch.add(ref.target, bytes, carried)
  }

  /** For a message of a service. */
  post(post: Post): boolean {
    const bytes = this.#messages.post(post)
    // Also of one that does not go: the next message may use what was learnt from it.
    this.#addRecords()
    if (bytes === undefined) return false
    this.addPosted(post, bytes)
    return true
  }

  /** The same for one that is encoded already. */
  addPosted({ protocol, context }: Post, bytes: Uint8Array): void {
    let target = this.#targets.get(protocol)
    if (target === undefined) this.#targets.set(protocol, (target = `p${protocol.name}`))
    const { fallback } = protocol
    const isLacking = fallback !== undefined && (this.#features & FEATURES[fallback.feature]) === 0
    const sent = isLacking ? fallback.rewrite(bytes) : bytes
    this.batch.add(target, sent, this.#hasContext ? context : undefined)
  }

  #addRecords(): void {
    const news = this.#payload.takeNewRecords()
    if (news !== undefined) this.batch.addRecords(news)
  }
}
