import { type ActorContext, type ActorRef, Behaviors } from '@troupe/actor'
import { type ActorCell, captureTrace, type SystemCore, withTrace } from '@troupe/actor/spi'
import type { Cluster } from '../cluster.ts'
import type { ClusterEvent } from '../cluster-events.ts'
import { sameNode, type UniqueAddress } from '../node-address.ts'
import { SingletonInlet } from './inlet.ts'
import { backlogProtocol, type LocationMessage, type SingletonMessage } from './messages.ts'
import { PacedSender } from './paced-sender.ts'
import type { SingletonLocation } from './singleton-location.ts'

/** The configuration of a singleton's proxy. */
export interface ProxiedSingleton {
  readonly name: string
  readonly role: string | undefined
  /** Shared with the node's `ClusterSingleton`. */
  readonly location: SingletonLocation
  readonly bufferSize: number
  /** Replaces `bufferSize` once no instance has run for `OUTAGE_TICKS` and no member is leaving. */
  readonly outageBufferSize: number
  send(to: UniqueAddress, message: SingletonMessage['message']): void
}

/** A location update for the proxy. It is a class so that no user message can be mistaken for it. */
export class LocationEnvelope {
  readonly from: UniqueAddress
  readonly message: LocationMessage
  constructor(from: UniqueAddress, message: LocationMessage) {
    this.from = from
    this.message = message
  }
}

/** Sent at shutdown. The proxy replies once its buffer is sent, or no node can take it. */
export class FlushRequest {
  readonly replyTo: ActorRef<'Flushed'>
  constructor(replyTo: ActorRef<'Flushed'>) {
    this.replyTo = replyTo
  }
}

class MembersChanged {}

class Tick {}

interface Buffered<M> {
  readonly message: M
  /** The sender's trace. */
  readonly carried: unknown
}

