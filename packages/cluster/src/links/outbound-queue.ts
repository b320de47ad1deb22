import { Undelivered } from '@troupe/actor/spi'
import type { MessageContext } from './batch.ts'
import type { LinkEnvironment } from './environment.ts'
import { MessageEncoder } from './link-encoder.ts'
import { PayloadCodec } from '../serialization/payload-codec.ts'
import { dropPost, type Post } from './post.ts'
import type { Protocol } from './protocol.ts'
import type { RemoteRef } from '../remote/remote-ref.ts'

/**
 * A queued message. It is already encoded, independently of any link, so its size is known and later mutations by the
 * sender have no effect.
 */
type Waiting =
  | {
      readonly kind: 'Tell'
      readonly ref: RemoteRef
      readonly bytes: Uint8Array
      readonly context: MessageContext | undefined
    }
  /** `bytes` is undefined for a watch message, which `SystemOutbox` keeps until it is acknowledged. */
  | { readonly kind: 'Post'; readonly post: Post; readonly bytes: Uint8Array | undefined }

/**
 * The send queue of one stream, limited by message count and by bytes, including the link's send buffer. A message that
 * does not fit, or is never sent, is dropped with a reason.
 */
export class OutboundQueue {
  readonly #env: LinkEnvironment
  readonly #messageBytesMax: number
  readonly #bytesUnderway: () => number
  #urgent: Waiting[] = []
  #others: Waiting[] = []
  #bytes = 0
  /** Encodes messages independently of any link's state. */
  #atHome: MessageEncoder | undefined
  #isClosed = false

  /** `bytesUnderway` returns the unsent bytes in the link's batch and buffer. */
  constructor(env: LinkEnvironment, messageBytesMax: number, bytesUnderway: () => number) {
    this.#env = env
    this.#messageBytesMax = messageBytesMax
    this.#bytesUnderway = bytesUnderway
  }

  get count(): number {
    return this.#urgent.length + this.#others.length
  }

  /** The total size of the queued messages. */
  get bytes(): number {
    return this.#bytes
  }

  /** Returns the first queued message of `protocol` that has `isReliable` set. */
  firstReliable<T>(protocol: Protocol<T>): T | undefined {
    for (const each of this.#others) {
      if (each.kind === 'Post' && each.post.isReliable && each.post.protocol === protocol) {
        return each.post.message as T
      }
    }
    return undefined
  }

  tell(ref: RemoteRef, message: unknown, context: MessageContext | undefined): void {
    const refusal = this.#refusalFor(message, 0)
    if (refusal !== undefined) return this.#refuse(ref, message, refusal)
    const bytes = this.#home.tell(ref, message)
    if (bytes === undefined) return
    if (this.#refusalFor(message, bytes.length) !== undefined)
      this.#refuse(ref, message, 'LinkQueueFull')
    else this.#push({ kind: 'Tell', ref, bytes: new Uint8Array(bytes), context })
  }

  #refuse(ref: RemoteRef, message: unknown, reason: string): void {
    this.#env.drop(message, ref, reason)
    if (
      this.#env.reportsDroppedReplies &&
      reason === 'LinkQueueFull' &&
      ref.isReplyRef &&
      !(message instanceof Undelivered)
    )
      this.tell(ref, new Undelivered(ref.localPath, 'ReplyDropped'), undefined)
  }

  post(post: Post): void {
    if (post.isReliable) {
      if (!this.#isClosed) this.#push({ kind: 'Post', post, bytes: undefined })
      return
    }
    const refusal = this.#refusalOf(post, 0)
    if (refusal !== undefined) {
      this.dropPost(post, post.message, refusal)
      return
    }
    const bytes = this.#home.post(post)
    if (bytes === undefined) return
    if (this.#refusalOf(post, bytes.length) !== undefined) {
      this.dropPost(post, post.message, 'LinkQueueFull')
    } else this.#push({ kind: 'Post', post: { ...post, message: undefined }, bytes: bytes.slice() })
  }

  #push(waiting: Waiting): void {
    this.#bytes += sizeOf(waiting)
    if (waiting.kind === 'Post' && waiting.post.protocol.isUrgent === true) {
      this.#urgent.push(waiting)
    } else this.#others.push(waiting)
  }

