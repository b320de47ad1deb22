import type { ActorSystem, Link, Listener, Network, TimerTask } from '@troupe/actor'
import {
  detached,
  type LocalRef,
  SparingLog,
  type SystemCore,
  type SystemMessage,
  timerTask,
} from '@troupe/actor/spi'
import { Watching } from '../death-watch/watching.ts'
import { listenError } from '../errors.ts'
import type { Fence } from '../fencing/fence.ts'
import type { InboundHost } from '../links/inbound-link.ts'
import { InboundLinks } from '../links/inbound-links.ts'
import { LargePaths } from '../links/large-paths.ts'
import { LinkCounters, type LinkMetrics } from '../links/link-counters.ts'
import { type LinkEvent, LinkEvents } from '../links/link-events.ts'
import { CONFIRM_EVERY_MS, LOOK_EVERY_MS } from '../links/link-pulse.ts'
import type { LinkSettings } from '../links/link-settings.ts'
import { encodeContext, encodeHeaders } from '../links/message-context.ts'
import { LEFT, REMOVED } from '../links/outbound-stream.ts'
import type { Protocol, StreamName } from '../links/protocol.ts'
import { dropPost } from '../links/stream-host.ts'
import { formatAddress, nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import type { Identity } from '../security/handshake.ts'
import { type Credentials, identityOf } from '../security/identity.ts'
import { MessageTypes } from '../serialization/message-types.ts'
import type { RefTranslator } from '../serialization/payload-codec.ts'
import { Association, type AssociationSnapshot } from './association.ts'
import { Associations } from './associations.ts'
import { Delivery } from './delivery.ts'
import { LastWords, Quarantine } from './quarantine.ts'
import { DeadRef, type RefTransport, RemoteRef } from './remote-ref.ts'

export interface RemotingOptions extends Credentials {
  readonly settings: LinkSettings
}

/** What the links learn that is for the membership to judge. */
export interface RemotingObserver {
  /** `by` has removed us from its cluster and talks to us no more. */
  toldRemoved(by: UniqueAddress): void
  /** `node` has let so many watch messages go unacknowledged that it has to be given up. */
  unresponsive(node: UniqueAddress): void
}

/**
 * The node's links to all others: finds the association for an address, sees to it that every watch
 * ends, and forgets whom the cluster has removed. Does not know who is a member.
 */
export class Remoting implements RefTransport {
  readonly system: ActorSystem
  readonly self: UniqueAddress
  readonly #network: Network
  readonly #listener: Listener
  readonly #host: InboundHost
  readonly #counters = new LinkCounters()
  readonly #delivery: Delivery
  readonly #inbound: InboundLinks
  readonly #associations: Associations
  readonly #watching: Watching
  readonly #messageTypes: MessageTypes
  readonly #largePaths: LargePaths
  readonly #settings: LinkSettings
  readonly #log: SparingLog
  readonly #quarantine = new Quarantine()
  readonly #lastWords: LastWords
  readonly #tickTimer: TimerTask = { ...timerTask(() => this.#tick()), whenSkipped: 'Postpone' }
  #ticks = 0
  #observer: RemotingObserver | undefined
  #isShutDown = false
  #ending: Promise<void> | undefined

  private constructor(
    system: ActorSystem,
    network: Network,
    listener: Listener,
    self: UniqueAddress,
    options: RemotingOptions,
  ) {
    this.system = system
    this.self = self
    this.#network = network
    this.#listener = listener
    this.#settings = options.settings
    this.#largePaths = new LargePaths(options.settings.largeMessagePaths)
    this.#messageTypes = new MessageTypes(options.settings.messageTypes)
    this.#log = new SparingLog(system.log, system.platform.clock)
    this.#delivery = new Delivery(system, this.#counters, this.#log)
    this.#lastWords = new LastWords(system.platform.timers, (node) =>
      this.#quarantineNow(node, 'left', false),
    )
    const identity = identityOf(options, self, options.settings)
    this.#host = this.#hostFor(identity, options.settings)
    this.#inbound = new InboundLinks(this.#host)
    this.#associations = new Associations({
      create: (address) => this.#associate(address),
      hasLinkOf: (node) => this.#inbound.hasLinkOf(node),
      dropped: (address, reason, messages) =>
        this.#publish({ type: 'MessagesDropped', address, reason, messages }),
    })
    this.#watching = new Watching({
      associationFor: (address) => this.#associations.for(address),
      knownAssociation: (address) => this.#associations.known(address),
      mayNotSend: (node) => this.#mayNotSend(node),
      find: (path, uid) => this.#delivery.find(path, uid),
      remoteRef: (node, path, uid) => this.remoteRef(node, path, uid),
      overflowed: (node) => {
        this.#counters.dropped('WatchQueueFull', 1)
        this.#giveUp(node, 'too many unacknowledged watch messages')
      },
      register: (protocol, handle) => this.register(protocol, handle),
    })
    system.platform.timers.start(this.#tickTimer, LOOK_EVERY_MS)
  }

  /** Listens at `host:port`. `advertised`: the host under which others reach this node. */
  static async start(
    system: ActorSystem,
    network: Network,
    bind: {
      readonly host: string
      readonly port: number
      readonly advertised: string
      readonly advertisedPort?: number | undefined
    },
    options: RemotingOptions,
  ): Promise<Remoting> {
    let started: Remoting | undefined
    const early: Link[] = []
    const listener = await detached(() =>
      network.listen(bind.host, bind.port, (link) => {
        if (started === undefined) early.push(link)
        else started.#accept(link)
      }),
    ).catch((error: unknown) => {
      throw listenError(formatAddress(bind.host, bind.port), 'Cluster.start', error)
    })
    const self = {
      address: formatAddress(bind.advertised, bind.advertisedPort ?? listener.port),
      uid: system.uid,
    }
    started = new Remoting(system, network, listener, self, options)
    for (const link of early) started.#accept(link)
    return started
  }

  #hostFor(identity: Identity, settings: LinkSettings): InboundHost {
    const { system } = this
    const counters = this.#counters
    const log = this.#log
    return {
      platform: system.platform,
      log: system.log,
      identity,
      settings,
      connect: (host, port, handlers) =>
        detached(() => this.#network.connect(host, port, handlers)),
      translator: (peer) => this.#translatorFor(peer),
      homeTranslator: this.#homeTranslator(),
      isQuarantined: (node) => this.#quarantine.has(node),
      isToldRemoved: (node) => this.#quarantine.isHarmful(node),
      warn: (fields, phrase) => log.warn(fields, phrase),
      opened: (node, stream) => this.#publish({ type: 'LinkOpened', node, stream }),
      lost: (node, stream, reason) => {
        this.#publish({ type: 'LinkClosed', node, stream, reason })
        this.#linkEnded(node)
      },
      drop: (message, recipient, reason) => {
        counters.dropped(reason, 1)
        system.deadLetters.drop(message, recipient, reason)
      },
      count: (reason, messages) => counters.dropped(reason, messages),
      sent: (bytes, messages) => counters.sent(bytes, messages),
      toldRemoved: (by) => {
        this.#publish({ type: 'ThisNodeQuarantined', by })
        this.#observer?.toldRemoved(by)
      },
      received: (bytes) => {
        counters.receivedFrame(bytes)
        this.#delivery.fence.turn()
      },
      greeted: (peer, link) => {
        counters.accepted()
        this.#inbound.greeted(link)
        this.#associations.for(peer.address).met(peer)
      },
      refused: (remote, reason) => this.linkRefused(remote, reason),
      closed: (link) => {
        this.#inbound.closed(link)
        const { peer } = link
        if (peer !== undefined) this.#linkEnded(peer)
        const hasSaidAll = peer !== undefined && !this.#inbound.mayBring(peer)
        if (hasSaidAll && this.#lastWords.isAwaited(peer)) this.#quarantineNow(peer, 'left', false)
      },
      resolve: (peer, target, payload, patience) =>
        this.#delivery.resolve(peer, target, payload, patience),
    }
  }

  /** Who is told what the links learn about nodes. */
  observe(observer: RemotingObserver): void {
    this.#observer = observer
  }

  /** Holds back what comes in while this node may not work for others; opened by whoever closed it. */
  get fence(): Fence {
    return this.#delivery.fence
  }

  // ---- sending ----

  tell(ref: RemoteRef, message: unknown): void {
    if (this.#mayNotSend(ref.node)) {
      this.#host.drop(message, ref, this.#isShutDown ? 'LinkClosed' : 'NodeRemoved')
      return
    }
    const system = this.system as SystemCore
    const context =
      system.observer?.told === undefined
        ? undefined
        : this.#contextOf(system.tap?.told(ref, message))
    this.#associations.for(ref.node.address).tell(ref, message, context)
  }

  /** Sends a message to the same service on another node; `to` without uid reaches whoever is there. */
  post<T>(
    to: UniqueAddress | { readonly address: string; readonly uid?: undefined },
    protocol: Protocol<T>,
    message: T,
  ): void {
    if (!this.#isShutDown && (to.uid === undefined || !this.#mayNotSend(to))) {
      const context = this.#contextOf((this.system as SystemCore).tap?.forwarding?.carried)
      this.#associations.for(to.address).post(protocol, message, to.uid, context)
      return
    }
    const reason = this.#isShutDown ? 'LinkClosed' : 'NodeRemoved'
    dropPost(this.#host, { protocol, recipient: this.#nobodyAt(to.address) }, message, reason)
  }

  #contextOf(carried: unknown): Uint8Array | undefined {
    if (carried === undefined) return undefined
    const { observer, tap } = this.system as SystemCore
    return observer?.toHeaders === undefined
      ? encodeContext(carried)
      : encodeHeaders(tap?.toHeaders(carried))
  }

  /** Backpressure: false while the stream's queue is half full or more. A bulk sender should pause then. */
  hasRoom(address: string, stream: StreamName): boolean {
    return this.#associations.known(address)?.hasRoom(stream) ?? true
  }

  /** Has messages of `protocol` handled by `handle`, in the turn in which they arrive. */
  register<T>(protocol: Protocol<T>, handle: (from: UniqueAddress, message: T) => void): void {
    this.#delivery.register(protocol, handle)
  }

  remoteRef(node: UniqueAddress, path: string, uid: number): RemoteRef {
    return new RemoteRef(this, node, path, uid)
  }

  /** Counts and logs a connection that was turned away. */
  linkRefused(remote: string, reason: string): void {
    this.#counters.refused()
    this.#log.warn({ remote, reason }, 'link refused')
  }

  /** Counts a message that its service did not accept. */
  refused(reason: string): void {
    this.#counters.dropped(reason, 1)
  }

  #mayNotSend(node: UniqueAddress): boolean {
    return this.#isShutDown || this.#quarantine.has(node)
  }

  #associate(address: string): Association {
    return new Association(
      this.#host,
      address,
      this.#nobodyAt(address),
      this.#largePaths,
      (peer) => {
        // Whatever ran at that address before has ended.
        this.#inbound.closeOthersAt(peer, 'another incarnation of this node has started')
        this.#watching.nodeStarted(peer)
      },
    )
  }

  /** The recipient that dead letters name for messages of services. */
  #nobodyAt(address: string): DeadRef {
    return new DeadRef(this.system, `troupe://${address}/system`)
  }

  #translatorFor(peer: UniqueAddress): RefTranslator {
    return {
      self: this.self,
      peer,
      local: (path, uid) => this.#delivery.find(path, uid),
      remote: (node, path, uid) => this.remoteRef(node, path, uid),
      system: this.system,
      messageTypes: this.#messageTypes.isEmpty ? undefined : this.#messageTypes,
      omitted: (field, err) =>
        this.#log.warn(
          { field, err },
          'a field of an error could not be encoded; sending the error without it',
        ),
    }
  }

  /** As `#translatorFor` nobody in particular; what stands for ours is ours again when it is read back. */
  #homeTranslator(): RefTranslator {
    const local = (path: string, uid: number): LocalRef | DeadRef => this.#delivery.find(path, uid)
    return {
      ...this.#translatorFor(NOBODY),
      remote: (node, path, uid) =>
        node === NOBODY ? local(path, uid) : this.remoteRef(node, path, uid),
    }
  }

  // ---- watching ----

  tellSystem(ref: RemoteRef, message: SystemMessage): void {
    this.#watching.tellSystem(ref, message)
  }

  /** Confirms what has come, and looks after the links. */
  #tick(): void {
    const { clock, timers } = this.system.platform
    if (++this.#ticks % (CONFIRM_EVERY_MS / LOOK_EVERY_MS) === 0) this.#inbound.confirm()
    const since = clock.monotonicMs() - this.#settings.watchGiveUpMs
    for (const node of this.#associations.look(since)) {
      this.#giveUp(node, 'watch messages unacknowledged for too long')
    }
    timers.start(this.#tickTimer, LOOK_EVERY_MS)
  }

  /** Watches are never dropped silently: who cannot be told of them is given up, and they end. */
  #giveUp(node: UniqueAddress, reason: string): void {
    this.quarantine(node, reason)
    this.#observer?.unresponsive(node)
  }

  // ---- asking ----

  /**
   * Whose links to us are all gone has ended, most likely, if one of ours to it has broken as well. While there is
   * one, answers may still come over it, also from a node that takes nothing any more because it leaves.
   */
  #linkEnded(node: UniqueAddress): void {
    if (this.#inbound.hasLinkOf(node) || this.failureOf(node.address) === undefined) return
    this.#endAsks(node)
  }

  #endAsks(node: UniqueAddress): void {
    const system = this.system as SystemCore
    system.endAsks((each) => sameNode(each, node))
  }

  // ---- telling what happens ----

  #publish(event: LinkEvent): void {
    this.system.eventStream.publish(LinkEvents, event)
  }

  // ---- receiving ----

  #accept(link: Link): void {
    if (this.#isShutDown) link.close(1001, 'shutting down')
    else this.#inbound.accept(link)
  }

  // ---- forgetting ----

  /**
   * Nothing is sent to that incarnation any more and nothing taken from it; its watchers are told.
   * Irreversible. `inOrder`: it has left in good order, so what it said last is still taken in, also over
   * a link that is not open yet, until it closes its links or a few seconds have passed, and it is not
   * told; otherwise it is, and stops.
   */
  quarantine(node: UniqueAddress, reason: string, inOrder = false): void {
    if (this.#isShutDown || this.#quarantine.has(node)) return
    if (inOrder) this.#lastWords.await(node)
    else this.#quarantineNow(node, reason, !inOrder)
  }

  #quarantineNow(node: UniqueAddress, reason: string, isHarmful: boolean): void {
    this.#lastWords.end(node)
    if (!this.#quarantine.add(node, isHarmful)) return
    this.#inbound.closeLinksOf(node, isHarmful ? REMOVED : LEFT)
    this.#associations.nodeRemoved(node)
    this.#endAsks(node)
    this.#watching.nodeRemoved(node)
    this.system.log.debug({ node: nodeKey(node), reason, isHarmful }, 'node quarantined')
    this.#publish({ type: 'NodeQuarantined', node, reason, isHarmful })
  }

  /** Sends what waits, within reason, then closes all links and stops listening. */
  shutdown(): Promise<void> {
    return (this.#ending ??= this.#end())
  }

  async #end(): Promise<void> {
    this.system.platform.timers.cancel(this.#tickTimer)
    this.#lastWords.endAll()
    // The others learn what has come from them before we close their links: all else is lost.
    this.#inbound.confirm()
    await this.#associations.flushed(this.system.platform, this.#settings.shutdownFlushMs)
    this.#isShutDown = true
    this.#delivery.fence.discard()
    this.#associations.close()
    this.#inbound.closeAll(1001, 'shutting down')
    await this.#listener.close()
  }

  // ---- what is known ----

  get metrics(): LinkMetrics {
    const { queued, unacknowledged } = this.#associations
    return { ...this.#counters.counts, queued, unacknowledged }
  }

  /** How this node stands with every address it has to do with, by address. */
  get associations(): readonly AssociationSnapshot[] {
    return this.#associations.snapshots
  }

  /** Why the node at `address` could not be reached the last time; undefined when it could. */
  failureOf(address: string): string | undefined {
    return this.#associations.known(address)?.failure
  }
}

/** The peer of messages that wait: it is not known yet which incarnation will get them. */
const NOBODY: UniqueAddress = { address: '', uid: '' }
