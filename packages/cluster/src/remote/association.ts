import type { MessageContext } from '../links/batch.ts'
import type { LinkEnvironment } from '../links/environment.ts'
import type { Post } from '../links/post.ts'
import type { UniqueAddress } from '../node-address.ts'
import type { LargePaths } from '../links/large-paths.ts'
import { OutboundStream, type StreamSnapshot } from '../links/outbound-stream.ts'
import { type Protocol, STREAM_NAMES, type StreamName } from '../links/protocol.ts'
import type { DeadRef, RemoteRef } from './remote-ref.ts'
import type { WatchMessage } from '../death-watch/system-messages.ts'
import { WatchChannel } from '../death-watch/watch-channel.ts'

/** What became of a watch message that was to be sent. */
export type ReliablePost =
  | 'Sent'
  /** Another incarnation answers at the address: the one that was meant has ended. */
  | 'NodeRestarted'
  /** The node has left so many unacknowledged that it has to be given up. */
  | 'Overflow'

/** How a node stands with one address. */
export interface AssociationSnapshot {
  /** `host:port` of the other node. */
  readonly address: string
  /** The incarnation that has proven itself there last; undefined until one has. */
  readonly uid: string | undefined
  /** The streams to it; links from it are its own streams. */
  readonly streams: readonly StreamSnapshot[]
  /** Watch messages it has not acknowledged yet. */
  readonly unacknowledged: number
  /** Messages to it that were lost, by reason. */
  readonly dropped: ReadonlyMap<string, number>
}

/**
 * All that this node has to do with one address: a stream for control, one for ordinary and one for
 * large messages, and the watch messages under way to and from its current incarnation. Everything
 * numbered belongs to an incarnation; when another one answers at the address, it begins again.
 */
export class Association {
  readonly address: string
  readonly #env: LinkEnvironment
  readonly #nobody: DeadRef
  readonly #largePaths: LargePaths
  /** From their first message on: of a thousand nodes most say nothing but control to each other. */
  readonly #streams = new Map<StreamName, OutboundStream>()
  readonly #channels = new Map<'ordinary' | 'large', WatchChannel>()
  readonly #onMet: (peer: UniqueAddress, features: number) => void
  readonly #dropped = new Map<string, number>()
  #unreported = new Map<string, number>()
  #peer: UniqueAddress | undefined
  #features = 0
  #looksAtRest = 0

