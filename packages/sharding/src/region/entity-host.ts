import { type ActorContext, type ActorRef, Behaviors, type SpawnOptions } from '@troupe/actor'
import {
  type ActorCell,
  gated,
  type Gatekeeper,
  internal,
  isBusy,
  SparingLog,
  nameFor,
  pendingTimers,
  withCarried,
} from '@troupe/actor/spi'
import { HeldMessages } from '@troupe/cluster/spi'
import type { EntityType } from '../entity-type.ts'
import type { Environment } from '../environment.ts'
import type { Envelope } from '../messages.ts'
import { passivationBy } from '../passivation/passivation-order.ts'
import { Remembering, type ToRemembering } from '../remembering/remembering.ts'
import type { ShardId } from '../shard-id.ts'
import { StartEntity } from '../entity-ref.ts'
import { AskTracker, type Blocker } from './ask-tracker.ts'
import { Entities, type Entity } from './entities.ts'
import { GracefulStop } from './graceful-stop.ts'

/** A request of an entity to its region. */
export interface Passivate {
  readonly type: 'Passivate'
  readonly entityId: string
  readonly ref: ActorRef<never>
}

/** What entities and their memory tell the region. */
export type HostCommand = Passivate | ToRemembering

/** What there is to know of an entity after its end. */
export interface Ended {
  readonly shard: ShardId
  /** Messages that came too late for it. */
  readonly waiting: readonly Envelope[]
  /** It was not given the time to end by itself. */
  readonly isStopped: boolean
}

/**
 * Starts and ends the entities of a region as its children.
 *
 * An entity that has to end gets what it was told before, then the stop message or its end; what comes
 * meanwhile waits for the next entity of that id. So passivation loses and reorders nothing. Only an
 * entity that is late, or one that stops by itself, loses its mailbox, to dead letters.
 *
 * When the node has stood still for long, entities wait with all their messages until it is known to be
 * a member still: others may have started them meanwhile.
 */
export class EntityHost<M> {
  readonly #type: EntityType<M>
  readonly #log: SparingLog
  readonly #context: ActorContext<HostCommand>
  readonly #entities: Entities
  readonly #endTimeoutMs: number
  readonly #spawnOptions: SpawnOptions<M> | undefined
  readonly #held: HeldMessages<M>
  readonly #gatekeeper: Gatekeeper<M>
  readonly #tracker: AskTracker
  /** Entities that a handoff waits for, by the identity of their actor. */
  readonly #blockers = new Map<unknown, Blocker>()
  #leaveDeadline = Infinity
  #timersLost = 0
  /** For types whose entities come back by themselves. */
  readonly #remembering: Remembering | undefined

