import type { ActorRef, Behavior } from '@troupe/actor'
import { checkName, checkNames } from '@troupe/actor/spi'
import { ShardingError } from './errors.ts'
import { kafkaPartitionOf, type ShardId, shardOf } from './shard-id.ts'

/** What an entity knows of itself when it starts. */
export interface EntityContext {
  /** Which entity of its type it is. */
  readonly id: string
  /** The name of its type. */
  readonly typeName: string
  /** The shard it belongs to, and moves with. */
  readonly shard: ShardId
  /**
   * Rises each time the shard gets a home: a store that has seen a higher one refuses this owner.
   * A whole number below 2^53.
   */
  readonly epoch: number
  /**
   * Stops this sharded actor after the messages that it already has. A later message starts it again, and none is
   * lost. Prefer it to `Behaviors.stopped`, which loses the mailbox.
   */
  passivate(): void
}

/**
 * A type of sharded actors: one actor for each id, on some node of the cluster. Create it with
 * `EntityType.create`.
 */
export interface EntityType<in M> {
  /** The same on all nodes. */
  readonly name: string
  /** Called each time an entity starts. */
  readonly behavior: (entity: EntityContext) => Behavior<M>
  /** The last message of an entity that has to end. Undefined: it is stopped after what it has. */
  readonly stopMessage: unknown
  /** Which of so many shards an entity belongs to; the same on all nodes. */
  readonly shardOf: (entityId: string, shards: number) => ShardId
  /**
   * Its entities are daemon workers: their work never ends, and their keeper starts them after a full restart.
   *
   * @internal
   */
  readonly isDaemon?: boolean
  /**
   * Called when an entity starts, before its behavior. `admits` then sees each message that is sent to the entity's
   * id, in the sender's turn. One that it does not admit stays out of the mailbox. While `hasWork`, the entity is
   * not idle.
   *
   * @internal
   */
  readonly intake?: (
    entity: EntityContext,
    self: ActorRef<never>,
  ) => { admits(message: unknown): boolean; readonly hasWork?: boolean }
}

/** What a type of entities may do otherwise. */
export interface EntityTypeOptions<M> {
  /**
   * Told to an entity that has to end, behind all other messages, because it is idle or its shard
   * moves; it answers by stopping. Late ones are stopped hard after `handOffTimeoutMs`.
   * Default: the entity is stopped once it has handled what it was told.
   */
  readonly stopMessage?: M
  /**
   * Entities for which this is equal live in one shard, and so always on one node: the tenant that the id
   * begins with, say. There should be many more such groups than shards. The same on all nodes, for
   * ever. Default: the id, which spreads entities evenly.
   */
  readonly shardBy?: (entityId: string) => string
  /**
   * How ids are spread over the shards. `Kafka`: like keys over the partitions of a topic, so that with as
   * many shards as there are partitions shard 7 has the entities whose records are in partition 7. The
   * same on all nodes, for ever. Default: `Even`.
   */
  readonly spread?: 'Even' | 'Kafka'
}

/** Defines sharded actors: one actor for each id, which runs on one node at a time. See `EntityType.create`. */
export const EntityType: {
  /**
   * Defines a type of sharded actors. List it in the `entities` of `defineApp`, and reach one with `refOf(context,
   * type, id)`.
   *
   * An actor starts with its first message. `behavior` runs then, and again after each passivation, move or
   * failure, so state in memory starts empty. For stored state, use `entity()` or `DurableState`.
   *
   * @example
   * ```ts
   * const Page = EntityType.create<{ replyTo: ActorRef<string> }>('page', ({ id }) => {
   *   let views = 0
   *   return Behaviors.receive(({ replyTo }) => {
   *     replyTo.tell(`${id}: ${++views}`)
   *     return Behaviors.same
   *   })
   * })
   * ```
   */
  create<M>(
    name: string,
    behavior: (entity: EntityContext) => Behavior<M>,
    options?: EntityTypeOptions<M>,
  ): EntityType<M>
} = {
  create: (name, behavior, options = {}) => {
    checkName(name)
    checkNames(options, OPTIONS, ShardingError)
    const { stopMessage, shardBy, spread = 'Even' } = options
    const shardOfKey = SPREADS[spread]
    if (shardOfKey === undefined) {
      const names = Object.keys(SPREADS).join(' or ')
      throw new ShardingError('INVALID_SETTING', `spread must be ${names}, got ${String(spread)}`)
    }
    return {
      name,
      behavior,
      stopMessage,
      shardOf: shardBy === undefined ? shardOfKey : (id, shards) => shardOfKey(shardBy(id), shards),
    }
  },
}

const OPTIONS: Readonly<Record<keyof EntityTypeOptions<never>, true>> = {
  stopMessage: true,
  shardBy: true,
  spread: true,
}
const SPREADS: Readonly<Record<string, EntityType<never>['shardOf']>> = {
  Even: shardOf,
  Kafka: kafkaPartitionOf,
}
