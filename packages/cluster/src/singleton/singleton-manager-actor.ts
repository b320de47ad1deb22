import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import {
  type ActorCell,
  delayShutdown,
  failAsk,
  type Failure,
  gated,
  hasWorkingDescendant,
  internal,
  isBusy,
  mailboxSize,
  stopAfterMailbox,
} from '@troupe/actor/spi'
import type { Cluster } from '../cluster.ts'
import type { ClusterEvent } from '../cluster-events.ts'
import type { Lease } from '../lease.ts'
import { HeldMessages } from '../fencing/held-messages.ts'
import { type Isolated, Isolation } from '../fencing/isolation.ts'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { SingletonBacklog, type BacklogEntry } from './backlog.ts'
import { InstanceLease, type LeaseAnswered } from './instance-lease.ts'
import {
  type BacklogMessage,
  backlogProtocol,
  type HandOverMessage,
  type LocationMessage,
  type SingletonMessage,
} from './messages.ts'
import { type ManagerEffect, SingletonManager } from './singleton-manager.ts'

/** The configuration of a singleton's manager. */
export interface ManagedSingleton<M> {
  readonly name: string
  readonly behavior: (turn: { readonly epoch: number }) => Behavior<M>
  /** The prefix of each instance's actor name. With `actor`, tests display only the singleton's name. */
  readonly instanceName: 'instance' | 'actor'
  readonly role: string | undefined
  readonly lease: Lease | undefined
  readonly stopMessage: M | undefined
  readonly stopTimeoutMs: number
  /** Sends a control message about this singleton to a node, which may be this one. */
  send(to: UniqueAddress, message: SingletonMessage['message']): void
}

export type ManagerCommand =
  | {
      readonly type: 'FromManager'
      readonly from: UniqueAddress
      readonly message: HandOverMessage | LocationMessage
    }
  | FromBacklog
  /** Sent at shutdown. The manager replies once the singleton no longer needs this node. */
  | { readonly type: 'WhenHandedOver'; readonly replyTo: ActorRef<'HandedOver'> }

interface FromBacklog {
  readonly type: 'FromBacklog'
  readonly from: UniqueAddress
  readonly message: Exclude<BacklogMessage, { readonly type: 'Relayed' }>
  /** The trace of a moved message. */
  readonly carried: unknown
}

type Message =
  | ManagerCommand
  | Isolated
  | { readonly type: 'ClusterChanged'; readonly event: ClusterEvent }
  | { readonly type: 'Tick' }
  | { readonly type: 'BacklogChanged' }
  | { readonly type: 'RetryStop' }
  | { readonly type: 'CutShort' }
  | { readonly type: 'StopTimedOut' }
  | { readonly type: 'DelayTimedOut' }
  | LeaseAnswered

