import type { ActorSystem } from '@troupe/actor'
import type { UniqueAddress } from '@troupe/cluster'
import type { ShardId } from '../shard-id.ts'

/** A node that may get shards: a reachable, full member that hosts the type and is not leaving. */
export interface ShardHost {
  /** The node's address and uid. */
  readonly node: UniqueAddress
  /** The `appVersion` in the node's cluster settings. */
  readonly appVersion: string
  /** The shards allocated to the node, including pending allocations. */
  readonly shards: readonly ShardId[]
}

/**
 * Chooses the node for each shard. The entity type's coordinator calls it, and handles message order, epochs and the
 * limit on concurrent moves. The coordinator does not rebalance while nodes join, leave, are unreachable or run
 * different application versions.
 */
export interface ShardAllocation {
  /**
   * Chooses one of `hosts` (sorted, never empty) for an unallocated shard. Return undefined to defer: the shard's
   * messages are buffered, and the call is repeated within `retryMs`.
   */
  allocate(shard: ShardId, hosts: readonly ShardHost[]): ShardHost | undefined
  /**
   * Returns the shards to move, most urgent first. Each moved shard is passed to `allocate` once its entities have
   * stopped. Called every `rebalanceMs` while shards and members are stable, and sooner while a new cluster forms.
   */
  rebalance(hosts: readonly ShardHost[]): readonly ShardId[]
}

/** Describes the entity type to its allocation strategy. */
export interface AllocationContext {
  /** The actor system of the coordinator's node. */
  readonly system: ActorSystem
  /** The name of the entity type. */
  readonly typeName: string
  /** How many shards the type has. */
  readonly shards: number
  /** Makes the coordinator retry deferred allocations immediately. */
  readonly decided: () => void
}

/** Creates a {@link ShardAllocation}. Called when a node becomes the coordinator. */
export type AllocationStrategy = (context: AllocationContext) => ShardAllocation
