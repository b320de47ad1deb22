import type { Link, LinkHandlers, TimerTask } from '@troupe/actor'
import { detached, timerTask } from '@troupe/actor/spi'
import { type MessageContext, sendersBeside } from './batch.ts'
import { parseAddress, type UniqueAddress } from '../node-address.ts'
import type { RemoteRef } from '../remote/remote-ref.ts'
import { DiallerHandshake, type HandshakeResult } from '../security/handshake.ts'
import { FrameSealer } from '../security/secure-frames.ts'
import type { LinkEnvironment } from './environment.ts'
import { LinkEncoder } from './link-encoder.ts'
import { LinkPulse, readReceipt } from './link-pulse.ts'
import { isExpired, OutboundQueue } from './outbound-queue.ts'
import type { Post } from './post.ts'
import { FEATURES, type Protocol, REMOVED, type StreamName } from './protocol.ts'

/** The state and counters of one outbound stream. */
export interface StreamSnapshot {
  /** The stream's name. */
  readonly name: StreamName
  /** The link's state. `Pausing` is the wait before reconnecting; `failure` gives the reason. */
  readonly state: 'Idle' | 'Dialling' | 'Open' | 'Pausing' | 'Closed'
  /** Messages waiting for the link to open or drain. */
  readonly queued: number
  /** The total size of the queued messages. */
  readonly queuedBytes: number
  /** Bytes in the link's send buffer. */
  readonly bufferedBytes: number
  /** Messages handed to links so far. */
  readonly messagesSent: number
  /** The total size of the frames sent. */
  readonly bytesSent: number
  /** Why there is no link, as far as is known. */
  readonly failure: string | undefined
}

type Accepted = HandshakeResult & { readonly type: 'Opened' }

interface Open {
  readonly at: 'Open'
  readonly link: Link
  readonly peer: UniqueAddress
  readonly encoder: LinkEncoder
  readonly sealer: FrameSealer | undefined
  /** Tracks receipts; undefined if the peer sends none. */
  readonly pulse: LinkPulse | undefined
}
type State =
  | { readonly at: 'Idle' }
  | { readonly at: 'Dialling'; readonly link: Link }
  | Open
  | { readonly at: 'Pausing' }
  | { readonly at: 'Closed' }

/**
 * Sends one stream's messages to one address, and dials the link on demand.
 *
 * Messages wait in a bounded queue until the link is open, and are then batched per event loop turn. They are also
 * queued while the send buffer is full, so a slow reader costs at most the queue and that buffer. Messages that cannot
 * be sent are dropped with a reason.
 */
