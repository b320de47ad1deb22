import type { ActorRef } from '@troupe/actor'
import { internal } from '@troupe/actor/spi'
import type { EntityCell } from './entity-cell.ts'
import type { GracefulStop } from './graceful-stop.ts'
import type { Envelope } from '../messages.ts'
import type { PassivationStrategy } from '../passivation/passivation-strategy.ts'
import { LruEntry } from '../passivation/recency-list.ts'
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
  recency: LruEntry | undefined
  /** Set once the entity is stopping. Later messages wait for its next incarnation. */
  stop: GracefulStop | undefined
}

/**
 * Indexes a region's running and stopping entities, and buffers messages for their next incarnations. Each id has at
 * most one incarnation: the next starts only after the previous one has stopped.
 */
export class Entities {
  readonly #byId = new Map<string, Entity>()
  readonly #byShard = new Map<ShardId, Set<Entity>>()
  readonly #stoppingEntities = new Set<Entity>()
  /** The messages buffered for each entity's next incarnation. */
  readonly #bufferedById = new Map<string, Envelope[]>()
  readonly #passivationStrategy: PassivationStrategy | undefined
  #bufferedCount = 0
  #bufferedTotal = 0
  #idleCheckCount = 0

  /** `limit` chooses the entities to passivate when too many run. Default: no limit. */
  constructor(limit?: PassivationStrategy) {
    this.#passivationStrategy = limit
  }

  get size(): number {
    return this.#byId.size
  }

  /** The number of messages waiting for their entity's next incarnation. */
  get bufferedCount(): number {
    return this.#bufferedCount
  }

  /** The number of messages ever buffered by `buffer`. */
  get bufferedTotal(): number {
    return this.#bufferedTotal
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
  get countsByShard(): ReadonlyMap<ShardId, number> {
    return new Map([...this.#byShard].map(([shard, { size }]) => [shard, size]))
  }

  hasShard(shard: ShardId): boolean {
    return this.#byShard.has(shard)
  }

  add(id: string, shard: ShardId, ref: EntityCell): Entity {
    // The fields that every message needs come first, so that they share a CPU cache line.
    const entity: Entity = {
      ref,
      shard,
      stop: undefined,
      usedAt: this.#idleCheckCount,
      recency: undefined,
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
  chooseEvictionFor(entity: Entity, hasWork: (entity: Entity) => boolean): Entity | undefined {
    if (this.#passivationStrategy === undefined) return undefined
    entity.recency = new LruEntry(entity.id)
    const loser = this.#passivationStrategy.add(entity.recency, ({ entityId }) =>
      hasWork(this.#byId.get(entityId) ?? entity),
    )
    const ending = loser && this.#byId.get(loser.entityId)
    if (ending !== undefined) ending.recency = undefined
    return ending
  }

  markUsed(entity: Entity): void {
    // Skip redundant writes, which would dirty the CPU cache line.
    if (entity.usedAt !== this.#idleCheckCount) entity.usedAt = this.#idleCheckCount
    if (entity.recency !== undefined) this.#passivationStrategy?.touch(entity.recency)
  }

  /** Marks the entity as stopping. */
  markStopping(entity: Entity, ending: GracefulStop): void {
    this.#removeFromStrategy(entity)
    entity.stop = ending
    this.#stoppingEntities.add(entity)
  }

  /** Buffers a message for an incarnation that cannot start yet. */
  buffer(envelope: Envelope): void {
    const waiting = this.#bufferedById.get(envelope.entityId)
    if (waiting === undefined) this.#bufferedById.set(envelope.entityId, [envelope])
    else waiting.push(envelope)
    this.#bufferedCount++
    this.#bufferedTotal++
  }

  hasBuffered(id: string): boolean {
    return this.#bufferedById.has(id)
  }

  takeBuffered(id: string): readonly Envelope[] {
    const waiting = this.#bufferedById.get(id) ?? []
    this.#bufferedById.delete(id)
    this.#bufferedCount -= waiting.length
    return waiting
  }

  /** Takes all buffered messages. Given a `shard`, takes only those for its entities without a live incarnation. */
  takeAllBuffered(shard?: ShardId): readonly Envelope[] {
    const isMeant = ([id, [first]]: [string, Envelope[]]): boolean =>
      shard === undefined || (first?.shard === shard && !this.#byId.has(id))
    return [...this.#bufferedById].filter(isMeant).flatMap(([id]) => this.takeBuffered(id))
  }

  /** Removes and returns the entity of a terminated actor. */
  remove(ref: ActorRef<never>): Entity | undefined {
    const entity = this.ofActor(ref)
    if (entity === undefined) return undefined
    this.#byId.delete(entity.id)
    this.#stoppingEntities.delete(entity)
    this.#removeFromStrategy(entity)
    const ofShard = this.#byShard.get(entity.shard)
    ofShard?.delete(entity)
    if (ofShard?.size === 0) this.#byShard.delete(entity.shard)
    return entity
  }

  #removeFromStrategy(entity: Entity): void {
    if (entity.recency !== undefined) this.#passivationStrategy?.remove(entity.recency)
    entity.recency = undefined
  }

  /** Entities that were told to stop and still run. */
  get stoppingEntities(): ReadonlySet<Entity> {
    return this.#stoppingEntities
  }

  /**
   * Returns the entities that got no message during the last `checks` intervals between calls. Calling this
   * periodically avoids reading the clock for each message.
   */
  runIdleCheck(checks: number): readonly Entity[] {
    this.#idleCheckCount++
    const idle: Entity[] = []
    for (const entity of this.#byId.values()) {
      const since = Math.max(entity.usedAt, ~entity.usedAt)
      if (entity.stop === undefined && this.#idleCheckCount - since > checks) idle.push(entity)
    }
    return idle
  }

  /** Whether any entity was used within the last `checks` idle checks. */
  hasRecentlyUsed(checks: number): boolean {
    for (const { usedAt } of this.#byId.values())
      if (this.#idleCheckCount - Math.max(usedAt, ~usedAt) <= checks) return true
    return false
  }
}
