import type { Cluster, Lease } from '@troupe/cluster'
import type { DistributedData } from '@troupe/replicator'
import type { AllocationStrategy } from './allocation/shard-allocation.ts'
import type { EntityType } from './entity-type.ts'
import type { ShardingLinks } from './links.ts'
import type { Finishing } from './region/leave-times.ts'
import type { ShardingSettings } from './settings.ts'

/** One entity type's configuration and services on this node, shared by its region, coordinator and stats actors. */
export interface Environment<M = never> {
  readonly type: EntityType<M>
  readonly cluster: Cluster
  /** Where the coordinator stores the shard owners. */
  readonly data: DistributedData
  readonly links: ShardingLinks
  readonly settings: ShardingSettings
  readonly allocation: AllocationStrategy
  readonly rememberEntities: boolean
  /** The role required to host shards, if any. */
  readonly role: string | undefined
  /** False if this node routes to entities but hosts none. */
  readonly isHosting: boolean
  /** Whether the region stays on standby until `endStandby`, besides waiting for the replicator's initial sync. */
  readonly awaitsSetup: boolean
  /** Whether a region on standby hands off its shards once another node is ready. */
  readonly givesBackShards: boolean
  /** Gives running handlers time beyond `leaveTimeoutMs`, if set. */
  readonly finishing: Finishing | undefined
  /** The role required to run the coordinator, if any. */
  readonly coordinatorRole: string | undefined
  /** The start options that the coordinator compares with its own. */
  readonly options: ReadonlyMap<string, string>
  /** This node's lease for each shard, if leases are configured. */
  readonly leases: readonly Lease[] | undefined
  /** The replicator that stores remembered entity ids. Undefined unless this node hosts remembered entities. */
  readonly rememberedIdStore: DistributedData | undefined
}