  /**
   * `nobody`: the recipient that dead letters name for messages of services. `onMet` runs when an
   * incarnation answers for the first time: whatever ran at the address before has ended.
   */
  constructor(
    env: LinkEnvironment,
    address: string,
    nobody: DeadRef,
    largePaths: LargePaths,
    onMet: (peer: UniqueAddress, features: number) => void,
  ) {
    this.#env = {
      ...env,
      drop: (message, recipient, reason) => {
        this.#lost(reason, 1)
        env.drop(message, recipient, reason)
      },
      count: (reason, messages) => {
        this.#lost(reason, messages)
        env.count(reason, messages)
      },
    }
    this.address = address
    this.#nobody = nobody
    this.#largePaths = largePaths
    this.#onMet = onMet
  }

  #stream(name: StreamName): OutboundStream {
    let stream = this.#streams.get(name)
    if (stream === undefined) {
      stream = new OutboundStream(this.#env, this.address, name, (peer, features) => {
        this.met(peer, features)
        const channel = name === 'control' ? undefined : this.#channels.get(name)
        return channel === undefined ? [] : this.#unacknowledgedPosts(channel)
      })
      this.#streams.set(name, stream)
    }
    return stream
  }

  #channel(name: 'ordinary' | 'large'): WatchChannel {
    let channel = this.#channels.get(name)
    if (channel === undefined) this.#channels.set(name, (channel = new WatchChannel(name)))
    return channel
  }

  #lost(reason: string, messages: number): void {
    this.#dropped.set(reason, (this.#dropped.get(reason) ?? 0) + messages)
    this.#unreported.set(reason, (this.#unreported.get(reason) ?? 0) + messages)
  }

  /** What was lost since the last call, by reason. */
  takeUnreported(): ReadonlyMap<string, number> {
    const unreported = this.#unreported
    if (unreported.size > 0) this.#unreported = new Map()
    return unreported
  }

  /** The incarnation we last spoke with. */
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
      unacknowledged: this.unacknowledged,
      dropped: new Map(this.#dropped),
    }
  }

  get queued(): number {
    let sum = 0
    for (const stream of this.#streams.values()) sum += stream.queued
    return sum
  }

  /** Something waits that may still get out. */
  get isBusy(): boolean {
    for (const stream of this.#streams.values()) if (stream.isBusy) return true
    return false
  }

  /** Why the node at the address cannot be reached, as far as we know. */
  get failure(): string | undefined {
    for (const { failure } of this.#streams.values()) if (failure !== undefined) return failure
    return undefined
  }

  /** Watch messages that were not acknowledged yet. */
  get unacknowledged(): number {
    let sum = 0
    for (const channel of this.#channels.values()) sum += channel.unacknowledged
    return sum
  }

  /** Incarnations that have left a watch message of before `since` unacknowledged, met or not. */
  overdue(since: number): readonly UniqueAddress[] {
    const channels = [...this.#channels.values()]
    const uids = new Set(channels.flatMap((channel) => channel.overdue(since)))
    return Array.from(uids, (uid) => ({ address: this.address, uid }))
  }

  /** An incarnation has proven itself, on a link of ours or on one of its own. */
  met(peer: UniqueAddress, features: number): void {
    if (this.#peer?.uid === peer.uid) return
    this.#peer = peer
    this.#features = features
    for (const channel of this.#channels.values()) channel.met(peer)
    for (const stream of this.#streams.values()) stream.met(peer)
    this.#onMet(peer, features)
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
    this.#stream(protocol.stream).post(this.#postOf(protocol, message, uid, context))
  }

  hasRoom(stream: StreamName): boolean {
    return this.#streams.get(stream)?.hasRoom ?? true
  }

  /**
   * Sends a watch message for `ref`, again and again until it is acknowledged. Its place among what
   * the actor was told is kept: nothing that was told before arrives after it.
   */
  postReliably(message: Omit<WatchMessage, 'number'>, ref: RemoteRef): ReliablePost {
    const { uid } = ref.node
    if (this.#peer !== undefined && this.#peer.uid !== uid) return 'NodeRestarted'
    // Only the end of an actor has to keep behind what it said; a watch does not wait for pictures.
    const stream = message.kind === 'DeathNotice' ? this.#streamOf(ref) : 'ordinary'
    const channel = this.#channel(stream)
    const numbered = channel.add(message, uid, this.#env.platform.clock.monotonicMs())
    if (numbered === undefined) return 'Overflow'
    this.#sendMore(channel, uid)
    return 'Sent'
  }

  #sendMore(channel: WatchChannel, uid: string): void {
    for (const message of channel.takeSendable(uid))
      this.#stream(channel.stream).post(this.#reliablePost(channel, message, uid))
  }

  /**
   * Sends again what was sent and not acknowledged, on a new link if the old one has gone. Duplicates
   * are recognised by their numbers. While anything waits in the queue, the node is slow rather than
   * forgetful, and more of the same is no help.
   */
  resend(): void {
    for (const channel of this.#channels.values()) {
      const stream = this.#stream(channel.stream)
      if (channel.unacknowledged === 0 || stream.queued > 0) continue
      for (const post of this.#unacknowledgedPosts(channel)) stream.post(post)
    }
  }

  /** What still waits in the queue has not been sent at all, and is left to wait. */
  #unacknowledgedPosts(channel: WatchChannel): readonly Post[] {
    const uid = this.#peer?.uid ?? ''
    const queued = this.#stream(channel.stream).firstQueued(channel.protocol)
    return channel
      .unacknowledgedBy(uid, queued?.number)
      .map((message) => this.#reliablePost(channel, message, uid))
  }

  #reliablePost({ protocol }: WatchChannel, message: WatchMessage, uid: string): Post {
    return { ...this.#postOf(protocol, message, uid), isReliable: true }
  }

  #postOf<T>(
    protocol: Protocol<T>,
    message: T,
    uid: string | undefined,
    context?: MessageContext,
  ): Post {
    return {
      kind: 'Post',
      protocol: protocol as Protocol<unknown>,
      message,
      uid,
      context,
      recipient: this.#nobody,
      postedAt: this.#env.platform.clock.monotonicMs(),
      isReliable: false,
    }
  }

  acknowledged(stream: 'ordinary' | 'large', from: UniqueAddress, upTo: number): void {
    const channel = this.#channels.get(stream)
    if (channel === undefined) return
    channel.acknowledged(from.uid, upTo)
    this.#sendMore(channel, from.uid)
  }

  /**
   * Acknowledges a watch message and says whether it is the next one of the incarnation we know; from
   * another one nobody waits for an answer.
   */
  accept(stream: 'ordinary' | 'large', from: UniqueAddress, message: WatchMessage): boolean {
    if (this.#peer?.uid !== from.uid) return false
    const channel = this.#channel(stream)
    const { isNext, upTo } = channel.accept(message)
    this.post(channel.acknowledgeProtocol, { upTo }, from.uid)
    return isNext
  }

  /** To be called every `LOOK_EVERY_MS`: gives up links whose other end is silent. */
  look(): void {
    for (const stream of this.#streams.values()) stream.look()
    this.#looksAtRest = this.#isAtRest ? this.#looksAtRest + 1 : 0
  }

  redial(youngMs: number): void {
    for (const stream of this.#streams.values()) stream.redial(youngMs)
  }

  /** At how many looks in a row there was nothing here that would be missed. */
  get looksAtRest(): number {
    return this.#looksAtRest
  }

  /** No link, nothing that waits for one, and no watch that the other node could refer to. */
  get #isAtRest(): boolean {
    for (const stream of this.#streams.values()) if (!stream.isIdle) return false
    for (const channel of this.#channels.values()) if (!channel.isUnused) return false
    return true
  }

  flush(): void {
    for (const stream of this.#streams.values()) stream.flush()
  }

  close(reason: string): void {
    for (const channel of this.#channels.values()) channel.clear()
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
