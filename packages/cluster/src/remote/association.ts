import type { MessageContext } from '../links/batch.ts'
import type { LinkEnvironment } from '../links/environment.ts'
import type { ServiceMessage } from '../links/service-message.ts'
import type { UniqueAddress } from '../node-address.ts'
import type { LargeMessagePaths } from '../links/large-paths.ts'
import { OutboundStream, type StreamSnapshot } from '../links/outbound-stream.ts'
import { type Protocol, STREAM_NAMES, type StreamName } from '../links/protocol.ts'
import type { DeadRef, RemoteRef } from './remote-ref.ts'
import type { WatchMessage } from '../death-watch/system-messages.ts'
import { WatchChannel } from '../death-watch/watch-channel.ts'

/** The result of sending a watch message. */
export type ReliablePost =
  | 'Sent'
  /** The intended incarnation has been replaced by another at its address. */
  | 'NodeRestarted'
  /** The peer has too many unacknowledged watch messages, and must be quarantined. */
  | 'Overflow'

/** The state of this node's communication with one address. */
export interface AssociationSnapshot {
  /** `host:port` of the other node. */
  readonly address: string
  /** The uid of the last incarnation that authenticated at this address, if any. */
  readonly uid: string | undefined
  /** The outbound streams. The peer reports the opposite direction. */
  readonly streams: readonly StreamSnapshot[]
  /** Watch messages that the peer has not acknowledged. */
  readonly unacknowledged: number
  /** Lost outgoing messages, by reason. */
  readonly dropped: ReadonlyMap<string, number>
}

/**
 * This node's communication with one address: the control, ordinary and large streams, and the watch messages in
 * flight. Sequence numbers belong to the peer's incarnation, and restart when another one appears at the address.
 */
export class Association {
  readonly address: string
  readonly #env: LinkEnvironment
  readonly #deadLetterRecipient: DeadRef
  readonly #largePaths: LargeMessagePaths
  /** The streams, created on first use, since most pairs in a large cluster exchange only control messages. */
  readonly #streams = new Map<StreamName, OutboundStream>()
  readonly #watchChannels = new Map<'ordinary' | 'large', WatchChannel>()
  readonly #onNewIncarnation: (peer: UniqueAddress, features: number) => void
  readonly #dropCounts = new Map<string, number>()
  #unreportedDrops = new Map<string, number>()
  #peer: UniqueAddress | undefined
  #features = 0
  #idleChecks = 0

