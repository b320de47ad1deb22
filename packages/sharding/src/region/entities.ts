import type { ActorRef } from '@troupe/actor'
import { internal } from '@troupe/actor/spi'
import type { EntityCell } from './entity-cell.ts'
import type { GracefulStop } from './graceful-stop.ts'
import type { Envelope } from '../messages.ts'
import type { PassivationStrategy } from '../passivation/passivation-strategy.ts'
import { Slot } from '../passivation/recency-list.ts'
import type { ShardId } from '../shard-id.ts'

/** One entity that runs here. */
export interface Entity {
  readonly id: string
  readonly shard: ShardId
  readonly ref: EntityCell
  /** The number of the idle check at which it last got a message; `~check` if a timer started it and it got none. */
  usedAt: number
  /** Its place among those that run, where their number is limited; until it has to end. */
  slot: Slot | undefined
  /** There once it was told to end: what comes now waits for its successor. */
  ending: GracefulStop | undefined
}

/**
 * The entities of one region: which run, which are ending, and what waits for the next one of an id.
 * Running → ending → gone. An id has at most one entity at any time; the next one starts after the
 * end of the last.
 */
export class Entities {
  readonly #byId = new Map<string, Entity>()
  /** By identity of its actor: paths of a million entities would be a hundred megabytes. */
  readonly #byActor = new Map<unknown, Entity>()
  readonly #byShard = new Map<ShardId, Set<Entity>>()
  readonly #ending = new Set<Entity>()
  /** By id: what its next entity gets first. */
  readonly #waiting = new Map<string, Envelope[]>()
  readonly #limit: PassivationStrategy | undefined
  #waitingCount = 0
  #waitedTotal = 0
  #checks = 0

  /** `limit`: decides who ends when too many run. Default: there may be any number. */
  constructor(limit?: PassivationStrategy) {
    this.#limit = limit
  }

  get size(): number {
    return this.#byId.size
  }

  /** How many messages wait for the next entity of their id. */
  get waitingCount(): number {
    return this.#waitingCount
  }

  /** All that have ever waited. */
  get waitedTotal(): number {
    return this.#waitedTotal
  }

  get(id: string): Entity | undefined {
    return this.#byId.get(id)
  }

  ofActor(ref: ActorRef<never>): Entity | undefined {
    return this.#byActor.get(internal(ref).identity)
  }

  all(): Iterable<Entity> {
    return this.#byId.values()
  }

  ofShard(shard: ShardId): readonly Entity[] {
    return [...(this.#byShard.get(shard) ?? [])]
  }

  /** How many there are, by shard. Shards without entities are not in it. */
  get counts(): ReadonlyMap<ShardId, number> {
    return new Map([...this.#byShard].map(([shard, { size }]) => [shard, size]))
  }

  hasShard(shard: ShardId): boolean {
    return this.#byShard.has(shard)
  }

  started(id: string, shard: ShardId, ref: EntityCell): Entity {
    // What each message needs comes first: so it is in one line of the processor's cache.
    const entity: Entity = {
      ref,
      shard,
      ending: undefined,
      usedAt: this.#checks,
      slot: undefined,
      id,
    }
    this.#byId.set(id, entity)
    this.#byActor.set(ref, entity)
    let ofShard = this.#byShard.get(shard)
    if (ofShard === undefined) this.#byShard.set(shard, (ofShard = new Set()))
    ofShard.add(entity)
    return entity
  }

  /** Gives a new entity its place. Returns who has to end for it, if too many run. */
  makeRoomFor(entity: Entity, hasWork: (entity: Entity) => boolean): Entity | undefined {
    if (this.#limit === undefined) return undefined
    entity.slot = new Slot(entity.id)
    const loser = this.#limit.add(entity.slot, ({ entityId }) =>
      hasWork(this.#byId.get(entityId) ?? entity),
    )
    const ending = loser && this.#byId.get(loser.entityId)
    if (ending !== undefined) ending.slot = undefined
    return ending
  }

  used(entity: Entity): void {
    // Memory that is only read stays in more than one cache, and need not be written back.
    if (entity.usedAt !== this.#checks) entity.usedAt = this.#checks
    if (entity.slot !== undefined) this.#limit?.use(entity.slot)
  }

  /** The entity was told to stop. */
  ends(entity: Entity, ending: GracefulStop): void {
    this.#leaveSlot(entity)
    entity.ending = ending
    this.#ending.add(entity)
  }

  /** Keeps a message for the next entity of its id, which cannot start yet. */
  wait(envelope: Envelope): void {
    const waiting = this.#waiting.get(envelope.entityId)
    if (waiting === undefined) this.#waiting.set(envelope.entityId, [envelope])
    else waiting.push(envelope)
    this.#waitingCount++
    this.#waitedTotal++
  }

  isAwaited(id: string): boolean {
    return this.#waiting.has(id)
  }

  takeWaiting(id: string): readonly Envelope[] {
    const waiting = this.#waiting.get(id) ?? []
    this.#waiting.delete(id)
    this.#waitingCount -= waiting.length
    return waiting
  }

  /** Everything that waits; or, of one shard, what waits for anything but the end of an entity. */
  takeAllWaiting(shard?: ShardId): readonly Envelope[] {
    const isMeant = ([id, [first]]: [string, Envelope[]]): boolean =>
      shard === undefined || (first?.shard === shard && !this.#byId.has(id))
    return [...this.#waiting].filter(isMeant).flatMap(([id]) => this.takeWaiting(id))
  }

  /** The actor `ref` has ended. Returns the entity that it was. */
  ended(ref: ActorRef<never>): Entity | undefined {
    const { identity } = internal(ref)
    const entity = this.#byActor.get(identity)
    if (entity === undefined) return undefined
    this.#byActor.delete(identity)
    this.#byId.delete(entity.id)
    this.#ending.delete(entity)
    this.#leaveSlot(entity)
    const ofShard = this.#byShard.get(entity.shard)
    ofShard?.delete(entity)
    if (ofShard?.size === 0) this.#byShard.delete(entity.shard)
    return entity
  }

  #leaveSlot(entity: Entity): void {
    if (entity.slot !== undefined) this.#limit?.remove(entity.slot)
    entity.slot = undefined
  }

  /** Entities that were told to stop and still run. */
  get ending(): ReadonlySet<Entity> {
    return this.#ending
  }

  /**
   * Entities that got no message between the last `checks` calls. Called at a steady rate it finds
   * idle entities without a clock reading per message.
   */
  idleFor(checks: number): readonly Entity[] {
    this.#checks++
    const idle: Entity[] = []
    for (const entity of this.#byId.values()) {
      const since = Math.max(entity.usedAt, ~entity.usedAt)
      if (entity.ending === undefined && this.#checks - since > checks) idle.push(entity)
    }
    return idle
  }

  /** Whether an entity has been used within the last `checks` checks. */
  hasRecent(checks: number): boolean {
    for (const { usedAt } of this.#byId.values())
      if (this.#checks - Math.max(usedAt, ~usedAt) <= checks) return true
    return false
  }
}
