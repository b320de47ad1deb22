import { Undelivered } from '@troupe/actor/spi'
import type { MessageContext } from './batch.ts'
import type { LinkEnvironment } from './environment.ts'
import { MessageEncoder } from './link-encoder.ts'
import { PayloadCodec } from '../serialization/payload-codec.ts'
import { dropServiceMessage, type ServiceMessage } from './service-message.ts'
import type { Protocol } from './protocol.ts'
import { type QueuedMessage, QueuedPost, QueuedTell, Slabs } from './queued-message.ts'
import type { RemoteRef } from '../remote/remote-ref.ts'

/**
 * The send queue of one stream, limited by message count and by bytes, including the link's send buffer. A message that
 * does not fit, or is never sent, is dropped with a reason.
 */
export class OutboundQueue {
  readonly #env: LinkEnvironment
  readonly #messageBytesMax: number
  readonly #unsentLinkBytes: () => number
  #urgentMessages: QueuedMessage[] = []
  #normalMessages: QueuedMessage[] = []
  #queuedBytes = 0
  readonly #slabs = new Slabs()
  #lastHeader: ServiceMessage | undefined
  /** Encodes messages independently of any link's state. */
  #cachedEncoder: MessageEncoder | undefined
  #isClosed = false

  /** `unsentLinkBytes` returns the unsent bytes in the link's batch and buffer. */
  constructor(env: LinkEnvironment, messageBytesMax: number, unsentLinkBytes: () => number) {
    this.#env = env
    this.#messageBytesMax = messageBytesMax
    this.#unsentLinkBytes = unsentLinkBytes
  }

  get count(): number {
    return this.#urgentMessages.length + this.#normalMessages.length
  }

  /** The total size of the queued messages. */
  get bytes(): number {
    return this.#queuedBytes
  }

  /** Returns the first queued message of `protocol` that has `isReliable` set. */
  firstReliable<T>(protocol: Protocol<T>): T | undefined {
    for (const each of this.#normalMessages) {
      if (each.kind === 'Post' && each.post.isReliable && each.post.protocol === protocol) {
        return each.post.message as T
      }
    }
    return undefined
  }

  addUserMessage(ref: RemoteRef, message: unknown, context: MessageContext | undefined): void {
    const refusal = this.#userDropReason(message, 0)
    if (refusal !== undefined) return this.#refuse(ref, message, refusal)
    const bytes = this.#encoder.encodeUserMessage(ref, message)
    if (bytes === undefined) return
    if (this.#userDropReason(message, bytes.length) !== undefined)
      this.#refuse(ref, message, 'LinkQueueFull')
    else this.#push(new QueuedTell(ref, context, bytes, this.#slabs))
  }

  #refuse(ref: RemoteRef, message: unknown, reason: string): void {
    this.#env.drop(message, ref, reason)
    if (reason === 'LinkQueueFull' && ref.isReplyRef && !(message instanceof Undelivered))
      this.addUserMessage(ref, new Undelivered(ref.localPath, 'ReplyDropped'), undefined)
  }

  addServiceMessage(post: ServiceMessage): void {
    if (post.isReliable) {
      if (!this.#isClosed) this.#push({ kind: 'Post', post, bytes: undefined, size: 0 })
      return
    }
    const refusal = this.#serviceDropReason(post, 0)
    if (refusal !== undefined) {
      this.dropServiceMessage(post, post.message, refusal)
      return
    }
    const bytes = this.#encoder.encodeServiceMessage(post)
    if (bytes === undefined) return
    if (this.#serviceDropReason(post, bytes.length) !== undefined) {
      this.dropServiceMessage(post, post.message, 'LinkQueueFull')
    } else this.#push(new QueuedPost(this.#headerOf(post), bytes, this.#slabs))
  }

  /** Returns `post` without its message. A run of messages that do not expire shares one header, to save memory. */
  #headerOf(post: ServiceMessage): ServiceMessage {
    const { protocol, uid, context } = post
    const last = this.#lastHeader
    const isSame = last?.protocol === protocol && last.uid === uid && last.context === context
    if (isSame && protocol.expiresAfterMs === undefined) return last
    return (this.#lastHeader = { ...post, message: undefined })
  }

  #push(waiting: QueuedMessage): void {
    this.#queuedBytes += waiting.size
    if (waiting.kind === 'Post' && waiting.post.protocol.isUrgent === true) {
      this.#urgentMessages.push(waiting)
    } else this.#normalMessages.push(waiting)
  }

