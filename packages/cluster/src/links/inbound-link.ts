import type { Link, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { UniqueAddress } from '../node-address.ts'
import type { Delivery } from '../remote/delivery.ts'
import {
  AcceptorHandshake,
  type HandshakeResult,
  MALFORMED,
  NOT_AUTHENTIC,
  NOT_GREETED_IN_TIME,
  WRONG_ADDRESS,
} from '../security/handshake.ts'
import { FrameOpener } from '../security/secure-frames.ts'
import { PayloadCodec } from '../serialization/payload-codec.ts'
import { mayClaim } from '../transport/attested-link.ts'
import { BatchReader, sendersBeside } from './batch.ts'
import { type LinkEnvironment, linkRefused } from './environment.ts'
import { LinkPatience } from './link-patience.ts'
import {
  FEATURES,
  FRAME_BYTES_MAX,
  HANDSHAKE_FRAME_BYTES_MAX,
  LEFT,
  REMOVED,
  type StreamName,
} from './protocol.ts'
import { writeReceipt } from './link-pulse.ts'
import { ValidationQueue } from './validation-queue.ts'

/**
 * A link that a peer opened to this node. Until the peer is authenticated, only the handshake is decoded, within size
 * and time limits.
 */
export class InboundLink {
  readonly #env: LinkEnvironment
  readonly #delivery: Delivery
  readonly #link: Link
  readonly #onGreeted: (peer: UniqueAddress, features: number) => void
  readonly #onClosed: () => void
  readonly #handshake: AcceptorHandshake
  readonly #timer: TimerTask
  #peer: UniqueAddress | undefined
  #stream: StreamName | undefined
  #reader: BatchReader | undefined
  #validation: ValidationQueue | undefined
  #opener: FrameOpener | undefined
  /** The message count in the last receipt; undefined if the link has no receipts. */
  #confirmed: number | undefined
  /** Whether the last frame held a single message. */
  #wasLone = false
  #isClosed = false

  /** `onGreeted` runs when the peer has proven its identity. */
  constructor(
    env: LinkEnvironment,
    delivery: Delivery,
    link: Link,
    onGreeted: (peer: UniqueAddress, features: number) => void,
    onClosed: () => void,
  ) {
    this.#env = env
    this.#delivery = delivery
    this.#link = link
    this.#onGreeted = onGreeted
    this.#onClosed = onClosed
    this.#handshake = new AcceptorHandshake(env.identity, env.platform.random.bytes(32))
    this.#timer = timerTask(() => this.refuse(NOT_GREETED_IN_TIME, 'handshake timed out'))
    env.platform.timers.start(this.#timer, env.settings.helloTimeoutMs)
    link.attach({
      onOpen: () => {},
      onDrain: () => {},
      onFrame: (frame) => this.#onFrame(frame),
      onClose: (reason) => {
        // A connection that closes before authentication also counts as refused.
        if (!this.#isClosed && this.#peer === undefined) linkRefused(env, link.remote, reason)
        this.#end()
      },
    })
  }

  /** The peer, once authenticated. */
  get peer(): UniqueAddress | undefined {
    return this.#peer
  }

  /** The link's stream, once the peer is authenticated. */
  get stream(): StreamName | undefined {
    return this.#stream
  }

  /** Sends the peer the number of received messages, if it has grown. */
  confirm(): void {
    const messages = this.#reader?.count
    if (messages === undefined || this.#confirmed === undefined) return
    // Skip the receipt while the peer is not reading, so that the send buffer stays bounded.
    if (messages === this.#confirmed || this.#link.bufferedBytes > RECEIPTS_BYTES_MAX) return
    this.#confirmed = messages
    const receipt = writeReceipt(messages)
    this.#link.send(this.#opener === undefined ? receipt : this.#opener.sealReceipt(receipt))
  }

  /** Closes the link after a final receipt, from which the peer learns its losses. */
  close(code: number, reason: string): void {
    if (this.#isClosed) return
    this.confirm()
    this.#end()
    // `REMOVED` shuts the peer down, so it must be authenticated.
    const opener = reason === REMOVED ? this.#opener : undefined
    this.#link.close(code, opener === undefined ? reason : opener.sealReason(reason))
  }

  /** Closes the link and counts it as refused. */
  refuse(code: number, reason: string): void {
    if (this.#isClosed) return
    linkRefused(this.#env, this.#link.remote, reason)
    this.close(code, reason)
  }

  #end(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#env.platform.timers.cancel(this.#timer)
    this.#validation?.close()
    this.#onClosed()
  }

  #onFrame(frame: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#reader === undefined) this.#greet(frame)
    else this.#read(this.#reader, frame)
  }

  #greet(frame: Uint8Array): void {
    if (frame.length > HANDSHAKE_FRAME_BYTES_MAX) {
      this.refuse(MALFORMED, 'this is not a Troupe handshake')
      return
    }
    const result = this.#handshake.receive(frame)
    if (result.type === 'Send') this.#link.send(result.frame)
    else if (result.type === 'Refused') this.refuse(result.code, result.reason)
    else if (result.type === 'Accepted') this.#accepted(result)
  }

  #accepted({
    peer,
    stream,
    features,
    frameKey,
  }: HandshakeResult & { readonly type: 'Accepted' }): void {
    if (!mayClaim(this.#link, peer.address)) {
      this.refuse(WRONG_ADDRESS, `the certificate is not for the host of ${peer.address}`)
      return
    }
    if (frameKey !== undefined) this.#opener = new FrameOpener(frameKey)
    if (this.#env.quarantine.has(peer)) {
      this.refuse(NOT_AUTHENTIC, this.#env.quarantine.isHarmful(peer) ? REMOVED : LEFT)
      return
    }
    this.#env.platform.timers.cancel(this.#timer)
    if ((features & FEATURES.Receipts) !== 0) this.#confirmed = 0
    this.#peer = peer
    this.#stream = stream
    const patience = new LinkPatience()
    const refs = this.#env.translator(peer)
    if (refs.messageTypes !== undefined) {
      this.#validation = new ValidationQueue(
        this.#env.platform.timers,
        (reason, messages) => {
          this.#env.count(reason, messages)
          this.#env.sparingLog.warn(
            { from: peer.address, reason, messages },
            'messages dropped while waiting for an asynchronous validator; use a faster schema',
          )
        },
        (error) => this.#malformed(error),
      )
    }
    const payload = new PayloadCodec(refs, { validator: this.#validation })
    this.#reader = new BatchReader(
      (target) => {
        const deliver = this.#delivery.resolve(peer, target, payload, patience)
        return this.#validation?.ordered(deliver) ?? deliver
      },
      (news) => payload.learn(news),
    )
    this.#onGreeted(peer, features)
  }

  #read(reader: BatchReader, frame: Uint8Array): void {
    this.#env.counters.bytesReceived += frame.length
    this.#delivery.fence.turn()
    try {
      if (frame.length > FRAME_BYTES_MAX) throw new RangeError(`a frame of ${frame.length} bytes`)
      const opened = this.#opener === undefined ? frame : this.#opener.open(frame)
      if (opened === undefined)
        return this.refuse(NOT_AUTHENTIC, 'frame authentication (HMAC) failed')
      // On a loaded link, waiting for the other frames of this event loop iteration gives larger batches.
      if (this.#wasLone) this.#delivery.noteIo()
      const before = reader.count
      reader.read(opened, sendersBeside.get(frame))
      this.#wasLone = reader.count === before + 1
    } catch (error) {
      this.#malformed(error)
    }
  }

  /** Closes the link, because its target numbers may now be out of sync. */
  #malformed(error: unknown): void {
    this.refuse(MALFORMED, error instanceof Error ? error.message : 'malformed frame')
  }
}

const RECEIPTS_BYTES_MAX = 1_024
