// The `EntityType` of `troupe/sharding`, with `data` in the type of its factory's argument. That entry point cannot
// declare the field: a factory that spreads its argument after a `data` of its own would no longer compile.
import type { Behavior } from '@troupe/actor'
import type { DistributedData } from '@troupe/replicator'
import type { EntityContext, EntityType as ShardedType, EntityTypeOptions } from '@troupe/sharding'

// The value comes from this line, and the declarations below replace only its type. A second binding would be
// ambiguous in a module that has `export *` from both entry points.
export * from '@troupe/sharding'

/** A type of sharded actors, which accept messages of type `M`. Create it with `EntityType.create`. */
export type EntityType<M> = ShardedType<M>

/** Defines sharded actors: one actor for each id, which runs on one node at a time. */
export declare const EntityType: {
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
}