  /** Passes queued messages to `take`, urgent ones first, while `canGo` returns true. */
  takeWhile(canGo: () => boolean, take: (waiting: Waiting) => void): void {
    this.#urgent = this.#drain(this.#urgent, canGo, take)
    this.#others = this.#drain(this.#others, canGo, take)
  }

  #drain(from: Waiting[], canGo: () => boolean, take: (waiting: Waiting) => void): Waiting[] {
    let done = 0
    for (const each of from) {
      if (!canGo()) break
      done++
      this.#bytes -= sizeOf(each)
      take(each)
    }
    return done === 0 ? from : from.slice(done)
  }

  /** Removes and returns the matching messages. */
  #takeIf(isMeant: (waiting: Waiting) => boolean): readonly Waiting[] {
    const taken: Waiting[] = []
    const stays = (each: Waiting): boolean => {
      if (!isMeant(each)) return true
      taken.push(each)
      this.#bytes -= sizeOf(each)
      return false
    }
    this.#urgent = this.#urgent.filter(stays)
    this.#others = this.#others.filter(stays)
    return taken
  }

  /** Reports a queued message as lost, decoding it for the dead letter if possible. */
  drop(each: Waiting, reason: string): void {
    const { bytes } = each
    if (bytes === undefined) return
    if (each.kind === 'Tell') {
      const message = orNothing(() => this.#home.payload.unpack(bytes))
      this.#env.drop(message, each.ref, reason)
    } else {
      const message = orNothing(() => this.#home.read(each.post.protocol, bytes))
      this.dropPost(each.post, message, reason)
    }
  }

  dropPost(post: Post, message: unknown, reason: string): void {
    if (!post.isReliable) dropPost(this.#env, post, message, reason)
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

  get #home(): MessageEncoder {
    return (this.#atHome ??= new MessageEncoder(
      this.#env,
      new PayloadCodec(this.#env.homeTranslator, { isSelfContained: true }),
      this.#messageBytesMax,
    ))
  }

  /** Returns the reason, if any, to reject a message of this size. With nothing pending, any size is accepted. */
  #refusal(bytes: number): string | undefined {
    const { linkQueueMax, linkBytesMax } = this.#env.settings
    if (this.#isClosed) return 'LinkClosed'
    if (this.count >= linkQueueMax) return 'LinkQueueFull'
    const kept = this.#bytes + this.#bytesUnderway()
    const isTooMuch = bytes === 0 ? kept >= linkBytesMax : kept + bytes > linkBytesMax
    return isTooMuch && kept > 0 ? 'LinkQueueFull' : undefined
  }

  /** Applies `#refusal` to an actor's message. The notices that fail asks are small, and have as many places again. */
  #refusalFor(message: unknown, bytes: number): string | undefined {
    const { reportsDroppedReplies, settings } = this.#env
    if (!reportsDroppedReplies || !(message instanceof Undelivered) || this.#isClosed)
      return this.#refusal(bytes)
    return this.count >= 2 * settings.linkQueueMax ? 'LinkQueueFull' : undefined
  }

  /**
   * Applies `#refusal` to a service message. Urgent messages have a separate, small limit, because they quickly become
   * stale.
   */
  #refusalOf({ protocol }: Post, bytes: number): string | undefined {
    if (protocol.isUrgent !== true || this.#isClosed) return this.#refusal(bytes)
    return this.#urgent.length >= URGENT_MAX ? 'LinkQueueFull' : undefined
  }
}

export function isExpired({ protocol, postedAt }: Post, now: number): boolean {
  return protocol.expiresAfterMs !== undefined && now - postedAt > protocol.expiresAfterMs
}

/** Returns undefined if decoding fails, so that the dead letter is still reported. */
function orNothing(read: () => unknown): unknown {
  try {
    return read()
  } catch {
    return undefined
  }
}

function sizeOf({ bytes }: Waiting): number {
  return bytes?.length ?? 0
}

const URGENT_MAX = 100
