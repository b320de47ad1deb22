import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { ClusterEvent, UniqueAddress } from '@troupe/cluster'
import { ActingCoordinator, type CoordinatorParts, type Tick } from './acting-coordinator.ts'
import { EarlyRegistrations, type Registered } from './early-registrations.ts'
import { hasSuccessor, isMember, oldestHost, reachableByAge } from '../hosting-members.ts'
import type { RegionMessage } from '../messages.ts'
import { RemovedNodes } from './removed-nodes.ts'
import { ReplicatedHomes } from './replicated-homes.ts'
import { Resignation, type ResignTimeout } from './resignation.ts'
import { HomesWriter } from './homes-writer.ts'
import type { HomesToStore, StoredHomes } from './stored-homes.ts'
import { Succession, type SuccessionEffect } from './succession.ts'

/** What others may tell the coordinator of their node. */
export type CoordinatorCommand =
  /** The node leaves: somebody else has to decide from now on. Answered when he does, or nobody can. */
  { readonly type: 'Resign'; readonly replyTo: ActorRef<'Done'> }

type Message =
  | CoordinatorCommand
  | { readonly type: 'FromRegion'; readonly from: UniqueAddress; readonly message: RegionMessage }
  | { readonly type: 'Cluster'; readonly event: ClusterEvent }
  | { readonly type: 'Again'; readonly effect: SuccessionEffect }
  | { readonly type: 'Loaded'; readonly stored: StoredHomes | undefined }
  | { readonly type: 'Claimed'; readonly stored: StoredHomes | undefined; readonly term: number }
  | { readonly type: 'Withdrawn'; readonly isDone: boolean }
  | { readonly type: 'Write' }
  | { readonly type: 'Written'; readonly homes: readonly HomesToStore[]; readonly isDone: boolean }
  | Tick
  | { readonly type: 'RebalanceTick' }
  | ResignTimeout

/**
 * Runs on every node that may coordinate, and does nothing until it is this node's turn (see `Succession`).
 * Then it goes on with what its predecessors have stored.
 *
 * A coordinator whose node leaves resigns before: it names the oldest node that stays, and waits until
 * that one coordinates. One that crashes is followed by the oldest node, once it is removed.
 */
