import type { ActorSystem, Link, Listener, Network, TimerTask } from '@troupe/actor'
import {
  runOutsideAsyncContext,
  type LocalRef,
  RateLimitedLog,
  type SystemCore,
  type SystemMessage,
  timerTask,
  TracedContext,
  tracerOf,
} from '@troupe/actor/spi'
import { RemoteWatch } from '../death-watch/remote-watch.ts'
import { RemoteWatchDriver } from '../death-watch/remote-watch-driver.ts'
import { listenError } from '../errors.ts'
import type { Fence } from '../fencing/fence.ts'
import { type LinkEnvironment, reportRefusedLink } from '../links/environment.ts'
import { InboundLinks } from '../links/inbound-links.ts'
import { LinkCounters, type LinkMetrics } from '../links/link-counters.ts'
import { type LinkEvent, LinkEvents } from '../links/link-events.ts'
import { ACKNOWLEDGE_EVERY_MS, CHECK_EVERY_MS } from '../links/link-liveness.ts'
import type { LinkSettings } from '../links/link-settings.ts'
import type { MessageContext } from '../links/batch.ts'
import { addSender, encodeContext, encodeHeaders } from '../links/message-context.ts'
import { dropServiceMessage } from '../links/service-message.ts'
import { LEFT, type Protocol, REMOVED, type StreamName } from '../links/protocol.ts'
import { Quarantine } from '../links/quarantine.ts'
import { formatAddress, nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { type Credentials, identityOf } from '../security/identity.ts'
import { MessageTypes } from '../serialization/message-types.ts'
import type { RefTranslator } from '../serialization/payload-codec.ts'
import type { AssociationSnapshot } from './association.ts'
import { Associations, serviceDeadRef } from './associations.ts'
import { Delivery } from './delivery.ts'
import { RemoteRefCache } from './remote-ref-cache.ts'
import { DeadRef, type RefTransport, RemoteRef } from './remote-ref.ts'

export interface RemotingOptions extends Credentials {
  readonly settings: LinkSettings
}

/** Receives the link events that affect membership. */
export interface RemotingObserver {
  /** Called when the peer `by` has removed this node and refuses its links. */
  onRemovalNotice(by: UniqueAddress): void
  /** Called when `node` has been quarantined for not acknowledging watch messages. */
  onUnresponsive(node: UniqueAddress): void
  /** Called after the first handshake with `node`, with the feature bits that both ends support. */
  onHandshake?(node: UniqueAddress, features: number): void
}

/**
 * Manages this node's links: routes messages to each address's association, ensures that every watch ends, and
 * quarantines removed nodes. It does not track membership.
 */
export class Remoting implements RefTransport {
  readonly system: ActorSystem
  readonly self: UniqueAddress
  readonly #listener: Listener
  readonly #env: LinkEnvironment
  readonly #counters = new LinkCounters()
  readonly #remoteRefCache = new RemoteRefCache()
  readonly #delivery: Delivery
  readonly #inboundLinks: InboundLinks
  readonly #associations: Associations
  readonly #remoteWatch = new RemoteWatch()
  readonly #watchDriver: RemoteWatchDriver
  readonly #messageTypes: MessageTypes
  readonly #quarantine = new Quarantine()
  /** By node key: incarnations that have left gracefully, whose last messages are accepted until the timer fires. */
  readonly #pendingQuarantines = new Map<string, TimerTask>()
  readonly #tickTimer: TimerTask = { ...timerTask(() => this.#tick()), whenSkipped: 'Postpone' }
  #ticks = 0
  #observer: RemotingObserver | undefined
  #isShutDown = false
  #shutdownPromise: Promise<void> | undefined

  private constructor(
    system: ActorSystem,
    network: Network,
    listener: Listener,
    self: UniqueAddress,
    options: RemotingOptions,
  ) {
    this.system = system
    this.self = self
    this.#listener = listener
    this.#messageTypes = new MessageTypes(options.settings.messageTypes)
    const rateLimitedLog = new RateLimitedLog(system.log, system.platform.clock)
    this.#env = {
      platform: system.platform,
      network,
      identity: identityOf(options, self, options.settings),
      settings: options.settings,
      log: system.log,
      rateLimitedLog,
      counters: this.#counters,
      quarantine: this.#quarantine,
      translator: (peer) => this.#refTranslatorFor(peer),
      queueTranslator: this.#queuedRefTranslator(),
      drop: (message, recipient, reason) => {
        this.#counters.drop(reason, 1)
        system.deadLetters.drop(message, recipient, reason)
      },
      count: (reason, messages) => this.#counters.drop(reason, messages),
      publish: (event) => this.#publish(event),
    }
    this.#delivery = new Delivery(system, this.#counters, rateLimitedLog)
    this.#inboundLinks = new InboundLinks(
      this.#env,
      this.#delivery,
      (peer, features) => this.#associations.getOrCreate(peer.address).onHandshake(peer, features),
      (peer) => this.#onInboundClosed(peer),
    )
    this.#associations = new Associations(
      system,
      this.#env,
      this.#inboundLinks,
      this.#remoteWatch,
      (peer, features) => this.#observer?.onHandshake?.(peer, features),
    )
    this.#watchDriver = new RemoteWatchDriver(
      this,
      this.#associations,
      this.#delivery,
      this.#remoteWatch,
    )
    system.platform.timers.start(this.#tickTimer, CHECK_EVERY_MS)
  }

  /** Listens at `host:port`. `advertised` is the host at which peers reach this node. */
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
    const listener = await runOutsideAsyncContext(() =>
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

  /** Sets the single observer of link events. */
  observe(observer: RemotingObserver): void {
    this.#observer = observer
  }

  /** Holds back incoming messages after a process pause, until membership is confirmed. */
  get fence(): Fence {
    return this.#delivery.fence
  }

  // ---- sending ----

  tell(ref: RemoteRef, message: unknown): void {
    if (this.#mayNotSend(ref.node)) {
      this.#env.drop(message, ref, this.#isShutDown ? 'LinkClosed' : 'NodeRemoved')
      return
    }
    const system = this.system as SystemCore
    const context =
      system.observer?.told === undefined && system.tap?.tracer === undefined
        ? undefined
        : this.#contextOf(system.tap?.contextForMessage(ref, message))
    this.#associations.getOrCreate(ref.node.address).tell(ref, message, context)
  }

  /** Sends a message to the same service on another node. Without `to.uid`, any incarnation there receives it. */
  post<T>(
    to: UniqueAddress | { readonly address: string; readonly uid?: undefined },
    protocol: Protocol<T>,
    message: T,
  ): void {
    if (!this.#isShutDown && (to.uid === undefined || !this.#mayNotSend(to))) {
      const context = this.#contextOf((this.system as SystemCore).tap?.forwardedContext?.carried)
      this.#associations.getOrCreate(to.address).post(protocol, message, to.uid, context)
      return
    }
    const reason = this.#isShutDown ? 'LinkClosed' : 'NodeRemoved'
    dropServiceMessage(
      this.#env,
      { protocol, recipient: serviceDeadRef(this.system, to.address) },
      message,
      reason,
    )
  }

  #contextOf(carried: unknown): MessageContext | undefined {
    if (!(carried instanceof TracedContext)) return this.#encodeTraceContext(carried)
    // The observer of a simulated node has no context.
    if (tracerOf(this.system)?.isSimulated === true) return carried
    const context = this.#encodeTraceContext(carried.carried)
    return carried.sender === undefined ? context : addSender(context, carried.sender)
  }

  #encodeTraceContext(carried: unknown): Uint8Array | undefined {
    if (carried === undefined) return undefined
    const { observer, tap } = this.system as SystemCore
    return observer?.toHeaders === undefined
      ? encodeContext(carried)
      : encodeHeaders(tap?.toHeaders(carried))
  }

  /** Backpressure: false while the stream's queue is half full or more. A bulk sender should pause then. */
  hasRoom(address: string, stream: StreamName): boolean {
    return this.#associations.get(address)?.hasRoom(stream) ?? true
  }

  /** Registers the handler of `protocol`, which runs synchronously as each message arrives. */
  register<T>(protocol: Protocol<T>, handle: (from: UniqueAddress, message: T) => void): void {
    this.#delivery.register(protocol, handle)
  }

  remoteRef(node: UniqueAddress, path: string, uid: number): RemoteRef {
    return this.#remoteRefCache.intern(new RemoteRef(this, node, path, uid))
  }

  /** Replaces the links to a silent node, on every stream, unless they were dialed within `youngMs`. */
  redial(address: string, youngMs: number): void {
    this.#associations.get(address)?.redial(youngMs)
  }

  /** Counts and logs a refused connection. */
  linkRefused(remote: string, reason: string): void {
    reportRefusedLink(this.#env, remote, reason)
  }

  /** Counts a message that its service did not accept. */
  refused(reason: string): void {
    this.#counters.drop(reason, 1)
  }

  #mayNotSend(node: UniqueAddress): boolean {
    return this.#isShutDown || this.#quarantine.has(node)
  }

  #refTranslatorFor(peer: UniqueAddress): RefTranslator {
    return {
      self: this.self,
      peer,
      local: (path, uid) => this.#delivery.findLocalRef(path, uid),
      remote: (node, path, uid) => this.remoteRef(node, path, uid),
      system: this.system,
      messageTypes: this.#messageTypes.isEmpty ? undefined : this.#messageTypes,
      omitted: (field, err) =>
        this.#env.rateLimitedLog.warn(
          { field, err },
          'a field of an error could not be encoded; sending the error without it',
        ),
    }
  }

  /** Creates the translator for queued messages, whose peer is unknown. Local refs decode back to local refs. */
  #queuedRefTranslator(): RefTranslator {
    const local = (path: string, uid: number): LocalRef | DeadRef =>
      this.#delivery.findLocalRef(path, uid)
    return {
      ...this.#refTranslatorFor(UNKNOWN_PEER),
      remote: (node, path, uid) =>
        node === UNKNOWN_PEER ? local(path, uid) : this.remoteRef(node, path, uid),
    }
  }

  // ---- watching ----

  tellSystem(ref: RemoteRef, message: SystemMessage): void {
    if (this.#watchDriver.tellSystem(ref, message, this.#mayNotSend(ref.node))) return
    this.#counters.drop('WatchQueueFull', 1)
    this.#quarantineUnresponsive(ref.node, 'too many unacknowledged watch messages')
  }

  /** Sends receipts, and checks the links and unacknowledged watch messages. */
  #tick(): void {
    const { clock, timers } = this.system.platform
    if (++this.#ticks % (ACKNOWLEDGE_EVERY_MS / CHECK_EVERY_MS) === 0)
      this.#inboundLinks.sendAcknowledgements()
    const since = clock.monotonicMs() - this.#env.settings.watchGiveUpMs
    for (const node of this.#associations.checkAll(since)) {
      this.#quarantineUnresponsive(node, 'watch messages unacknowledged for too long')
    }
    timers.start(this.#tickTimer, CHECK_EVERY_MS)
  }

  /**
   * Quarantines a peer that does not acknowledge watch messages, so that its watches end instead of being silently
   * lost.
   */
  #quarantineUnresponsive(node: UniqueAddress, reason: string): void {
    this.quarantine(node, reason)
    this.#observer?.onUnresponsive(node)
  }

  // ---- asks ----

  /**
   * Fails pending asks to a peer that has probably stopped: an outbound link has failed, and no inbound link remains.
   * An inbound link could still carry replies, even from a leaving node.
   */
  #failAsksIfDisconnected(node: UniqueAddress): void {
    if (this.#inboundLinks.hasLinkOf(node) || this.failureOf(node.address) === undefined) return
    this.#failAsksTo(node)
  }

  #failAsksTo(node: UniqueAddress): void {
    const system = this.system as SystemCore
    system.failAsksToLostNodes((each) => sameNode(each, node))
  }

  // ---- events ----

  #publish(event: LinkEvent): void {
    this.system.eventStream.publish(LinkEvents, event)
    if (event.type === 'LinkClosed') this.#failAsksIfDisconnected(event.node)
    else if (event.type === 'ThisNodeQuarantined') this.#observer?.onRemovalNotice(event.by)
  }

  // ---- receiving ----

  #accept(link: Link): void {
    if (this.#isShutDown) link.close(1001, 'shutting down')
    else this.#inboundLinks.accept(link)
  }

  #onInboundClosed(peer: UniqueAddress): void {
    this.#failAsksIfDisconnected(peer)
    const hasSentAll =
      this.#pendingQuarantines.has(nodeKey(peer)) && !this.#inboundLinks.mayStillReceiveFrom(peer)
    if (hasSentAll) this.#quarantineNow(peer, 'left', false)
  }

  // ---- quarantine and shutdown ----

  /**
   * Permanently ends all communication with an incarnation, and notifies the watchers of its actors. The peer is told
   * of its removal and shuts down, unless it has left gracefully (`inOrder`). In that case its last messages are still
   * accepted, even on a link that is not open yet, until it closes its links or 5 s pass.
   */
  quarantine(node: UniqueAddress, reason: string, inOrder = false): void {
    if (this.#isShutDown || this.#quarantine.has(node)) return
    if (!inOrder) return this.#quarantineNow(node, reason, true)
    if (this.#pendingQuarantines.has(nodeKey(node))) return
    const timer = timerTask(() => this.#quarantineNow(node, 'left', false))
    this.#pendingQuarantines.set(nodeKey(node), timer)
    this.system.platform.timers.start(timer, QUARANTINE_DELAY_MS)
  }

  #quarantineNow(node: UniqueAddress, reason: string, isHarmful: boolean): void {
    const timer = this.#pendingQuarantines.get(nodeKey(node))
    if (timer !== undefined) this.system.platform.timers.cancel(timer)
    this.#pendingQuarantines.delete(nodeKey(node))
    if (!this.#quarantine.add(node, isHarmful)) return
    this.#inboundLinks.closeLinksOf(node, isHarmful ? REMOVED : LEFT)
    this.#associations.onNodeRemoved(node)
    this.#failAsksTo(node)
    this.#remoteWatch.onNodeRemoved(node)
    this.system.log.debug({ node: nodeKey(node), reason, isHarmful }, 'node quarantined')
    this.#publish({ type: 'NodeQuarantined', node, reason, isHarmful })
  }

  /** Sends pending messages for up to `shutdownFlushMs`, then closes all links and stops listening. */
  shutdown(): Promise<void> {
    return (this.#shutdownPromise ??= this.#flushAndClose())
  }

  async #flushAndClose(): Promise<void> {
    this.system.platform.timers.cancel(this.#tickTimer)
    for (const timer of this.#pendingQuarantines.values()) this.system.platform.timers.cancel(timer)
    this.#pendingQuarantines.clear()
    // Send final receipts, so that peers can tell which of their messages were lost.
    this.#inboundLinks.sendAcknowledgements()
    await this.#associations.flush(this.#env.settings.shutdownFlushMs)
    this.#isShutDown = true
    this.#delivery.fence.dropHeldMessages()
    this.#associations.close()
    this.#inboundLinks.closeAll(1001, 'shutting down')
    await this.#listener.close()
  }

  // ---- diagnostics ----

  get metrics(): LinkMetrics {
    const { queuedCount, unacknowledgedCount } = this.#associations
    const { dropped, ...counts } = this.#counters
    return {
      ...counts,
      dropped: new Map(dropped),
      queued: queuedCount,
      unacknowledged: unacknowledgedCount,
    }
  }

  /** The state of each association, sorted by address. */
  get associations(): readonly AssociationSnapshot[] {
    return this.#associations.snapshots
  }

  /**
   * The feature bits that this node offers.
   *
   * @internal
   */
  get features(): number {
    return this.#env.identity.features
  }

  /**
   * The feature bits that this node shares with `node`; undefined before a handshake with it.
   *
   * @internal
   */
  featuresOf(node: UniqueAddress): number | undefined {
    return this.#associations.get(node.address)?.featuresOf(node)
  }

  /** Returns why the last link to `address` failed, if it did. */
  failureOf(address: string): string | undefined {
    return this.#associations.get(address)?.failure
  }

  /**
   * Whether the last dial to `address` reached a node that lacks a required feature.
   *
   * @internal
   */
  isOutdated(address: string): boolean {
    return this.#associations.get(address)?.isPeerOutdated === true
  }
}

/** The placeholder peer of queued messages, whose receiving incarnation is not known yet. */
const UNKNOWN_PEER: UniqueAddress = { address: '', uid: '' }
const QUARANTINE_DELAY_MS = 5_000
