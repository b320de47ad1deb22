import type { ActorRef, Behavior } from '@troupe/actor'
import { checkName, checkKnownOptions } from '@troupe/actor/spi'
import type { DistributedData } from '@troupe/replicator'
import { ShardingError } from './errors.ts'
import { kafkaPartitionOf, type ShardId, shardOf } from './shard-id.ts'

/** The identity and controls that an entity receives when it starts. */
export interface EntityContext {
  /** The entity's id, unique within its type. */
  readonly id: string
  /** The name of the entity's type. */
  readonly typeName: string
  /** The shard that contains the entity. */
  readonly shard: ShardId
  /**
   * A fencing token that increases each time the shard is allocated. A store that has seen a higher epoch rejects this
   * owner. An integer below 2^53.
   */
  readonly epoch: number
  /**
   * Stops this sharded actor after the messages in its mailbox. Later messages are buffered, and start it again. Prefer
   * it to `Behaviors.stopped`, which loses the mailbox.
   */
  passivate(): void
}

/**
 * A type of sharded actors: one actor for each id, on some node of the cluster. Create it with `EntityType.create`, and
 * address its actors with an {@link EntityRef}.
 */
export interface EntityType<in M> {
  /** Identifies the type on all nodes. */
  readonly name: string
  /** Creates the behavior each time an entity starts. */
  readonly behavior: (entity: EntityContext) => Behavior<M>
  /** The message that asks an entity to stop. If undefined, it is stopped after handling its queued messages. */
  readonly stopMessage: unknown
  /** Maps an entity id to its shard. Must be the same on all nodes. */
  readonly shardOf: (entityId: string, shards: number) => ShardId
  /**
   * Whether the entities are daemon workers, which run indefinitely and are started by `workerKeeper` after a full
   * restart.
   *
   * @internal
   */
  readonly isDaemon?: boolean
  /**
   * Creates an entity's message filter, before its behavior starts. `admits` runs in the sender's turn for each message
   * sent to the entity's id, and returns false to keep it out of the mailbox. While `hasWork`, the entity is not idle.
   * The region sets `isMoving` when the entity's shard begins to stop.
   *
   * @internal
   */
  readonly intake?: (
    entity: EntityContext,
    self: ActorRef<never>,
  ) => { admits(message: unknown): boolean; readonly hasWork?: boolean; isMoving?: boolean }
}

/** Options for `EntityType.create`. */
export interface EntityTypeOptions<M> {
  /**
   * Sent after all other messages when an entity is passivated or its shard moves. The entity must then stop itself, or
   * is stopped by force after `handOffTimeoutMs`. By default, it is stopped after handling its queued messages.
   */
  readonly stopMessage?: M
  /**
   * Maps an id to a group, such as its tenant prefix. A group's entities share a shard, and therefore a node. Use many
   * more groups than shards. Must be the same on all nodes, and never change. Default: the id, which spreads entities
   * evenly.
   */
  readonly shardBy?: (entityId: string) => string
  /**
   * How ids are hashed to shards. `Kafka` matches Kafka's partitioner: with as many shards as partitions, shard 7 has
   * the entities whose records are in partition 7. Must be the same on all nodes, and never change. Default: `Even`.
   */
  readonly spread?: 'Even' | 'Kafka'
}

/**
 * Defines sharded actors: one actor for each id, which runs on one node at a time. Each starts with an
 * {@link EntityContext}, and is addressed by an {@link EntityRef}.
 *
 * @example
 * ```ts
 * type Command = { type: 'Greet'; replyTo: ActorRef<string> }
 * const Greeter = EntityType.create<Command>('greeter', ({ id }) =>
 *   Behaviors.handle({ Greet: () => `Hello, ${id}` }),
 * )
 * ```
 */
export const EntityType: {
  /**
   * Defines a type of sharded actors. List it in the `entities` of `defineApp`, and reach one with `refOf(context,
   * type, id)`.
   *
   * An actor starts with its first message. `behavior` runs then, and again after each passivation, move or
   * failure, so state in memory starts empty. For stored state, use `entity()` or `DurableState`. `behavior` gets the
   * {@link EntityContext}, and this node's replicated `data`.
   *
   * @example
   * ```ts
   * const Page = EntityType.create<{ type: 'View'; replyTo: ActorRef<string> }>('page', ({ id }) => {
   *   let views = 0
   *   return Behaviors.handle({ View: () => `${id}: ${++views}` })
   * })
   * ```
   */
  create<M>(
    name: string,
    behavior: (entity: EntityContext & { readonly data: DistributedData }) => Behavior<M>,
    options?: EntityTypeOptions<M>,
  ): EntityType<M>
} = {
  create: (name, behavior, options = {}) => {
    checkName(name)
    checkKnownOptions(options, OPTIONS, ShardingError)
    const { stopMessage, shardBy, spread = 'Even' } = options
    const shardOfKey = SPREADS[spread]
    if (shardOfKey === undefined) {
      const names = Object.keys(SPREADS).join(' or ')
      throw new ShardingError('INVALID_SETTING', `spread must be ${names}, got ${String(spread)}`)
    }
    return {
      name,
      // The region adds `data` to each context. `EntityContext` lacks it, so that a test can build one without a node.
      behavior: behavior as (entity: EntityContext) => ReturnType<typeof behavior>,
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