export function coordinatorActor(parts: CoordinatorParts): Behavior<CoordinatorCommand> {
  return Behaviors.setup<Message>((context) => {
    const driver = new CoordinatorDriver(context, parts)
    driver.start()
    return Behaviors.receive(
      (message) => {
        driver.handle(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop') driver.stopped()
        return Behaviors.same
      },
    )
  })
}

class CoordinatorDriver {
  readonly #context: ActorContext<Message>
  readonly #parts: CoordinatorParts
  readonly #early = new EarlyRegistrations()
  readonly #removedNodes: RemovedNodes
  readonly #succession: Succession
  readonly #stored: ReplicatedHomes
  readonly #writer = new HomesWriter()
  readonly #resignation: Resignation
  /** There while it is our turn. */
  #acting: ActingCoordinator | undefined
  #isOver = false
  #unansweredTicks = 0

  constructor(context: ActorContext<Message>, parts: CoordinatorParts) {
    const { data, typeName, settings, cluster } = parts
    this.#context = context
    this.#parts = parts
    this.#stored = new ReplicatedHomes(data, typeName, settings.retryMs * 2)
    this.#removedNodes = new RemovedNodes(cluster.settings.stableAfterMs)
    this.#succession = new Succession(cluster.self, (node) => isMember(cluster.state, node))
    this.#resignation = new Resignation({
      context,
      succession: this.#succession,
      retryMs: settings.retryMs,
      isStored: () => this.#writer.isIdle,
      isMoving: () => this.#acting?.isMoving === true,
      whoStays: () => this.#whoStays(),
      handOn: (successor) => this.#handOn(successor),
    })
  }

  start(): void {
    const { cluster, links, settings, started } = this.#parts
    const { self, timers } = this.#context
    started(() => this.#acting?.waiting ?? new Map())
    links.onRegionMessage((from, message) => self.tell({ type: 'FromRegion', from, message }))
    cluster.subscribe(
      this.#context.messageAdapter<ClusterEvent>((event) => ({ type: 'Cluster', event })),
    )
    timers.startTimerWithFixedDelay('tick', { type: 'Tick' }, settings.retryMs)
    timers.startTimerWithFixedDelay('rebalance', { type: 'RebalanceTick' }, settings.rebalanceMs)
  }

  handle(message: Message): void {
    if (this.#isOver) {
      if (message.type === 'Resign') message.replyTo.tell('Done')
      return
    }
    switch (message.type) {
      case 'FromRegion':
        this.#fromRegion(message.from, message.message)
        return
      case 'Cluster':
        this.#clusterEvent(message.event)
        return
      case 'Again':
        this.#perform([message.effect])
        return
      case 'Loaded': {
        const age = this.#parts.cluster.selfMember?.upNumber ?? 0
        this.#perform(this.#succession.loaded(message.stored, age))
        return
      }
      case 'Claimed':
        this.#perform(this.#succession.claimed(message.stored, message.term))
        return
      case 'Withdrawn':
        this.#perform(this.#succession.withdrawn(message.isDone))
        return
      case 'Write':
        this.#store([])
        return
      case 'Written':
        this.#written(message.homes, message.isDone)
        return
      case 'Tick':
        this.#tick()
        return
      case 'RebalanceTick':
        if (!this.#resignation.isWanted) this.#acting?.rebalance()
        return
      case 'Resign': {
        const { cluster, coordinatorRole } = this.#parts
        const mayFollow = hasSuccessor(cluster.state, coordinatorRole, cluster.self)
        this.#resignation.begin(message.replyTo, mayFollow)
        return
      }
      case 'ResignTimeout':
        this.#resignation.end()
        return
      default:
        return message satisfies never
    }
  }

  /** Without its coordinator the node would be in the way of everybody else's as long as it is a member. */
  stopped(): void {
    const { cluster, typeName } = this.#parts
    const { system } = cluster
    if (system.coordinatedShutdown.reason !== undefined) return
    system.log.error({ entityType: typeName }, 'shard coordinator failed; the node leaves')
    void system.terminate('a shard coordinator failed')
  }

  // ---- becoming the coordinator ----

  #clusterEvent(event: ClusterEvent): void {
    if (event.type === 'ClusterShuttingDown') {
      this.#isOver = true
      // Nobody hears this node any more.
      this.#resignation.end()
      return
    }
    const { cluster, coordinatorRole } = this.#parts
    const now = this.#now()
    this.#removedNodes.viewed(cluster.state, now)
    if (event.type === 'MemberRemoved') {
      const { node } = event.member
      this.#early.remove(node)
      const stoppedAt = this.#removedNodes.removed(node, event.isReplaced, now)
      this.#acting?.removed(node, stoppedAt)
    }
    if (event.type === 'MemberJoined') {
      this.#removedNodes.replaced(event.member.node, now)
      this.#acting?.replaced(event.member.node)
    }
    this.#acting?.hostsChanged()
    if (this.#acting !== undefined) this.#takeEarly()
    const isOldest = oldestHost(cluster.state, coordinatorRole)?.uid === cluster.self.uid
    this.#perform(this.#succession.membersChanged(isOldest))
  }

  #perform(effects: readonly SuccessionEffect[]): void {
    const { cluster, settings } = this.#parts
    for (const effect of effects) {
      if ('isLater' in effect && effect.isLater) {
        const again: Message = { type: 'Again', effect: { ...effect, isLater: false } }
        this.#context.timers.startSingleTimer('succession', again, settings.retryMs)
        continue
      }
      switch (effect.type) {
        case 'Load':
          this.#pipe(this.#stored.load(), (stored) => ({ type: 'Loaded', stored }))
          break
        case 'Claim': {
          const claiming = this.#stored.claim(effect.claim, effect.outdated)
          this.#pipe(claiming, (stored) => ({ type: 'Claimed', stored, term: effect.claim.term }))
          break
        }
        case 'Withdraw':
          this.#pipe(this.#stored.withdraw(cluster.self), (isDone = false) => ({
            type: 'Withdrawn',
            isDone,
          }))
          break
        case 'Begin':
          this.#begin(effect.stored)
          break
        case 'Redirect':
          this.#redirectEarly()
          break
        default:
          effect satisfies never
      }
    }
  }

  /** A failed call has the result undefined. */
  #pipe<T>(call: Promise<T>, toMessage: (result: T | undefined) => Message): void {
    this.#context.pipeToSelf(call, toMessage, () => toMessage(undefined))
  }

  #begin({ homes }: StoredHomes): void {
    const { term, predecessor } = this.#succession
    const start = { term, homes }
    this.#acting = new ActingCoordinator(
      this.#context,
      this.#parts,
      (each) => this.#store(each),
      start,
    )
    this.#acting.begin(this.#removedNodes)
    this.#takeEarly()
    if (predecessor !== undefined) this.#tookOver(predecessor)
    // Nobody can know by himself that it is our turn already, or again.
    for (const { node } of this.#parts.cluster.state.members) this.#sayWhoCoordinates(node)
  }

  #tookOver(predecessor: UniqueAddress): void {
    const { term } = this.#succession
    this.#parts.links.toCoordinator(predecessor, { type: 'TookOver', term })
  }

  /** Has the region of `to` register where it should, if we know where that is. */
  #sayWhoCoordinates(to: UniqueAddress): void {
    const { links, cluster } = this.#parts
    const { holder, term } = this.#succession
    const known = this.#acting === undefined ? holder : { node: cluster.self, term }
    if (known !== undefined) links.toRegion(to, { type: 'Coordinating', ...known })
  }

  // ---- storing shard owners ----

  /** Queues `added`, and writes the next batch unless one is in flight. Only the acting coordinator writes. */
  #store(added: readonly HomesToStore[]): void {
    for (const home of added) this.#writer.add(home)
    const homes = this.#acting === undefined ? undefined : this.#writer.next()
    if (homes === undefined) return
    const writing = this.#stored.write(this.#succession.term, homes)
    this.#pipe(writing, (isDone = false) => ({ type: 'Written', homes, isDone }))
  }

  #written(homes: readonly HomesToStore[], isDone: boolean): void {
    if (!isDone) {
      this.#writer.failed(homes)
      this.#context.timers.startSingleTimer(
        'write',
        { type: 'Write' },
        this.#parts.settings.retryMs,
      )
      return
    }
    this.#writer.succeeded()
    this.#acting?.written(homes)
    this.#resignation.goOn()
    this.#store([])
  }

  // ---- leaving ----

  #whoStays(): UniqueAddress | undefined {
    const { cluster, coordinatorRole } = this.#parts
    return reachableByAge(cluster.state, coordinatorRole).find(
      (node) => node.uid !== cluster.self.uid && this.#acting?.isStaying(node) === true,
    )
  }

  #handOn(successor: UniqueAddress): void {
    this.#acting = undefined
    const { term } = this.#succession
    this.#parts.links.toCoordinator(successor, { type: 'TakeOver', term })
  }

  // ---- regions ----

  #fromRegion(from: UniqueAddress, message: RegionMessage): void {
    if (message.type === 'TakeOver') {
      if (this.#succession.stage === 'Coordinating') this.#tookOver(from)
      else this.#perform(this.#succession.takeOver(from, message.term))
      return
    }
    if (message.type === 'TookOver') {
      if (!this.#resignation.followedBy(from, message.term)) return
      this.#redirectEarly()
      this.#resignation.end()
      return
    }
    if (message.type === 'Register') this.#registered({ from, message })
    else if (this.#acting?.knows(from) === true) this.#acting.receive(from, message)
    // It takes us for its coordinator, and we are not, or do not know it (any more).
    else this.#sayWhoCoordinates(from)
  }

  /** Others may know earlier than we that it is our turn, or that they are members. */
  #registered(registered: Registered): void {
    const { from, message } = registered
    if (this.#acting === undefined) {
      this.#early.add(registered)
      this.#redirectEarly()
      if (this.#succession.stage === 'Loading') this.#parts.links.toRegion(from, { type: 'NotYet' })
    } else if (!isMember(this.#parts.cluster.state, from)) this.#early.add(registered)
    else if (message.term > this.#succession.term) this.#overruled(message.term)
    else {
      this.#acting.registered(from, message)
      this.#resignation.goOn()
    }
  }

  #overruled(term: number): void {
    this.#acting = undefined
    this.#writer.discard()
    this.#perform(this.#succession.overruled(term))
  }

  #takeEarly(): void {
    const { state } = this.#parts.cluster
    for (const registered of this.#early.take((node) => isMember(state, node))) {
      this.#registered(registered)
    }
  }

  #redirectEarly(): void {
    if (this.#succession.holder === undefined) return
    for (const { from } of this.#early.take(() => true)) this.#sayWhoCoordinates(from)
  }

  #tick(): void {
    this.#acting?.tick()
    if (this.#acting === undefined) this.#volunteer()
    else this.#announce(this.#acting)
    this.#removedNodes.tick(this.#now())
    this.#resignation.goOn()
  }

  /**
   * The oldest node may not have started this type, as in a rolling deploy that adds it. Other nodes then
   * claim the coordinator's role, older ones first. `Succession` lets at most one of them succeed.
   */
  #volunteer(): void {
    const { cluster, coordinatorRole, isUnanswered } = this.#parts
    const { state, self } = cluster
    const isVacant = isUnanswered() && state.unreachable.length === 0 && !this.#resignation.isWanted
    const candidates = isVacant ? reachableByAge(state, coordinatorRole) : []
    const rank = candidates.findIndex(({ uid }) => uid === self.uid)
    this.#unansweredTicks = rank < 0 ? 0 : this.#unansweredTicks + 1
    if (rank < 0 || this.#unansweredTicks < VOLUNTEER_TICKS + Math.log2(rank + 1)) return
    this.#perform(this.#succession.membersChanged(true))
  }

  /** Regions look for the coordinator on the oldest node, which cannot redirect them without the type. */
  #announce(acting: ActingCoordinator): void {
    const { cluster, coordinatorRole } = this.#parts
    const oldest = oldestHost(cluster.state, coordinatorRole)
    if (oldest === undefined || acting.knows(oldest)) return
    for (const { node } of cluster.state.members)
      if (!acting.knows(node)) this.#sayWhoCoordinates(node)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

/** Retries for which the oldest node is awaited. */
const VOLUNTEER_TICKS = 2
