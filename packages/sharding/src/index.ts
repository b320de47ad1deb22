export { type AsyncAllocation, asyncAllocation } from './allocation/async-allocation.ts'
export { consistentHashing } from './allocation/consistent-hashing.ts'
export { externalAllocation, shardLocations } from './allocation/external-allocation.ts'
export { leastShards } from './allocation/least-shards.ts'
export {
  type AllocationContext,
  type AllocationStrategy,
  type ShardAllocation,
  type ShardHost,
} from './allocation/shard-allocation.ts'
export { ClusterSharding, type StartOptions } from './cluster-sharding.ts'
export {
  type DaemonOptions,
  type DaemonWorker,
  ShardedDaemonProcess,
} from './daemon/sharded-daemon-process.ts'
export { EntityRef } from './entity-ref.ts'
export { type EntityContext, EntityType, type EntityTypeOptions } from './entity-type.ts'
export { ShardingError, type ShardingErrorCode } from './errors.ts'
export { type PassivationOrder } from './passivation/passivation-order.ts'
export { type ShardingSettings } from './settings.ts'
export { type ShardId } from './shard-id.ts'
export { type ShardRegionState } from './metrics.ts'
export { type QueryOptions, type Shards } from './shards.ts'
export {
  type ClusterShardingStats,
  type NodeShardingStats,
  type ShardingHealth,
} from './metrics.ts'
