import type { Link, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { UniqueAddress } from '../node-address.ts'
import type { Delivery } from '../remote/delivery.ts'
import {
  AcceptorHandshake,
  type HandshakeResult,
  MALFORMED,
  NOT_AUTHENTIC,
  HANDSHAKE_TIMED_OUT,
  WRONG_ADDRESS,
} from '../security/handshake.ts'
import { FrameVerifier } from '../security/secure-frames.ts'
import { PayloadCodec } from '../serialization/payload-codec.ts'
import { mayClaimAddress } from '../transport/attested-link.ts'
import { BatchReader, type TracedFrame } from './batch.ts'
import { type LinkEnvironment, reportRefusedLink } from './environment.ts'
import { DecodeFailureLimit } from './decode-failure-limit.ts'
import {
  FRAME_BYTES_MAX,
  HANDSHAKE_FRAME_BYTES_MAX,
  LEFT,
  REMOVED,
  type StreamName,
} from './protocol.ts'
import { writeReceipt } from './link-liveness.ts'
import { ValidationQueue } from './validation-queue.ts'

/**
 * A link that a peer opened to this node. Until the peer is authenticated, only the handshake is decoded, within size
 * and time limits.
 */
export class InboundLink {
  readonly #env: LinkEnvironment
  readonly #delivery: Delivery
  readonly #link: Link
  readonly #onAuthenticated: (peer: UniqueAddress, features: number) => void
  readonly #onClosed: () => void
  readonly #handshake: AcceptorHandshake
  readonly #handshakeTimer: TimerTask
  #peer: UniqueAddress | undefined
  #stream: StreamName | undefined
  #reader: BatchReader | undefined
  #validation: ValidationQueue | undefined
  #frameVerifier: FrameVerifier | undefined
  /** The message count in the last receipt. */
  #acknowledgedCount = 0
  /** Whether the last frame held a single message. */
  #wasSingleMessageFrame = false
  #isClosed = false

  /** `onAuthenticated` runs when the peer has proven its identity. */
  constructor(
    env: LinkEnvironment,
    delivery: Delivery,
    link: Link,
    onAuthenticated: (peer: UniqueAddress, features: number) => void,
    onClosed: () => void,
  ) {
    this.#env = env
    this.#delivery = delivery
    this.#link = link
    this.#onAuthenticated = onAuthenticated
    this.#onClosed = onClosed
    this.#handshake = new AcceptorHandshake(env.identity, env.platform.random.bytes(32))
    this.#handshakeTimer = timerTask(() => this.refuse(HANDSHAKE_TIMED_OUT, 'handshake timed out'))
    env.platform.timers.start(this.#handshakeTimer, env.settings.helloTimeoutMs)
    link.attach({
      onOpen: () => {},
      onDrain: () => {},
      onFrame: (frame) => this.#onFrame(frame),
      onClose: (reason) => {
        // A connection that closes before authentication also counts as refused.
        if (!this.#isClosed && this.#peer === undefined) reportRefusedLink(env, link.remote, reason)
        this.#markClosed()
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
  sendAcknowledgement(): void {
    const messages = this.#reader?.count
    if (messages === undefined) return
    // Skip the receipt while the peer is not reading, so that the send buffer stays bounded.
    if (messages === this.#acknowledgedCount || this.#link.bufferedBytes > RECEIPTS_BYTES_MAX)
      return
    this.#acknowledgedCount = messages
    const receipt = writeReceipt(messages)
    this.#link.send(
      this.#frameVerifier === undefined ? receipt : this.#frameVerifier.sealReceipt(receipt),
    )
  }

  /** Closes the link after a final receipt, from which the peer learns its losses. */
  close(code: number, reason: string): void {
    if (this.#isClosed) return
    this.sendAcknowledgement()
    this.#markClosed()
    // `REMOVED` shuts the peer down, so it must be authenticated.
    const opener = reason === REMOVED ? this.#frameVerifier : undefined
    this.#link.close(code, opener === undefined ? reason : opener.sealCloseReason(reason))
  }

  /** Closes the link and counts it as refused. */
  refuse(code: number, reason: string): void {
    if (this.#isClosed) return
    reportRefusedLink(this.#env, this.#link.remote, reason)
    this.close(code, reason)
  }

  #markClosed(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#env.platform.timers.cancel(this.#handshakeTimer)
    this.#validation?.close()
    this.#onClosed()
  }

  #onFrame(frame: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#reader === undefined) this.#onHandshakeFrame(frame)
    else this.#readFrame(this.#reader, frame)
  }

  #onHandshakeFrame(frame: Uint8Array): void {
    if (frame.length > HANDSHAKE_FRAME_BYTES_MAX) {
      this.refuse(MALFORMED, 'this is not a Troupe handshake')
      return
    }
    const result = this.#handshake.receive(frame)
    if (result.type === 'Send') this.#link.send(result.frame)
    else if (result.type === 'Refused') this.refuse(result.code, result.reason)
    else if (result.type === 'Accepted') this.#onHandshakeAccepted(result)
  }

  #onHandshakeAccepted({
    peer,
    stream,
    features,
    frameKey,
  }: HandshakeResult & { readonly type: 'Accepted' }): void {
    if (!mayClaimAddress(this.#link, peer.address)) {
      this.refuse(WRONG_ADDRESS, `the certificate is not for the host of ${peer.address}`)
      return
    }
    if (frameKey !== undefined) this.#frameVerifier = new FrameVerifier(frameKey)
    if (this.#env.quarantine.has(peer)) {
      this.refuse(NOT_AUTHENTIC, this.#env.quarantine.mustNotifyOfRemoval(peer) ? REMOVED : LEFT)
      return
    }
    this.#env.platform.timers.cancel(this.#handshakeTimer)
    this.#peer = peer
    this.#stream = stream
    const failureLimit = new DecodeFailureLimit()
    const refs = this.#env.translator(peer)
    if (refs.messageTypes !== undefined) {
      this.#validation = new ValidationQueue(
        this.#env.platform.timers,
        (reason, messages) => {
          this.#env.count(reason, messages)
          this.#env.rateLimitedLog.warn(
            { from: peer.address, reason, messages },
            'messages dropped while waiting for an asynchronous validator; use a faster schema',
          )
        },
        (error) => this.#refuseMalformed(error),
      )
    }
    const payload = new PayloadCodec(refs, { validator: this.#validation })
    this.#reader = new BatchReader(
      (target) => {
        const deliver = this.#delivery.resolveTarget(peer, target, payload, failureLimit)
        return this.#validation?.keepInOrder(deliver) ?? deliver
      },
      (definitions) => payload.addPeerRecords(definitions),
    )
    this.#onAuthenticated(peer, features)
  }

  #readFrame(reader: BatchReader, frame: Uint8Array): void {
    this.#env.counters.bytesReceived += frame.length
    this.#delivery.fence.onFrameArrived()
    try {
      if (frame.length > FRAME_BYTES_MAX) throw new RangeError(`a frame of ${frame.length} bytes`)
      const opened = this.#frameVerifier === undefined ? frame : this.#frameVerifier.verify(frame)
      if (opened === undefined)
        return this.refuse(NOT_AUTHENTIC, 'frame authentication (HMAC) failed')
      // On a loaded link, waiting for the other frames of this event loop iteration gives larger batches.
      if (this.#wasSingleMessageFrame) this.#delivery.onIo()
      const before = reader.count
      reader.read(opened, (frame as TracedFrame).senders)
      this.#wasSingleMessageFrame = reader.count === before + 1
    } catch (error) {
      this.#refuseMalformed(error)
    }
  }

  /** Closes the link, because its target numbers may now be out of sync. */
  #refuseMalformed(error: unknown): void {
    this.refuse(MALFORMED, error instanceof Error ? error.message : 'malformed frame')
  }
}

const RECEIPTS_BYTES_MAX = 1_024