export class OutboundStream {
  readonly #env: LinkEnvironment
  readonly #address: string
  readonly #name: StreamName
  readonly #messageBytesMax: number
  readonly #onOpen: (peer: UniqueAddress, features: number) => readonly Post[]
  readonly #queue: OutboundQueue
  #state: State = { at: 'Idle' }
  /** Whether the link's send buffer is full. */
  #congested = false
  #isFlushDue = false
  #failure: string | undefined
  /** The uid of the peer that reported this node's removal. It repeats that on every new link. */
  #removedBy: string | undefined
  #dialedAt = 0
  /** Whether the latest dial has connected. Its handshake may still be running. */
  #isConnected = false
  #usedAt = 0
  /** The number of consecutive frames that held a single message. */
  #loneFrames = LONE_FRAMES
  #messagesSent = 0
  #bytesSent = 0
  readonly #timer: TimerTask = timerTask(() => this.#timeIsUp())
  readonly #endOfTurn = (): void => {
    this.#isFlushDue = false
    this.flush()
  }

  /** `onOpen` runs when a link has opened; what it returns is sent before anything that waited. */
  constructor(
    env: LinkEnvironment,
    address: string,
    name: StreamName,
    onOpen: (peer: UniqueAddress, features: number) => readonly Post[],
  ) {
    this.#env = env
    this.#address = address
    this.#name = name
    const { messageBytesMax, largeMessageBytesMax } = env.settings
    this.#messageBytesMax = name === 'large' ? largeMessageBytesMax : messageBytesMax
    this.#queue = new OutboundQueue(env, this.#messageBytesMax, () => this.#bytesUnderway)
    this.#onOpen = onOpen
  }

  get queued(): number {
    return this.#queue.count
  }

  get hasRoom(): boolean {
    const { count, bytes } = this.#queue
    if (count === 0 && !this.#congested) return true
    const { linkQueueMax, linkBytesMax } = this.#env.settings
    return count < linkQueueMax / 2 && bytes + this.#bytesUnderway < linkBytesMax / 2
  }

  /** Why the last link failed or closed; undefined once another opens. */
  get failure(): string | undefined {
    return this.#failure
  }

  get snapshot(): StreamSnapshot {
    const state = this.#state
    return {
      name: this.#name,
      state: state.at,
      queued: this.#queue.count,
      queuedBytes: this.#queue.bytes,
      bufferedBytes: state.at === 'Open' ? state.link.bufferedBytes : 0,
      messagesSent: this.#messagesSent,
      bytesSent: this.#bytesSent,
      failure: this.#failure,
    }
  }

  /** Whether unsent data is pending on a link that is open or being dialed. */
  get isBusy(): boolean {
    const state = this.#state
    const hasLink = state.at === 'Open' || state.at === 'Dialling'
    return hasLink && (this.#queue.count > 0 || state.link.bufferedBytes > 0)
  }

  /** Whether there is neither a link nor a queued message. */
  get isIdle(): boolean {
    return this.#state.at === 'Idle' && this.#queue.count === 0
  }

  get #bytesUnderway(): number {
    const state = this.#state
    return state.at === 'Open' ? state.link.bufferedBytes + state.encoder.batch.bytes : 0
  }

  /** Returns the first queued message of `protocol` that has `isReliable` set. */
  firstQueued<T>(protocol: Protocol<T>): T | undefined {
    return this.#queue.firstReliable(protocol)
  }

  /** Sends or queues a user message. `context` is included if the link supports it. */
  tell(ref: RemoteRef, message: unknown, context?: MessageContext): void {
    const state = this.#state
    if (state.at !== 'Open' || this.#congested || this.#queue.count > 0) {
      this.#queue.tell(ref, message, context)
      this.#dialIfNeeded()
    } else if (ref.node.uid !== state.peer.uid) this.#env.drop(message, ref, 'NodeRestarted')
    else if (state.encoder.tell(ref, message, context)) this.#added(state.encoder)
  }

  post(post: Post): void {
    const state = this.#state
    if (state.at === 'Open' && !this.#congested && this.#queue.count === 0) {
      this.#encodePost(state, post)
      return
    }
    this.#queue.post(post)
    this.#dialIfNeeded()
  }

  /** Closes the stream permanently, and drops the queued messages. */
  close(reason: string): void {
    const state = this.#state
    this.#env.platform.timers.cancel(this.#timer)
    if (state.at === 'Open') {
      const isStuck = state.link.bufferedBytes > 0
      this.flush()
      // A healthy peer still reads the last frames, but a removed or unreachable one does not.
      if (isStuck || this.#env.quarantine.has(state.peer)) this.#countUnconfirmed(state)
    }
    this.#state = { at: 'Closed' }
    if (state.at === 'Open' || state.at === 'Dialling') state.link.close(1000, reason)
    this.#queue.close(reason)
  }

  // ---- the link ----

  #dialIfNeeded(): void {
    if (this.#state.at === 'Idle' && this.#queue.count > 0) this.#dial()
  }

  #dial(): void {
    const { platform, network, identity, settings } = this.#env
    const { host, port } = parseAddress(this.#address)
    const handshake = new DiallerHandshake(
      identity,
      this.#address,
      this.#name,
      platform.random.bytes(32),
    )
    platform.timers.start(this.#timer, settings.handshakeTimeoutMs)
    this.#dialedAt = platform.clock.monotonicMs()
    this.#isConnected = false
    const handlers: LinkHandlers = {
      onOpen: () => {
        this.#isConnected = true
        link.send(handshake.start())
      },
      onFrame: (frame) => {
        const state = this.#state
        if (state.at === 'Dialling' && state.link === link) this.#answered(link, handshake, frame)
        else if (state.at === 'Open' && state.link === link) confirmed(state, frame)
      },
      onDrain: () => this.#drained(link),
      onClose: (reason) => {
        const state = this.#state
        if ((state.at === 'Dialling' || state.at === 'Open') && state.link === link) {
          this.#lost(state, reason)
        }
      },
    }
    const link = detached(() => network.connect(host, port, handlers))
    this.#state = { at: 'Dialling', link }
  }

  #answered(link: Link, handshake: DiallerHandshake, frame: Uint8Array): void {
    const result = handshake.receive(frame)
    if (result.type === 'Opened' && !this.#env.quarantine.has(result.peer)) {
      link.send(result.frame)
      this.#opened(link, result)
      return
    }
    const reason =
      result.type === 'Refused' ? result.reason : 'that incarnation of the node was removed'
    this.#giveUp({ at: 'Dialling', link }, 4002, reason)
  }

  #opened(link: Link, { peer, features, frameKey }: Accepted): void {
    const { platform, settings } = this.#env
    platform.timers.cancel(this.#timer)
    const refs = this.#env.translator(peer)
    const state: Open = {
      at: 'Open',
      link,
      peer,
      encoder: new LinkEncoder(this.#env, refs, features, this.#messageBytesMax),
      sealer: frameKey === undefined ? undefined : new FrameSealer(frameKey),
      pulse: (features & FEATURES.Receipts) === 0 ? undefined : new LinkPulse(settings),
    }
    this.#congested = false
    this.#failure = undefined
    this.#state = state
    this.#env.publish({ type: 'LinkOpened', node: peer, stream: this.#name })
    this.#used()
    if (this.#name !== 'control') platform.timers.start(this.#timer, settings.idleStreamMs)
    for (const again of this.#onOpen(peer, features)) this.#encodePost(state, again)
    this.#sendWaiting()
  }

  #lost(state: Open | (State & { readonly at: 'Dialling' }), reason: string): void {
    const { platform, log, settings } = this.#env
    platform.timers.cancel(this.#timer)
    const fields = { remote: this.#address, stream: this.#name, reason }
    const remover = state.at === 'Open' && isRemoved(state, reason) ? state.peer : undefined
    const isNews = reason !== this.#failure
    this.#failure = reason
    this.#state = { at: 'Pausing' }
    // A repeated failure is logged only once.
    if (state.at === 'Open') {
      const { encoder, peer, pulse } = state
      if (encoder.batch.count > 0) this.#env.count('LinkClosed', encoder.batch.count)
      this.#countUnconfirmed(state)
      const isKnown = remover !== undefined && remover.uid === this.#removedBy
      if (!isKnown) log.info({ ...fields, unconfirmed: pulse?.unconfirmed }, 'link closed')
      this.#env.publish({ type: 'LinkClosed', node: peer, stream: this.#name, reason })
    } else if (isNews) log.info(fields, 'link not opened')
    // A peer that has removed this node will refuse every new link, so retry less often.
    const pauses = remover === undefined ? 1 : REMOVED_PAUSES
    platform.timers.start(this.#timer, settings.reconnectMs * pauses)
    if (remover === undefined) return
    this.#removedBy = remover.uid
    this.#env.publish({ type: 'ThisNodeQuarantined', by: remover })
  }

  /**
   * Counts unconfirmed messages as lost, although some may have arrived. Control messages are exempt, because their
   * senders repeat them.
   */
  #countUnconfirmed({ pulse }: Open): void {
    const unconfirmed = pulse?.unconfirmed ?? 0
    if (unconfirmed > 0 && this.#name !== 'control') this.#env.count('LinkBroken', unconfirmed)
  }

  #giveUp(state: Open | (State & { readonly at: 'Dialling' }), code: number, reason: string): void {
    this.#lost(state, reason)
    state.link.close(code, reason)
  }

  #timeIsUp(): void {
    const state = this.#state
    if (state.at === 'Dialling') this.#giveUp(state, 4001, 'timed out')
    else if (state.at === 'Pausing') {
      this.#state = { at: 'Idle' }
      this.#queue.dropExpired(this.#env.platform.clock.monotonicMs())
      this.#dialIfNeeded()
    } else if (state.at === 'Open') this.#closeIfIdle(state)
  }

  /** Replaces the link if the peer has stopped sending receipts. Call it every `LOOK_EVERY_MS`. */
  look(): void {
    const state = this.#state
    if (state.at !== 'Open' || state.pulse?.isAlive() !== false) return
    const { linkSilenceMs } = this.#env.settings
    this.#giveUp(state, 4001, `no acknowledgement for ${linkSilenceMs} ms`)
  }

  /**
   * Replaces the link to a running but silent peer, if it is older than `youngMs`. A dial that has not connected is
   * repeated every second, because TCP's backoff would notice a healed network too late.
   */
  redial(youngMs: number): void {
    const state = this.#state
    const { clock, timers } = this.#env.platform
    const ageMs = clock.monotonicMs() - this.#dialedAt
    if (state.at !== 'Open' && state.at !== 'Dialling') return
    if (ageMs < (this.#isConnected ? youngMs : REDIAL_MS)) return
    this.#giveUp(state, 4001, state.at === 'Open' ? 'the node is running but silent' : 'timed out')
    timers.cancel(this.#timer)
    this.#timeIsUp()
  }

  /** Handles a new incarnation at this address. Closes any link to its predecessor, even if the socket looks open. */
  met(peer: UniqueAddress): void {
    const state = this.#state
    if (state.at === 'Pausing' && this.#removedBy !== undefined && this.#removedBy !== peer.uid) {
      // The new incarnation has not removed this node, so end the long backoff.
      this.#env.platform.timers.cancel(this.#timer)
      this.#timeIsUp()
    }
    if (state.at !== 'Open' || state.peer.uid === peer.uid) return
    this.#giveUp(state, 1000, 'another incarnation of this node has started')
  }

  /** Closes an unused link. The next message reopens it. */
  #closeIfIdle({ link, peer, encoder }: Open): void {
    const { platform, settings } = this.#env
    const idleMs = platform.clock.monotonicMs() - this.#usedAt
    const isIdle = idleMs >= settings.idleStreamMs
    if (!isIdle || this.isBusy || encoder.batch.bytes > 0) {
      const leftMs = isIdle ? settings.idleStreamMs : settings.idleStreamMs - idleMs
      platform.timers.start(this.#timer, Math.max(1, leftMs))
      return
    }
    this.#state = { at: 'Idle' }
    this.#env.publish({ type: 'LinkClosed', node: peer, stream: this.#name, reason: IDLE })
    link.close(1000, IDLE)
  }

  #used(): void {
    this.#usedAt = this.#env.platform.clock.monotonicMs()
  }

  // ---- sending ----

  #sendWaiting(): void {
    const state = this.#state
    if (state.at !== 'Open') return
    const { peer, encoder } = state
    this.#queue.takeWhile(
      () => !this.#congested,
      (each) => {
        if (each.kind === 'Tell') {
          if (each.ref.node.uid !== peer.uid) this.#queue.drop(each, 'NodeRestarted')
          else {
            encoder.addTold(each.ref, each.bytes, each.context)
            this.#added(encoder)
          }
        } else if (each.bytes === undefined) this.#encodePost(state, each.post)
        else {
          const refusal = this.#whyNot(each.post, peer)
          if (refusal !== undefined) this.#queue.drop(each, refusal)
          else {
            encoder.addPosted(each.post, each.bytes)
            this.#added(encoder)
          }
        }
      },
    )
  }

  #encodePost({ peer, encoder }: Open, post: Post): void {
    const refusal = this.#whyNot(post, peer)
    if (refusal !== undefined) this.#queue.dropPost(post, post.message, refusal)
    else if (encoder.post(post)) this.#added(encoder)
  }

  /** Returns the reason, if any, to drop a service message instead of sending it. */
  #whyNot(post: Post, peer: UniqueAddress): string | undefined {
    if (post.uid !== undefined && post.uid !== peer.uid) return 'NodeRestarted'
    return isExpired(post, this.#env.platform.clock.monotonicMs()) ? 'Expired' : undefined
  }

  #added(encoder: LinkEncoder): void {
    if (encoder.batch.bytes >= this.#env.settings.batchBytes) this.flush()
    else if (!this.#isFlushDue) {
      this.#isFlushDue = true
      const { clock, executor } = this.#env.platform
      // A lone request leaves at once. Under load a frame waits for the end of the event loop's turn, and
      // collects the other messages of that turn: a frame costs as much as twenty messages.
      const closeMs = this.#loneFrames < LONE_FRAMES ? LOADED_CLOSE_MS : CLOSE_MS
      if (clock.monotonicMs() - this.#usedAt >= closeMs) executor.soon(this.#endOfTurn)
      else executor.afterIo(this.#endOfTurn)
    }
  }

  /** Sends what is in the batch, without waiting for the end of the turn. */
  flush(): void {
    const state = this.#state
    if (state.at !== 'Open' || state.encoder.batch.bytes === 0) return
    const { count: messages, senders } = state.encoder.batch
    const batch = state.encoder.batch.take()
    if (this.#name === 'control') state.encoder.batch.rest()
    const frame = state.sealer === undefined ? batch : state.sealer.seal(batch)
    if (senders !== undefined) sendersBeside.set(frame, senders)
    state.link.send(frame)
    state.pulse?.sent(messages)
    this.#used()
    this.#loneFrames = messages > 1 ? 0 : this.#loneFrames + 1
    this.#messagesSent += messages
    this.#bytesSent += frame.length
    this.#env.counters.messagesSent += messages
    this.#env.counters.bytesSent += frame.length
    this.#congested = state.link.bufferedBytes > this.#env.settings.linkBufferBytesMax
  }

  #drained(link: Link): void {
    const state = this.#state
    if (state.at !== 'Open' || state.link !== link || !this.#congested) return
    if (link.bufferedBytes > this.#env.settings.linkBufferBytesMax) return
    this.#congested = false
    this.#sendWaiting()
  }
}

/** Records a receipt. Ignores a malformed or forged frame. */
function confirmed({ pulse, sealer }: Open, frame: Uint8Array): void {
  const receipt = sealer === undefined ? frame : sealer.openReceipt(frame)
  const messages = receipt === undefined ? undefined : readReceipt(receipt)
  if (messages !== undefined) pulse?.confirmed(messages)
}

/** Whether the close reason is the peer's authentic notice that this node was removed. */
function isRemoved({ sealer }: Open, reason: string): boolean {
  return sealer === undefined ? reason === REMOVED : sealer.isReason(reason, REMOVED)
}

const IDLE = 'idle'
/** Just under a second, so that a caller's timer that fires early does not skip a round. */
const REDIAL_MS = 900
/** The multiple of `reconnectMs` to wait before redialing a peer that has removed this node. */
const REMOVED_PAUSES = 20
/**
 * A message this soon after the last frame waits for a batch. It is below a round trip, so sequential requests never
 * wait.
 */
const CLOSE_MS = 0.02
/**
 * A link counts as loaded until this many consecutive frames hold one message each, or it is idle for
 * `LOADED_CLOSE_MS`.
 */
const LONE_FRAMES = 8
const LOADED_CLOSE_MS = 20