/** Creates the manager actor, which runs the singleton's instance while this node is its host. */
export function singletonManagerActor<M>(
  cluster: Cluster,
  singleton: ManagedSingleton<M>,
): Behavior<ManagerCommand> {
  return Behaviors.setup<Message>((context) => {
    const driver = new SingletonManagerDriver(context, cluster, singleton)
    return Behaviors.receive(
      (message) => {
        driver.receive(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop') driver.onPostStop()
        if (signal.type !== 'Terminated') return Behaviors.unhandled
        driver.onInstanceTerminated()
        return Behaviors.same
      },
    )
  }) as Behavior<ManagerCommand>
}

class SingletonManagerDriver<M> {
  readonly #context: ActorContext<Message>
  readonly #cluster: Cluster
  readonly #singleton: ManagedSingleton<M>
  readonly #manager: SingletonManager
  readonly #lease: InstanceLease | undefined
  readonly #isolation: Isolation
  /** Whether membership changed while the node was fenced. */
  #isViewStale = false
  /** Holds the instance's next message while the node is fenced. */
  readonly #heldMessages: HeldMessages<M>
  readonly #backlog: SingletonBacklog
  /** By node key: the part of that node's backlog that has arrived. */
  readonly #incomingBacklogs = new Map<string, BacklogEntry[]>()
  #wasLeaseRefused = false
  #instance: { readonly ref: ActorRef<M>; readonly epoch: number } | undefined
  /** Whether the stop is waiting for busy descendants, piped results, or messages stashed behind such a result. */
  #isStopPostponed = false
  /** When a stop no longer waits for `pipeToSelf` results, since an instance may pipe endlessly. */
  #pipeDeadline = 0
  /** The upper limit of `#pipeDeadline` for a stopping instance that still accepts messages. */
  #pipeDeadlineMax: number | undefined
  /** Whether the instance has started a `pipeToSelf` or `context.ask` since its stop began. */
  #hasPipedSinceStop = false
  /** The backlog's `consumedCount` when the instance was told to stop. */
  #consumedAtStop = 0
  #isStopping = false
  #forcedStopCause: 'TimedOut' | 'Killed' | undefined
  #handOverWaiters: ActorRef<'HandedOver'>[] = []
  /** Resumes the node's shutdown, which is delayed while the backlog waits for the instance's cleanup. */
  #resumeShutdown: (() => void) | undefined

  constructor(context: ActorContext<Message>, cluster: Cluster, singleton: ManagedSingleton<M>) {
    const { removalMarginMs } = cluster
    this.#context = context
    this.#cluster = cluster
    this.#singleton = singleton
    this.#isolation = new Isolation(context, cluster)
    this.#heldMessages = new HeldMessages(cluster, context.system.deadLetters)
    this.#manager = new SingletonManager(cluster.self, {
      role: singleton.role,
      removalMarginMs,
      restartAfterMs: RESTART_AFTER_MS,
      retriesMax: Math.max(RETRIES_MIN, Math.ceil(removalMarginMs / RETRY_MS) + 3),
      backlogMs: singleton.stopTimeoutMs + BACKLOG_MS,
    })
    const inFlightMs = Math.min(IN_FLIGHT_MS, (singleton.stopTimeoutMs + BACKLOG_MS) / 2)
    this.#backlog = new SingletonBacklog(cluster, singleton.name, inFlightMs, () =>
      context.self.tell({ type: 'BacklogChanged' }),
    )
    const { lease } = singleton
    this.#lease = lease && new InstanceLease(lease, context, 'lease')
    cluster.subscribe(
      context.messageAdapter((event: ClusterEvent): Message => ({ type: 'ClusterChanged', event })),
    )
    context.timers.startTimerWithFixedDelay('tick', { type: 'Tick' }, RETRY_MS)
  }

  receive(message: Message): void {
    switch (message.type) {
      case 'FromManager':
        this.#onManagerMessage(message.from, message.message)
        break
      case 'FromBacklog':
        this.#onBacklogMessage(message)
        break
      case 'BacklogChanged':
        break
      case 'WhenHandedOver':
        this.#handOverWaiters.push(message.replyTo)
        this.#updateMembers()
        // A handover happens only once this node is Exiting.
        if (this.#cluster.selfMember?.status !== 'Exiting')
          this.#perform(this.#manager.abort(this.#cluster.isShutDown ? 'Kill' : 'Stop'))
        break
      case 'Tick':
        this.#checkLease()
        if (this.#isViewStale) this.#updateMembers()
        if (!this.#cluster.isFenced) this.#perform(this.#manager.tick(this.#now()))
        break
      case 'LeaseAnswered':
        message.resume()
        break
      case 'RetryStop':
        if (this.#isStopPostponed) this.#stopAfterMailbox()
        break
      case 'CutShort':
        if (this.#manager.hasSuccessor)
          this.#backlog.detachFromMailbox(this.#singleton.stopMessage === undefined)
        break
      case 'StopTimedOut':
        this.#context.log.warn(
          { singleton: this.#singleton.name },
          'singleton did not stop in time and is stopped by force; its queued messages go to its successor. Raise stopTimeoutMs if it needs longer',
        )
        this.#stopNow('TimedOut')
        break
      case 'DelayTimedOut':
        this.#resumeShutdown?.()
        break
      case 'Isolated':
        this.#isolation.onTimeout()
        if (this.#isolation.mustPause) this.#stopForPartition()
        break
      case 'ClusterChanged':
        this.#onClusterEvent(message.event)
        break
      default:
        message satisfies never
    }
    this.#advanceHandOver()
  }

  onInstanceTerminated(): void {
    const { log, timers } = this.#context
    const epoch = this.#instance?.epoch
    timers.cancel('stop')
    timers.cancel('retry stop')
    timers.cancel('cut')
    if (this.#resumeShutdown !== undefined)
      timers.startSingleTimer(
        'delay',
        { type: 'DelayTimedOut' },
        this.#singleton.stopTimeoutMs + BACKLOG_MS,
      )
    this.#heldMessages.onAllActorsStopped()
    if (this.#isStopping) log.info({ epoch }, 'singleton stopped')
    else {
      log.warn({ epoch }, 'singleton stopped unexpectedly; restarting it')
      timers.startSingleTimer('restart', { type: 'Tick' }, BACKLOG_RESTART_MS)
    }
    this.#announceGone()
    this.#instance = undefined
    this.#isStopping = this.#hasPipedSinceStop = false
    this.#forcedStopCause = this.#pipeDeadlineMax = undefined
    this.#lease?.release()
    this.#perform(this.#manager.onInstanceStopped(this.#now()))
    this.#advanceHandOver()
  }

  onPostStop(): void {
    this.#backlog.dropAll()
    this.#resumeShutdown?.()
  }

  #onClusterEvent(event: ClusterEvent): void {
    this.#isolation.membersChanged()
    if (event.type === 'MemberRemoved' && event.isReplaced)
      this.#manager.onNodeStopped(event.member.node)
    if (event.type === 'ClusterShuttingDown') this.#perform(this.#manager.abort())
    else this.#updateMembers()
  }

  #updateMembers(): void {
    this.#isViewStale = this.#cluster.isFenced && !this.#cluster.isShutDown
    if (this.#isViewStale) return
    const { members, unreachable } = this.#cluster.state
    this.#perform(this.#manager.onMembersChanged(members, this.#now(), unreachable))
  }

  #onManagerMessage(from: UniqueAddress, message: HandOverMessage | LocationMessage): void {
    switch (message.type) {
      case 'InstanceAt':
        this.#manager.onInstanceAt(from, message.epoch)
        return
      case 'InstanceGone':
        this.#manager.observeEpoch(message.epoch)
        return
      case 'WhereIs':
        this.#announceLocation(from)
        return
      case 'HandOverToMe':
      case 'HandOverInProgress':
      case 'HandOverDone':
      case 'TakeOverFromMe':
        this.#perform(this.#manager.receive(from, message, this.#now()))
        return
      default:
        message satisfies never
    }
  }

  #onBacklogMessage({ from, message, carried }: FromBacklog): void {
    const key = nodeKey(from)
    const incoming = this.#incomingBacklogs.get(key) ?? []
    if (message.type === 'Backlog') {
      if (incoming.push({ value: message.value, carried }) === 1)
        this.#incomingBacklogs.set(key, incoming)
    } else if (message.type === 'BacklogEnd') {
      const { acceptsBacklog } = this.#manager
      this.#incomingBacklogs.delete(key)
      if (acceptsBacklog) this.#backlog.adoptFromPredecessor(incoming)
      this.#cluster.remoting.post(from, backlogProtocol, {
        name: this.#singleton.name,
        message: { type: acceptsBacklog ? 'BacklogTaken' : 'BacklogRefused' },
      })
    } else if (message.type === 'BacklogTaken') {
      this.#backlog.clear()
      this.#manager.onBacklogTaken(from)
    } else this.#manager.onBacklogRefused(from)
  }

  #perform(effects: readonly ManagerEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#singleton.send(effect.to, effect.message)
          break
        case 'Start':
          // The start is retried every second, until the partition heals or the node shuts down.
          if (this.#isolation.mustPause) this.#perform(this.#manager.onInstanceStopped(this.#now()))
          else if (this.#lease === undefined) this.#startInstance(effect.epoch)
          else this.#startWithLease(this.#lease)
          break
        case 'Stop':
          this.#stopGracefully()
          break
        case 'Kill':
          this.#stopNow()
          break
        case 'PassOn':
          this.#backlog.sendToSuccessor(effect.to)
          break
        case 'DropBacklog':
          this.#backlog.dropAll()
          break
        case 'Stuck':
          this.#context.log.error(
            { waitingFor: effect.waitingFor.map(nodeKey), singleton: this.#singleton.name },
            'singleton handover is stuck; retrying. It cannot start until the listed nodes stop their instance or are removed',
          )
          break
        default:
          effect satisfies never
      }
    }
  }

  #startInstance(epoch: number): void {
    const { log } = this.#context
    log.info({ epoch, singleton: this.#singleton.name }, 'singleton started')
    // Call the factory inside the instance, so that an exception does not stop the manager.
    const instance = Behaviors.setup<M>(() => this.#singleton.behavior({ epoch }))
    const behavior = gated(instance, {
      ...this.#heldMessages.gatekeeper,
      stopping: ({ self }) => this.#onInstanceStopping(self as ActorCell),
      stopped: () => this.#backlog.collectStash(),
      isAskedToStop: () => this.#isStopping,
      stashing: (message) => this.#backlog.gateForStash(message),
      piping: () => this.#onPipeStarted(),
    })
    const ref = this.#context.spawn(behavior, `${this.#singleton.instanceName}-${epoch}`)
    this.#context.watch(ref)
    this.#instance = { ref, epoch }
    this.#incomingBacklogs.clear()
    this.#backlog.openForInstance(ref as ActorCell)
    for (const { node } of this.#cluster.state.members) this.#announceLocation(node)
  }

  /** Runs in the instance's turn, and decides whether its messages outlive it. */
  #onInstanceStopping(cell: ActorCell): void {
    const failure = cell.ensureExtras().failure as Failure | undefined
    // Each failure must consume a message, or the same backlog would fail one instance after another.
    const isRetried = failure?.isSupervised === false && this.#backlog.consumedCount > 0
    if (this.#forcedStopCause === 'Killed' || !(this.#isStopping || isRetried))
      return this.#backlog.close('Ended')
    // The `stopMessage` handler may have dealt with the stash, so it is not passed on. Without a successor, it is left
    // to `PostStop`.
    const hasObeyed =
      this.#singleton.stopMessage !== undefined && failure === undefined && !this.#forcedStopCause
    this.#announceGone()
    this.#backlog.collectFromInstance(
      !this.#isStopping || (!hasObeyed && this.#manager.hasSuccessor),
    )
    if (this.#isStopping && !hasObeyed && !this.#manager.hasSuccessor)
      this.#backlog.warnOfLoss(cell.extras?.stash?.size ?? 0)
  }

  /**
   * Handles new piped work in a stopping instance, which then accepts no more messages, or it might never finish. If it
   * has handled a message since the stop began, the deadline for results is extended once.
   */
  #onPipeStarted(): void {
    if (!this.#isStopping) return
    const isFirst = !this.#hasPipedSinceStop
    this.#hasPipedSinceStop = true
    if (this.#pipeDeadlineMax === undefined) return
    if (isFirst) this.#context.self.tell({ type: 'RetryStop' })
    if (this.#backlog.consumedCount === this.#consumedAtStop) return
    const deadline = this.#now() + this.#singleton.stopTimeoutMs / 2
    this.#pipeDeadline = Math.min(deadline, this.#pipeDeadlineMax)
    this.#pipeDeadlineMax = undefined
  }

  // ---- the lease ----

  /**
   * Starts the instance once the lease is acquired. The manager already counts it as running, so a refusal is reported
   * as a stop, which causes a retry.
   */
  #startWithLease(lease: InstanceLease): void {
    lease.acquire((isOurs) => {
      const { mustPause } = this.#isolation
      if (isOurs && mustPause) lease.release()
      if (isOurs && !mustPause) this.#startInstance(this.#manager.nextEpoch())
      else this.#perform(this.#manager.onInstanceStopped(this.#now()))
      if (!isOurs && !this.#wasLeaseRefused) {
        const { name } = this.#singleton
        this.#context.log.warn(
          { singleton: name },
          'singleton is waiting for its lease; its messages are buffered. If this persists, check the lease store',
        )
      }
      this.#wasLeaseRefused = !isOurs
    })
  }

  #checkLease(): void {
    if (this.#instance === undefined || this.#lease?.isHeld !== false) return
    const { name } = this.#singleton
    this.#context.log.error({ singleton: name }, 'a singleton has lost its lease, and is stopped')
    this.#stopNow()
  }

  // ---- stopping ----

  #stopForPartition(): void {
    if (this.#instance === undefined) return
    this.#context.log.warn(
      { singleton: this.#singleton.name },
      'node is on the losing side of a network partition; stopping its singleton until the partition heals',
    )
    this.#stopNow()
  }

  #stopGracefully(): void {
    if (this.#isStopping) return
    const { stopMessage, stopTimeoutMs } = this.#singleton
    if (this.#instance === undefined) {
      this.#stopNow()
      return
    }
    if (stopMessage !== undefined) this.#announceGone()
    this.#isStopping = true
    this.#consumedAtStop = this.#backlog.consumedCount
    this.#pipeDeadline = this.#now() + stopTimeoutMs / 2
    this.#context.timers.startTimerWithFixedDelay('retry stop', { type: 'RetryStop' }, STOP_POLL_MS)
    if (stopMessage === undefined) this.#stopAfterMailbox()
    else this.#instance.ref.tell(stopMessage)
    this.#context.timers.startSingleTimer('cut', { type: 'CutShort' }, stopTimeoutMs * WORK_SHARE)
    this.#context.timers.startSingleTimer('stop', { type: 'StopTimedOut' }, stopTimeoutMs)
  }

  #stopAfterMailbox(): void {
    if (this.#instance === undefined) return
    const cell = internal(this.#instance.ref) as ActorCell
    // An instance that only waits for earlier results, such as a long poll, goes on handling messages.
    const { pendingPipes } = cell.ensureExtras()
    const isWaiting = pendingPipes > 0 && !this.#hasPipedSinceStop
    if (isWaiting && !this.#backlog.senders.isGoneAnnounced && this.#now() < this.#pipeDeadline) {
      this.#pipeDeadlineMax ??= this.#now() + this.#singleton.stopTimeoutMs * WORK_SHARE
      this.#isStopPostponed = true
      return
    }
    this.#announceGone()
    let isFirst = true
    const withholds = (): boolean => {
      // Messages that were in flight may be queued behind the stop, so requeue it. Do so only once, because timers can
      // refill a mailbox endlessly.
      const requeues = isFirst && mailboxSize(cell) > 0
      isFirst = false
      const hasWork = cell.ensureExtras().pendingPipes > 0 || hasWorkingDescendant(cell)
      const awaitsResults = hasWork && this.#now() < this.#pipeDeadline
      if (requeues) stopAfterMailbox(cell, { withholds })
      else
        this.#isStopPostponed = awaitsResults || (isBusy(cell) && cell.extras?.stash !== undefined)
      return requeues || this.#isStopPostponed
    }
    this.#isStopPostponed = false
    stopAfterMailbox(cell, { withholds })
  }

  #stopNow(cause: 'TimedOut' | 'Killed' = 'Killed'): void {
    if (this.#instance === undefined) {
      // The instance was still waiting for its lease.
      this.#lease?.release()
      this.#perform(this.#manager.onInstanceStopped(this.#now()))
      return
    }
    this.#announceGone()
    this.#isStopping = true
    this.#forcedStopCause = cause
    failAsk((internal(this.#instance.ref) as ActorCell).extras?.awaitedMessage, {
      code: 'OUTCOME_UNKNOWN',
      message: `singleton ${this.#singleton.name} was stopped by force while it handled the request, which may or may not take effect; see its node's log`,
    })
    this.#context.stop(this.#instance.ref)
  }

  /** Notifies all proxies to buffer further messages. */
  #announceGone(): void {
    const { senders } = this.#backlog
    if (this.#instance === undefined || senders.isGoneAnnounced) return
    senders.onGoneAnnounced(this.#now())
    const gone = { type: 'InstanceGone', epoch: this.#instance.epoch } as const
    for (const { node } of this.#cluster.state.members) this.#singleton.send(node, gone)
  }

  #announceLocation(to: UniqueAddress): void {
    const { senders } = this.#backlog
    if (this.#instance === undefined || senders.isGoneAnnounced) return
    const { ref, epoch } = this.#instance
    if ((ref as ActorCell).extras?.suspension === 'Stopping') return
    senders.onLocationSent(nodeKey(to), this.#now())
    this.#singleton.send(to, { type: 'InstanceAt', epoch, path: ref.path, uid: 0 })
  }

  #advanceHandOver(): void {
    const now = this.#now()
    for (let isSettled = false; !isSettled;) {
      const effects = this.#manager.onBacklogState(this.#backlog.state(now), now)
      this.#perform(effects)
      isSettled = effects.length === 0
    }
    if (this.#handOverWaiters.length === 0) return
    const backlog = this.#backlog.state(now)
    if (backlog === 'AwaitingStash')
      this.#resumeShutdown ??= delayShutdown(this.#context.system.coordinatedShutdown)
    else if (backlog === 'None') this.#resumeShutdown?.()
    if (!this.#manager.isHandedOver) return
    for (const replyTo of this.#handOverWaiters) replyTo.tell('HandedOver')
    this.#handOverWaiters = []
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

const RETRY_MS = 1_000
const STOP_POLL_MS = 100
const RETRIES_MIN = 15
const RESTART_AFTER_MS = 1_000
/** The restart delay of a failed instance that left a backlog. An `actor()` uses the same delay. */
const BACKLOG_RESTART_MS = 100
/** How long proxies have to send their last messages. */
const IN_FLIGHT_MS = 5_000
/** The time for transferring the backlog after a forced stop. The node's shutdown waits two seconds longer. */
const BACKLOG_MS = 3_000
/**
 * The fraction of `stopTimeoutMs` for queued and piped work. The rest lets the running handler finish, so that neither
 * a backlog nor a long poll forces the stop.
 */
const WORK_SHARE = 0.9