/** Starts a singleton's proxy on this node. It forwards messages, and buffers them while it knows no instance. */
export function startProxy<M>(
  cluster: Cluster,
  singleton: ProxiedSingleton,
): ActorRef<M | LocationEnvelope> {
  type Message = M | LocationEnvelope | FlushRequest | MembersChanged | Tick
  const behavior = Behaviors.setup<Message>((context) => {
    cluster.subscribe(context.messageAdapter<ClusterEvent>(() => new MembersChanged()))
    context.timers.startTimerWithFixedDelay('tick', new Tick(), TICK_MS)
    return Behaviors.receive(
      (message) => {
        if (message instanceof LocationEnvelope)
          proxy.onLocationMessage(message.from, message.message)
        else if (message instanceof MembersChanged) proxy.onMembersChanged()
        else if (message instanceof Tick) proxy.tick()
        else if (message instanceof FlushRequest) proxy.replyWhenFlushed(message)
        else proxy.forwardOrBuffer(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop') proxy.onPostStop()
        if (signal.type !== 'Terminated') return Behaviors.unhandled
        proxy.onInstanceTerminated(signal.ref)
        return Behaviors.same
      },
    )
  })
  const cell = cluster.system.systemActorOf(
    behavior,
    `singleton-proxy-${singleton.name}`,
  ) as ActorCell
  const proxy = new SingletonProxy<M>(cell, cluster, singleton)
  cell.dispatcher.attempts.forwardingActors.add(cell)
  // The app's messages bypass the proxy's mailbox, where a later reply to the singleton would overtake them.
  const enqueue = cell.tell.bind(cell)
  cell.tell = (message) => {
    const isOwn = message instanceof LocationEnvelope || message instanceof FlushRequest
    if (isOwn || message === undefined || cell.isTerminated) enqueue(message)
    else proxy.forwardOrBuffer(message as M)
  }
  return cell
}

class SingletonProxy<M> {
  readonly #context: ActorContext<never>
  readonly #cluster: Cluster
  readonly #singleton: ProxiedSingleton
  readonly #location: SingletonLocation
  #instance: ActorRef<M> | undefined
  #buffer: Buffered<M>[] = []
  /** Sends the buffer to the current instance. */
  #bufferSender: PacedSender<Buffered<M>> | undefined
  /** The seconds for which messages have been buffered while the expected host, if any, stayed the same. */
  #stuckTicks = 0
  /** For how many seconds there has been neither an instance nor a leaving member. */
  #outageTicks = 0
  /** The time at which this stopping node gives up waiting for an instance, and relays its buffer. */
  #relayAt: number | undefined
  /** The node to which the buffer was relayed. Later messages also go there, to keep their order. */
  #relayTarget: UniqueAddress | undefined
  /** When the buffer was last given to a link. */
  #flushedAt = -Infinity

  constructor(context: ActorContext<never>, cluster: Cluster, singleton: ProxiedSingleton) {
    this.#context = context
    this.#cluster = cluster
    this.#singleton = singleton
    this.#location = singleton.location
  }

  forwardOrBuffer(message: M): void {
    const flush = this.#bufferSender
    if (flush?.size === 0) {
      if (this.#relayTarget === undefined) this.#forward(message)
      else flush.send({ message, carried: undefined })
      return
    }
    const { system, self } = this.#context
    const buffered = { message, carried: captureTrace(system, self, message) }
    if (flush === undefined) {
      this.#buffer.push(buffered)
      this.#dropOldest()
    } else if (flush.size < this.#singleton.bufferSize) flush.send(buffered)
    else this.#drop(message, 'SingletonBufferFull')
  }

  #forward(message: M): void {
    if (this.#instance instanceof SingletonInlet) this.#instance.tell(message, true)
    else this.#instance?.tell(message)
  }

  #dropOldest(): void {
    const { bufferSize, outageBufferSize } = this.#singleton
    const limit = this.#outageTicks < OUTAGE_TICKS ? bufferSize : outageBufferSize
    const excess = this.#buffer.length - limit
    if (excess <= 0) return
    for (const { message } of this.#buffer.splice(0, excess))
      this.#drop(message, 'SingletonBufferFull')
  }

  onLocationMessage(from: UniqueAddress, message: LocationMessage): void {
    if (this.#relayTarget !== undefined) return
    if (message.type === 'InstanceGone') {
      this.#location.onInstanceGone(message.epoch)
      this.#forgetInstanceIfGone()
    } else if (message.type === 'InstanceAt' && this.#location.onInstanceAt(from, message.epoch)) {
      const ref = this.#refTo(from, message.path, message.uid)
      this.#forgetInstance()
      this.#instance = ref
      this.#outageTicks = 0
      const { system, self } = this.#context
      // The entry stays until the next instance is found, because failures of asks sent to this one may still arrive.
      const whereabouts = { node: from, localPath: ref.path, actorPath: message.path }
      ;(system as SystemCore).proxyTargets.set(self, whereabouts)
      this.#context.watch(ref)
      this.#context.log.debug({ node: from.address, epoch: message.epoch }, 'singleton found')
      this.#flushTo(from, (each) => this.#forward(each))
    }
  }

  #flushTo({ address }: UniqueAddress, send: (message: M) => void): void {
    const { remoting, system } = this.#cluster
    if (this.#buffer.length > 0) this.#flushedAt = this.#now()
    this.#bufferSender = new PacedSender(system, {
      hasRoom: () => remoting.hasRoom(address, 'ordinary') && remoting.hasRoom(address, 'large'),
      send: (each) => withTrace(system, each.carried, () => send(each.message)),
    })
    for (const each of this.#buffer.splice(0)) this.#bufferSender.send(each)
  }

  #refTo(node: UniqueAddress, path: string, uid: number): ActorRef<M> {
    const { remoting, self, system } = this.#cluster
    const local = sameNode(node, self)
      ? (system as SystemCore).singletonInlets.get(path)
      : undefined
    return (local ?? remoting.remoteRef(node, path, uid)) as ActorRef<M>
  }

  onMembersChanged(): void {
    const before = this.#location.oldest
    this.#location.onMembersChanged(this.#cluster.state.members)
    this.#forgetInstanceIfGone()
    if (this.#location.oldest?.uid === before?.uid) return
    this.#stuckTicks = 0
    this.requestLocation()
  }

  /** Looks for the instance, and warns about a long outage. Runs every second. */
  tick(): void {
    this.requestLocation()
    const isMoving = this.#cluster.state.members.some(({ status }) => LEAVING.includes(status))
    this.#outageTicks = this.#bufferSender !== undefined || isMoving ? 0 : this.#outageTicks + 1
    if (this.#outageTicks === OUTAGE_TICKS) this.#dropOldest()
    this.#stuckTicks = this.#isBufferStuck() ? this.#stuckTicks + 1 : 0
    if (this.#stuckTicks === 0) return
    const { oldest } = this.#location
    const waiting = this.#buffer.length
    if (oldest === undefined && this.#stuckTicks === OWNERLESS_TICKS) {
      const { role } = this.#singleton
      this.#context.log.warn(
        { role, waiting },
        'no member has the role of a singleton; its messages are buffered. Start a node with that role',
      )
    }
    // A successor stays silent during the previous host's removal margin, so warn only after that.
    const ownerMs = this.#cluster.removalMarginMs + OWNERLESS_TICKS * TICK_MS
    if (oldest !== undefined && this.#stuckTicks === Math.ceil(ownerMs / TICK_MS)) {
      this.#context.log.warn(
        { node: oldest.address, waiting },
        'singleton not responding; its messages are buffered. Start it on every node that may run it',
      )
    }
  }

  /** Whether messages are buffered without a normal cause, such as an unreachable host or this node still joining. */
  #isBufferStuck(): boolean {
    const { instance, oldest } = this.#location
    const { unreachable } = this.#cluster.state
    return (
      this.#buffer.length > 0 &&
      instance === undefined &&
      (oldest !== undefined || this.#singleton.role !== undefined) &&
      this.#cluster.selfMember?.status === 'Up' &&
      !unreachable.some(({ node }) => node.uid === oldest?.uid)
    )
  }

  requestLocation(): void {
    const { instance, oldest } = this.#location
    if (instance === undefined && oldest !== undefined)
      this.#singleton.send(oldest, { type: 'WhereIs' })
  }

  onInstanceTerminated(ref: ActorRef<never>): void {
    if (this.#instance?.equals(ref) !== true) return
    this.#location.onInstanceGone(this.#location.instance?.epoch ?? 0)
    this.#resumeBuffering()
  }

  onPostStop(): void {
    this.#resumeBuffering()
    if (this.#buffer.length === 0) return
    this.#context.log.warn(
      { messages: this.#buffer.length },
      'node stopped before its singleton was available; the buffered messages are dead letters',
    )
    for (const { message } of this.#buffer) this.#drop(message, 'SingletonUnavailable')
  }

  replyWhenFlushed(request: FlushRequest): void {
    if (!this.#isFlushing()) request.replyTo.tell('Flushed')
    else this.#context.timers.startSingleTimer('flush', request as never, FLUSH_POLL_MS)
  }

  #isFlushing(): boolean {
    const { selfMember, isShutDown, remoting } = this.#cluster
    if (selfMember?.status !== 'Exiting' || isShutDown) return false
    const target = this.#relayTarget ?? this.#location.instance?.node
    if (target === undefined) return this.#buffer.length > 0 && this.#relayToSuccessor()
    if (this.#bufferSender?.size !== 0) return true
    // Wait for queued messages, because a link to a new host may take longer to open than `shutdownFlushMs` allows.
    const link = remoting.associations.find(({ address }) => address === target.address)
    const isQueued = link?.streams.some(({ queued }) => queued > 0) === true
    return isQueued && this.#now() < this.#flushedAt + this.#cluster.settings.handshakeTimeoutMs
  }

  /** Waits briefly for an instance, and then gives the buffer to its next host. False if no node can take it. */
  #relayToSuccessor(): boolean {
    const { remoting } = this.#cluster
    const recipient = this.#location.successor
    if (recipient === undefined) return false
    if (this.#now() < (this.#relayAt ??= this.#now() + RELAY_AFTER_MS)) return true
    const { name } = this.#singleton
    this.#relayTarget = recipient
    this.#flushTo(recipient, (value) =>
      remoting.post(recipient, backlogProtocol, { name, message: { type: 'Relayed', value } }),
    )
    return true
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }

  #forgetInstanceIfGone(): void {
    if (this.#location.instance === undefined && this.#relayTarget === undefined)
      this.#forgetInstance()
  }

  #forgetInstance(): void {
    if (this.#instance !== undefined) this.#context.unwatch(this.#instance)
    this.#resumeBuffering()
  }

  #resumeBuffering(): void {
    if (this.#bufferSender !== undefined) this.#buffer = this.#bufferSender.takeAll()
    this.#bufferSender = undefined
    this.#instance = undefined
  }

  #drop(message: M, reason: string): void {
    this.#context.system.deadLetters.drop(message, this.#context.self, reason)
  }
}

const TICK_MS = 1_000
const FLUSH_POLL_MS = 10
/**
 * The delay before relaying the buffer. It lets the successor learn that the old instance has stopped, so that it does
 * not forward the messages there.
 */
const RELAY_AFTER_MS = 500
/** The seconds to wait for a host to appear before logging a warning. */
const OWNERLESS_TICKS = 10
/** The seconds without an instance that count as an outage: longer than a restart or failover. */
const OUTAGE_TICKS = 30
const LEAVING: readonly string[] = ['Leaving', 'Exiting']