  /**
   * `deadLetterRecipient` is for service messages. `onNewIncarnation` runs on each incarnation's first handshake,
   * which proves that its predecessor has stopped.
   */
  constructor(
    env: LinkEnvironment,
    address: string,
    deadLetterRecipient: DeadRef,
    largePaths: LargeMessagePaths,
    onNewIncarnation: (peer: UniqueAddress, features: number) => void,
  ) {
    this.#env = {
      ...env,
      drop: (message, recipient, reason) => {
        this.#countDrops(reason, 1)
        env.drop(message, recipient, reason)
      },
      count: (reason, messages) => {
        this.#countDrops(reason, messages)
        env.count(reason, messages)
      },
    }
    this.address = address
    this.#deadLetterRecipient = deadLetterRecipient
    this.#largePaths = largePaths
    this.#onNewIncarnation = onNewIncarnation
  }

  #stream(name: StreamName): OutboundStream {
    let stream = this.#streams.get(name)
    if (stream === undefined) {
      stream = new OutboundStream(this.#env, this.address, name, (peer, features) => {
        this.onHandshake(peer, features)
        const channel = name === 'control' ? undefined : this.#watchChannels.get(name)
        return channel === undefined ? [] : this.#messagesToResend(channel)
      })
      this.#streams.set(name, stream)
    }
    return stream
  }

  #watchChannel(name: 'ordinary' | 'large'): WatchChannel {
    let channel = this.#watchChannels.get(name)
    if (channel === undefined) this.#watchChannels.set(name, (channel = new WatchChannel(name)))
    return channel
  }

  #countDrops(reason: string, messages: number): void {
    this.#dropCounts.set(reason, (this.#dropCounts.get(reason) ?? 0) + messages)
    this.#unreportedDrops.set(reason, (this.#unreportedDrops.get(reason) ?? 0) + messages)
  }

  /** Returns the messages lost since the last call, counted by reason. */
  takeUnreportedDrops(): ReadonlyMap<string, number> {
    const unreported = this.#unreportedDrops
    if (unreported.size > 0) this.#unreportedDrops = new Map()
    return unreported
  }

  /** The incarnation that authenticated most recently. */
  get peer(): UniqueAddress | undefined {
    return this.#peer
  }

  /** The features that this node shares with `node`; undefined unless it is the current peer. */
  featuresOf(node: UniqueAddress): number | undefined {
    return this.#peer?.uid === node.uid ? this.#features : undefined
  }

  get snapshot(): AssociationSnapshot {
    return {
      address: this.address,
      uid: this.#peer?.uid,
      streams: STREAM_NAMES.map((name) => this.#streams.get(name)?.snapshot ?? { ...UNUSED, name }),
      unacknowledged: this.unacknowledgedCount,
      dropped: new Map(this.#dropCounts),
    }
  }

  get queuedCount(): number {
    let sum = 0
    for (const stream of this.#streams.values()) sum += stream.queuedCount
    return sum
  }

  /** Whether any stream has pending data that may still be sent. */
  get hasUnsentData(): boolean {
    for (const stream of this.#streams.values()) if (stream.hasUnsentData) return true
    return false
  }

  /** Why the peer is unreachable, if known. */
  get failure(): string | undefined {
    for (const { failure } of this.#streams.values()) if (failure !== undefined) return failure
    return undefined
  }

  get isPeerOutdated(): boolean {
    return this.#streams.values().some(({ isPeerOutdated }) => isPeerOutdated)
  }

  /** Watch messages that were not acknowledged yet. */
  get unacknowledgedCount(): number {
    let sum = 0
    for (const channel of this.#watchChannels.values()) sum += channel.unacknowledgedCount
    return sum
  }

  /** Lists the incarnations, connected or not, with an unacknowledged watch message older than `since`. */
  overduePeers(since: number): readonly UniqueAddress[] {
    const channels = [...this.#watchChannels.values()]
    const uids = new Set(channels.flatMap((channel) => channel.overduePeers(since)))
    return Array.from(uids, (uid) => ({ address: this.address, uid }))
  }

  /** Records a successful handshake on an inbound or outbound link. */
  onHandshake(peer: UniqueAddress, features: number): void {
    if (this.#peer?.uid === peer.uid) return
    this.#peer = peer
    this.#features = features
    for (const channel of this.#watchChannels.values()) channel.onHandshake(peer)
    for (const stream of this.#streams.values()) stream.onHandshake(peer)
    this.#onNewIncarnation(peer, features)
  }

  tell(ref: RemoteRef, message: unknown, context?: MessageContext): void {
    this.#stream(this.#streamOf(ref)).tell(ref, message, context)
  }

  #streamOf(ref: RemoteRef): 'ordinary' | 'large' {
    if (this.#largePaths.isEmpty) return 'ordinary'
    return (ref.stream ??= this.#largePaths.has(ref.localPath) ? 'large' : 'ordinary')
  }

  post<T>(
    protocol: Protocol<T>,
    message: T,
    uid: string | undefined,
    context?: MessageContext,
  ): void {
    this.#stream(protocol.stream).post(this.#toServiceMessage(protocol, message, uid, context))
  }

  hasRoom(stream: StreamName): boolean {
    return this.#streams.get(stream)?.hasRoom ?? true
  }

  /**
   * Sends a watch message to `ref`, and resends it until it is acknowledged. It does not overtake earlier messages on
   * its stream.
   */
  postReliably(message: Omit<WatchMessage, 'number'>, ref: RemoteRef): ReliablePost {
    const { uid } = ref.node
    if (this.#peer !== undefined && this.#peer.uid !== uid) return 'NodeRestarted'
    // Only a death notice must stay behind the actor's messages. A watch need not wait behind large ones.
    const stream = message.kind === 'DeathNotice' ? this.#streamOf(ref) : 'ordinary'
    const channel = this.#watchChannel(stream)
    const numbered = channel.add(message, uid, this.#env.platform.clock.monotonicMs())
    if (numbered === undefined) return 'Overflow'
    this.#sendWatchMessages(channel, uid)
    return 'Sent'
  }

  #sendWatchMessages(channel: WatchChannel, uid: string): void {
    for (const message of channel.takeSendable(uid))
      this.#stream(channel.stream).post(this.#toReliableMessage(channel, message, uid))
  }

  /**
   * Resends unacknowledged watch messages, on a new link if necessary; the peer detects duplicates by number. Skips a
   * stream with queued messages, because resending does not help a slow peer.
   */
  resendWatchMessages(): void {
    for (const channel of this.#watchChannels.values()) {
      const stream = this.#stream(channel.stream)
      if (channel.unacknowledgedCount === 0 || stream.queuedCount > 0) continue
      for (const post of this.#messagesToResend(channel)) stream.post(post)
    }
  }

  /** Lists the watch messages to resend, excluding those that are still queued. */
  #messagesToResend(channel: WatchChannel): readonly ServiceMessage[] {
    const uid = this.#peer?.uid ?? ''
    const queued = this.#stream(channel.stream).firstQueued(channel.protocol)
    return channel
      .unacknowledgedBy(uid, queued?.number)
      .map((message) => this.#toReliableMessage(channel, message, uid))
  }

  #toReliableMessage(
    { protocol }: WatchChannel,
    message: WatchMessage,
    uid: string,
  ): ServiceMessage {
    return { ...this.#toServiceMessage(protocol, message, uid), isReliable: true }
  }

  #toServiceMessage<T>(
    protocol: Protocol<T>,
    message: T,
    uid: string | undefined,
    context?: MessageContext,
  ): ServiceMessage {
    return {
      kind: 'Post',
      protocol: protocol as Protocol<unknown>,
      message,
      uid,
      context,
      recipient: this.#deadLetterRecipient,
      postedAt: this.#env.platform.clock.monotonicMs(),
      isReliable: false,
    }
  }

  onWatchAcknowledged(stream: 'ordinary' | 'large', from: UniqueAddress, upTo: number): void {
    const channel = this.#watchChannels.get(stream)
    if (channel === undefined) return
    channel.onAcknowledged(from.uid, upTo)
    this.#sendWatchMessages(channel, from.uid)
  }

  /**
   * Acknowledges a watch message, and returns whether it is next in sequence. Ignores messages from replaced
   * incarnations.
   */
  acceptWatchMessage(
    stream: 'ordinary' | 'large',
    from: UniqueAddress,
    message: WatchMessage,
  ): boolean {
    if (this.#peer?.uid !== from.uid) return false
    const channel = this.#watchChannel(stream)
    const { isNext, upTo } = channel.accept(message)
    this.post(channel.acknowledgeProtocol, { upTo }, from.uid)
    return isNext
  }

  /** Closes links whose peer is silent. Call it every `CHECK_EVERY_MS`. */
  checkLinks(): void {
    for (const stream of this.#streams.values()) stream.checkLiveness()
    this.#idleChecks = this.#isIdle ? this.#idleChecks + 1 : 0
  }

  redial(youngMs: number): void {
    for (const stream of this.#streams.values()) stream.redial(youngMs)
  }

  /** The consecutive `checkLinks` calls at which this association was unused. */
  get idleChecks(): number {
    return this.#idleChecks
  }

  /** Whether there is no link, queued message or watch state to keep. */
  get #isIdle(): boolean {
    for (const stream of this.#streams.values()) if (!stream.isIdle) return false
    for (const channel of this.#watchChannels.values()) if (!channel.isUnused) return false
    return true
  }

  flush(): void {
    for (const stream of this.#streams.values()) stream.flush()
  }

  close(reason: string): void {
    for (const channel of this.#watchChannels.values()) channel.clear()
    for (const stream of this.#streams.values()) stream.close(reason)
  }
}

const UNUSED: Omit<StreamSnapshot, 'name'> = {
  state: 'Idle',
  queued: 0,
  queuedBytes: 0,
  bufferedBytes: 0,
  messagesSent: 0,
  bytesSent: 0,
  failure: undefined,
}