  constructor(context: ActorContext<HostCommand>, env: Environment<M>) {
    const { type, cluster: permission, settings, memory } = env
    this.#type = type
    this.#log = new SparingLog(context.log, context.system.platform.clock)
    this.#context = context
    this.#endTimeoutMs = settings.handOffTimeoutMs
    const { entitiesMax, passivateFirst, mailboxCapacity } = settings
    this.#spawnOptions = mailboxCapacity > 0 ? { mailboxCapacity } : undefined
    const isLimited = entitiesMax > 0 && memory === undefined
    this.#entities = new Entities(
      isLimited ? passivationBy(passivateFirst, entitiesMax) : undefined,
    )
    if (memory !== undefined) {
      this.#remembering = new Remembering(context, env, {
        isAlive: (id) => this.#entities.get(id) !== undefined,
        mayWork: () => !permission.isFenced,
        start: (id, shard, epoch) => void this.#start(id, shard, epoch),
        mayStart: (id, epoch, isLast) => {
          const [first, ...others] = this.#entities.takeWaiting(id)
          if (first === undefined) return
          if (isLast) this.finish([first, ...others], epoch)
          else for (const each of [first, ...others]) this.deliver(each, epoch)
        },
      })
    }
    this.#held = new HeldMessages(permission, context.system.deadLetters)
    const fence = this.#held.gatekeeper
    const tracker = AskTracker.get(context.system)
    this.#tracker = tracker
    this.#gatekeeper = {
      letsPass: (entity) => !tracker.isOn && !permission.isFencedFor(entity),
      keep: (message, entity, receive) =>
        fence.letsPass(entity)
          ? this.#track(entity.self, () => receive(message))
          : fence.keep(message, entity, receive),
    }
  }

  #track<T>(ref: ActorRef<never>, handler: () => T): T {
    const cell = cellOf(ref)
    const blocker = this.#blockers.get(cell)
    if (blocker === undefined) return this.#tracker.run(undefined, handler)
    this.#tracker.need(this, true)
    if (cell.extras?.pendingPipes === 0) {
      blocker.isTracked = true
      blocker.askedAt = undefined
    }
    return this.#tracker.run(() => void (blocker.askedAt = this.#now()), handler)
  }

  get size(): number {
    return this.#entities.size
  }

  get waitingCount(): number {
    return this.#entities.waitingCount
  }

  get waitedTotal(): number {
    return this.#entities.waitedTotal
  }

  /** How many entities run, by shard. */
  get counts(): ReadonlyMap<ShardId, number> {
    return this.#entities.counts
  }

  /** Whether a shard that was to end has not yet. */
  hasShard(shard: ShardId): boolean {
    return this.#entities.hasShard(shard) || this.#remembering?.holds(shard) === true
  }

  /** The entity, if it runs and has not been told to end: its shard lives here then. */
  running(entityId: string): Entity | undefined {
    const entity = this.#entities.get(entityId)
    return entity !== undefined && this.isRunning(entity) ? entity : undefined
  }

  /** The same for an entity of which it was true before. */
  isRunning(entity: Entity): boolean {
    return entity.ending === undefined && !this.#hasStopped(entity)
  }

  /** To one that is running. For all others there is `deliver`, in the region's turn. */
  tell(entity: Entity, message: unknown): void {
    this.#entities.used(entity)
    if (message instanceof StartEntity) message.replyTo.tell('Started')
    else entity.ref.tell(message)
  }

  /** True when a message for `entityId` would have to be kept until its entity can start. */
  mustWait(entityId: string): boolean {
    const entity = this.#entities.get(entityId)
    if (entity === undefined) return this.#remembering?.isKnown(entityId) === false
    return entity.ending !== undefined || this.#hasStopped(entity)
  }

  /** Delivers to the entity, starting it if need be. `epoch`: of its shard. */
  deliver(envelope: Envelope, epoch: number): void {
    const { entityId, shard } = envelope
    const running = this.#entities.get(entityId)
    if (running === undefined && this.#remembering?.claim(entityId, shard, epoch) === false) {
      this.#entities.wait(envelope)
      return
    }
    const entity = running ?? this.#start(entityId, shard, epoch)
    // It has stopped by itself, and we have not been told yet.
    if (this.#hasStopped(entity)) this.#end(entity)
    if (entity.ending !== undefined) {
      this.#entities.wait(envelope)
      return
    }
    this.#handOn(entity, envelope)
  }

  #handOn(entity: Entity, { message, carried }: Envelope): void {
    withCarried(this.#context.system, carried, () => this.tell(entity, message))
  }

  #hasStopped(entity: Entity): boolean {
    return internal(entity.ref).isTerminated
  }

  #start(entityId: string, shard: ShardId, epoch: number): Entity {
    const region = this.#context.self
    const type = this.#type
    const behavior = Behaviors.setup<M>((context) =>
      type.behavior({
        id: entityId,
        typeName: type.name,
        shard,
        epoch,
        passivate: () => region.tell({ type: 'Passivate', entityId, ref: context.self }),
      }),
    )
    const patient = gated(behavior, this.#gatekeeper)
    const name = nameFor(entityId)
    const ref = this.#context.spawn(patient, name, this.#spawnOptions) as ActorRef<unknown>
    this.#context.watch(ref)
    const entity = this.#entities.started(entityId, shard, ref)
    const tooMany = this.#entities.makeRoomFor(entity)
    if (tooMany !== undefined) this.#end(tooMany)
    return entity
  }

  // ---- ending ----

  receive(command: HostCommand): void {
    if (command.type === 'Remembering') {
      this.#remembering?.receive(command.message)
      return
    }
    const entity = this.#entities.get(command.entityId)
    if (entity?.ref.equals(command.ref) === true) this.#end(entity, true)
  }

  /** Ends entities that got no message between the last `checks` calls, unless they are remembered or have work. */
  endIdle(checks: number): void {
    if (this.#remembering !== undefined) return
    for (const entity of this.#entities.idleFor(checks)) {
      const cell = cellOf(entity.ref)
      const hasWork = isBusy(cell) || (cell.extras?.stash?.size ?? 0) > 0
      if (!hasWork && pendingTimers(cell).single.length === 0) this.#end(entity)
    }
  }

  /** The shard lives here from now on: its remembered entities start. */
  openShard(shard: ShardId, epoch: number): void {
    this.#remembering?.open(shard, epoch)
  }

  /** Ends all entities of the shard. */
  endShard(shard: ShardId, isHard: boolean): void {
    if (isHard) this.#remembering?.close(shard)
    else this.#remembering?.leave(shard)
    for (const entity of this.#entities.ofShard(shard)) {
      this.#end(entity)
      if (isHard) this.#stop(entity)
      else this.#blocks(entity, true)
    }
  }

  #blocks({ ref }: Entity, isOriginal: boolean): void {
    const isTracked = !isOriginal && this.#tracker.isOn
    this.#blockers.set(cellOf(ref), { isOriginal, isTracked, askedAt: undefined })
  }

  /** The entities that a stopping shard waits for, by id. */
  blockersOf(shard: ShardId): ReadonlyMap<string, Blocker> {
    const blockers = new Map<string, Blocker>()
    for (const { id, ref } of this.#entities.ofShard(shard)) {
      const blocker = this.#blockers.get(cellOf(ref))
      if (blocker !== undefined) blockers.set(id, blocker)
    }
    return blockers
  }

  /** Serves messages in a stopping shard, each entity's with one temporary incarnation. */
  serveWhileStopping(envelopes: readonly Envelope[], shard: ShardId, epoch: number): void {
    if (envelopes.length > 0) this.#tracker.need(this, true)
    for (const envelope of envelopes) this.#entities.wait(envelope)
    for (const id of new Set(envelopes.map(({ entityId }) => entityId))) {
      if (this.#entities.get(id) !== undefined) continue
      if (this.#remembering?.claim(id, shard, epoch) === false) continue
      const [first, ...others] = this.#entities.takeWaiting(id)
      if (first !== undefined) this.finish([first, ...others], epoch)
    }
  }

  /** The shard has ended. Returns what still waits for entities to start. */
  closeShard(shard: ShardId): readonly Envelope[] {
    this.#remembering?.close(shard)
    if (this.#blockers.size === 0) this.#tracker.need(this, false)
    return this.#entities.takeAllWaiting(shard)
  }

  get hasEnding(): boolean {
    return this.#entities.ending.size > 0
  }

  /** The node is leaving: stopping entities must finish their work by `deadline`. */
  leaveBy(deadline: number): void {
    this.#leaveDeadline = deadline
  }

  /** Advances graceful stops, and stops entities by force whose time is up. */
  stopOverdue(): void {
    const now = this.#now()
    for (const entity of this.#entities.ending) {
      const { ending } = entity
      if (ending === undefined || ending.isStopped || this.#hasStopped(entity)) continue
      const isStuck = ending.poll(now) >= this.#endTimeoutMs
      if (!isStuck && now < this.#leaveDeadline) continue
      this.#log.warn(
        { entity: entity.id, setting: isStuck ? 'handOffTimeoutMs' : 'leaveTimeoutMs' },
        'entity did not stop in time and is stopped by force; its queued messages become dead letters. Raise the named sharding setting if it needs longer',
      )
      this.#stop(entity)
    }
  }

  /** Remembered entities restart and can start their timers again. */
  readonly #reportTimers = (cell: ActorCell): void => {
    const timers = pendingTimers(cell).single
    if (timers.length === 0 || this.#remembering !== undefined) return
    const count = ++this.#timersLost
    this.#log.warn(
      { entityType: this.#type.name, entity: cell.name, timers: timers.slice(0, 10), count },
      'entity stopped with pending timers, which will not fire; timers do not survive a rebalance, a shutdown or entitiesMax. Store deadlines that must not be lost',
    )
  }

  /** Stops all entities, whatever they are doing, and returns what waited for their successors. */
  stopAll(): readonly Envelope[] {
    this.#remembering?.stop()
    for (const entity of this.#entities.all()) {
      this.#end(entity)
      this.#stop(entity)
    }
    return this.#entities.takeAllWaiting()
  }

  #end(entity: Entity, isWish = false): void {
    if (entity.ending !== undefined) return
    const report = isWish ? ignore : this.#reportTimers
    const ending = new GracefulStop(entity.ref, this.#now(), isWish, report)
    this.#entities.ends(entity, ending)
    if (!this.#hasStopped(entity)) ending.begin(this.#type)
  }

  #stop({ ref, ending }: Entity): void {
    if (ending === undefined || ending.isStopped) return
    ending.isStopped = true
    if (this.#type.stopMessage === undefined) this.#reportTimers(cellOf(ref))
    this.#context.stop(ref)
  }

  /**
   * Starts the next entity of an id for what waited for it, and ends it at once: a shard that moves takes
   * nothing along. Sent on from here, it would come after what others send to the new home meanwhile.
   */
  finish(waiting: readonly [Envelope, ...Envelope[]], epoch: number): void {
    const [{ entityId, shard }] = waiting
    const last = this.#start(entityId, shard, epoch)
    for (const envelope of waiting) this.#handOn(last, envelope)
    this.#end(last)
    this.#blocks(last, false)
  }

  /** The actor `ref` has ended. Returns whose it was, and what waits for the next one. */
  ended(ref: ActorRef<never>): Ended | undefined {
    this.#held.ended(ref)
    this.#blockers.delete(cellOf(ref))
    const entity = this.#entities.ended(ref)
    if (entity === undefined) return undefined
    const { id, shard, ending } = entity
    const waiting = this.#entities.takeWaiting(id)
    const isWish = ending?.isWish === true
    this.#remembering?.ended(id, shard, { isWish, isAwaited: waiting.length > 0 })
    return { shard, waiting, isStopped: ending?.isStopped === true }
  }

  /** The region has ended, and all entities before it. */
  stopped(): void {
    this.#held.allEnded()
    this.#tracker.need(this, false)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

function cellOf(ref: ActorRef<never>): ActorCell {
  return internal(ref).identity as ActorCell
}

function ignore(): void {}
