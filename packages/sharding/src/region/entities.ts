import type { ActorRef } from '@troupe/actor'
import { internal } from '@troupe/actor/spi'
import type { EntityCell } from './entity-cell.ts'
import type { GracefulStop } from './graceful-stop.ts'
import type { Envelope } from '../messages.ts'
import type { PassivationStrategy } from '../passivation/passivation-strategy.ts'
import { Slot } from '../passivation/recency-list.ts'
import type { ShardId } from '../shard-id.ts'

/** An entity running on this node. */
export interface Entity {
  readonly id: string
  readonly shard: ShardId
  readonly ref: EntityCell
  /**
   * The idle check count at the entity's start or last message. Bitwise inverted if a timer started it and no message
   * followed.
   */
  usedAt: number
  /** The entity's entry in the passivation strategy, if `entitiesMax` is set. Cleared when it begins to stop. */
  slot: Slot | undefined
  /** Set once the entity is stopping. Later messages wait for its next incarnation. */
  ending: GracefulStop | undefined
}

/**
 * Indexes a region's running and stopping entities, and buffers messages for their next incarnations. Each id has at
 * most one incarnation: the next starts only after the previous one has stopped.
 */
export class Entities {
  readonly #byId = new Map<string, Entity>()
  readonly #byShard = new Map<ShardId, Set<Entity>>()
  readonly #ending = new Set<Entity>()
  /** The messages buffered for each entity's next incarnation. */
  readonly #waiting = new Map<string, Envelope[]>()
  readonly #limit: PassivationStrategy | undefined
  #waitingCount = 0
  #waitedTotal = 0
  #checks = 0

  /** `limit` chooses the entities to passivate when too many run. Default: no limit. */
  constructor(limit?: PassivationStrategy) {
    this.#limit = limit
  }

  get size(): number {
    return this.#byId.size
  }

  /** The number of messages waiting for their entity's next incarnation. */
  get waitingCount(): number {
    return this.#waitingCount
  }

  /** The number of messages ever buffered by `wait`. */
  get waitedTotal(): number {
    return this.#waitedTotal
  }

  get(id: string): Entity | undefined {
    return this.#byId.get(id)
  }

  ofActor(ref: ActorRef<never>): Entity | undefined {
    const cell = internal(ref) as Partial<EntityCell>
    const entity = this.#byId.get(cell.entityId ?? '')
    return entity?.ref === cell ? entity : undefined
  }

  all(): Iterable<Entity> {
    return this.#byId.values()
  }

  ofShard(shard: ShardId): readonly Entity[] {
    return [...(this.#byShard.get(shard) ?? [])]
  }

  /** The number of entities in each non-empty shard. */
  get counts(): ReadonlyMap<ShardId, number> {
    return new Map([...this.#byShard].map(([shard, { size }]) => [shard, size]))
  }

  hasShard(shard: ShardId): boolean {
    return this.#byShard.has(shard)
  }

  started(id: string, shard: ShardId, ref: EntityCell): Entity {
    // The fields that every message needs come first, so that they share a CPU cache line.
    const entity: Entity = {
      ref,
      shard,
      ending: undefined,
      usedAt: this.#checks,
      slot: undefined,
      id,
    }
    this.#byId.set(id, entity)
    ref.entityId = id
    let ofShard = this.#byShard.get(shard)
    if (ofShard === undefined) this.#byShard.set(shard, (ofShard = new Set()))
    ofShard.add(entity)
    return entity
  }

  /** Adds a new entity to the passivation strategy. Returns the entity to passivate, if too many run. */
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
    // Skip redundant writes, which would dirty the CPU cache line.
    if (entity.usedAt !== this.#checks) entity.usedAt = this.#checks
    if (entity.slot !== undefined) this.#limit?.use(entity.slot)
  }

  /** Marks the entity as stopping. */
  ends(entity: Entity, ending: GracefulStop): void {
    this.#leaveSlot(entity)
    entity.ending = ending
    this.#ending.add(entity)
  }

  /** Buffers a message for an incarnation that cannot start yet. */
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

  /** Takes all buffered messages. Given a `shard`, takes only those for its entities without a live incarnation. */
  takeAllWaiting(shard?: ShardId): readonly Envelope[] {
    const isMeant = ([id, [first]]: [string, Envelope[]]): boolean =>
      shard === undefined || (first?.shard === shard && !this.#byId.has(id))
    return [...this.#waiting].filter(isMeant).flatMap(([id]) => this.takeWaiting(id))
  }

  /** Removes and returns the entity of a terminated actor. */
  ended(ref: ActorRef<never>): Entity | undefined {
    const entity = this.ofActor(ref)
    if (entity === undefined) return undefined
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
   * Returns the entities that got no message during the last `checks` intervals between calls. Calling this
   * periodically avoids reading the clock for each message.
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

  /** Whether any entity was used within the last `checks` idle checks. */
  hasRecent(checks: number): boolean {
    for (const { usedAt } of this.#byId.values())
      if (this.#checks - Math.max(usedAt, ~usedAt) <= checks) return true
    return false
  }
}