  /** Passes queued messages to `take`, urgent ones first, while `canGo` returns true. */
  takeWhile(canGo: () => boolean, take: (waiting: QueuedMessage) => void): void {
    this.#urgentMessages = this.#drain(this.#urgentMessages, canGo, take)
    this.#normalMessages = this.#drain(this.#normalMessages, canGo, take)
    if (this.count === 0) this.#slabs.release()
  }

  #drain(
    from: QueuedMessage[],
    canGo: () => boolean,
    take: (waiting: QueuedMessage) => void,
  ): QueuedMessage[] {
    let done = 0
    for (const each of from) {
      if (!canGo()) break
      done++
      this.#queuedBytes -= each.size
      take(each)
    }
    return done === 0 ? from : from.slice(done)
  }

  /** Removes and returns the matching messages. */
  #takeIf(isMeant: (waiting: QueuedMessage) => boolean): readonly QueuedMessage[] {
    const taken: QueuedMessage[] = []
    const stays = (each: QueuedMessage): boolean => {
      if (!isMeant(each)) return true
      taken.push(each)
      this.#queuedBytes -= each.size
      return false
    }
    this.#urgentMessages = this.#urgentMessages.filter(stays)
    this.#normalMessages = this.#normalMessages.filter(stays)
    return taken
  }

  /** Reports a queued message as lost, decoding it for the dead letter if possible. */
  drop(each: QueuedMessage, reason: string): void {
    const { bytes } = each
    if (bytes === undefined) return
    if (each.kind === 'Tell') {
      const message = undefinedOnError(() => this.#encoder.payloadCodec.unpack(bytes))
      this.#env.drop(message, each.ref, reason)
    } else {
      const message = undefinedOnError(() =>
        this.#encoder.decodeServiceMessage(each.post.protocol, bytes),
      )
      this.dropServiceMessage(each.post, message, reason)
    }
  }

  dropServiceMessage(post: ServiceMessage, message: unknown, reason: string): void {
    if (!post.isReliable) dropServiceMessage(this.#env, post, message, reason)
  }

  dropExpired(now: number): void {
    const expired = this.#takeIf((each) => each.kind === 'Post' && isExpired(each.post, now))
    for (const each of expired) this.drop(each, 'Expired')
  }

  /** Drops all queued messages, and rejects further ones. */
  close(reason: string): void {
    this.#isClosed = true
    for (const each of this.#takeIf(() => true)) this.drop(each, reason)
  }

  get #encoder(): MessageEncoder {
    return (this.#cachedEncoder ??= new MessageEncoder(
      this.#env,
      new PayloadCodec(this.#env.queueTranslator, { isSelfContained: true }),
      this.#messageBytesMax,
    ))
  }

  /** Returns the reason, if any, to reject a message of this size. With nothing pending, any size is accepted. */
  #capacityDropReason(bytes: number): string | undefined {
    const { linkQueueMax, linkBytesMax } = this.#env.settings
    if (this.#isClosed) return 'LinkClosed'
    if (this.count >= linkQueueMax) return 'LinkQueueFull'
    const kept = this.#queuedBytes + this.#unsentLinkBytes()
    const isTooMuch = bytes === 0 ? kept >= linkBytesMax : kept + bytes > linkBytesMax
    return isTooMuch && kept > 0 ? 'LinkQueueFull' : undefined
  }

  /**
   * Applies `#capacityDropReason` to an actor's message. The notices that fail asks are small, and have as many places
   * again.
   */
  #userDropReason(message: unknown, bytes: number): string | undefined {
    if (!(message instanceof Undelivered) || this.#isClosed) return this.#capacityDropReason(bytes)
    return this.count >= 2 * this.#env.settings.linkQueueMax ? 'LinkQueueFull' : undefined
  }

  /**
   * Applies `#capacityDropReason` to a service message. Urgent messages have a separate, small limit, because they quickly
   * become stale.
   */
  #serviceDropReason({ protocol }: ServiceMessage, bytes: number): string | undefined {
    if (protocol.isUrgent !== true || this.#isClosed) return this.#capacityDropReason(bytes)
    return this.#urgentMessages.length >= URGENT_MAX ? 'LinkQueueFull' : undefined
  }
}

export function isExpired({ protocol, postedAt }: ServiceMessage, now: number): boolean {
  return protocol.expiresAfterMs !== undefined && now - postedAt > protocol.expiresAfterMs
}

/** Returns undefined if decoding fails, so that the dead letter is still reported. */
function undefinedOnError(read: () => unknown): unknown {
  try {
    return read()
  } catch {
    return undefined
  }
}

const URGENT_MAX = 100
