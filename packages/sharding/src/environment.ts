import type { Cluster, Lease } from '@troupe/cluster'
import type { DistributedData } from '@troupe/replicator'
import type { AllocationStrategy } from './allocation/shard-allocation.ts'
import type { EntityType } from './entity-type.ts'
import type { ShardingLinks } from './links.ts'
import type { Finishing } from './region/leave-times.ts'
import type { ShardingSettings } from './settings.ts'

/** How an entity type was started on this node. Its region, coordinator and statistics share one such object. */
export interface Environment<M = never> {
  readonly type: EntityType<M>
  readonly cluster: Cluster
  /** Where the coordinator stores the shard owners. */
  readonly data: DistributedData
  readonly links: ShardingLinks
  readonly settings: ShardingSettings
  readonly allocation: AllocationStrategy
  readonly rememberEntities: boolean
  /** Of the nodes that host. Undefined: any does. */
  readonly role: string | undefined
  /** False: this node routes to entities but hosts none. */
  readonly isHosting: boolean
  /** The region stays on standby until `endStandby`. Every region does so until its replica is complete. */
  readonly awaitsSetup: boolean
  /** On standby, the region hands its shards to a node that has become ready. */
  readonly givesBackShards: boolean
  /** Undefined: handlers get no time beyond `leaveTimeoutMs`. */
  readonly finishing: Finishing | undefined
  /** Of the nodes that coordinate. Undefined: any does. */
  readonly coordinatorRole: string | undefined
  /** What the coordinator compares with how the type was started there. */
  readonly options: ReadonlyMap<string, string>
  /** By shard, as this node sees them. Undefined: they need none. */
  readonly leases: readonly Lease[] | undefined
  /** Where its entities are remembered. Undefined: they are not. */
  readonly memory: DistributedData | undefined
}
