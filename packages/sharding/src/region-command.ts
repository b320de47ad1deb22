import type { ActorRef } from '@troupe/actor'
import type { EpochRefused } from '@troupe/actor/spi'
import type { ClusterEvent, UniqueAddress } from '@troupe/cluster'
import type { Isolated } from '@troupe/cluster/spi'
import type { HostCommand } from './entity-host.ts'
import type { Route } from './envelope-router.ts'
import type { HandOverTimeout } from './hand-over.ts'
import type { CoordinatorMessage, HandOffMessage } from './messages.ts'
import type { ShardId } from './shard-id.ts'
import type { LeaseAnswered } from './shard-leases.ts'
import type { StopShardsCommand, StopShardsTick } from './shard-stopper.ts'

/** What others may tell the region of their node. */
export type RegionCommand =
  | HostCommand
  | StopShardsCommand
  /** Hand over all shards, and stop what is left after the timeout; answered when none is left. */
  | { readonly type: 'HandOverAll'; readonly replyTo: ActorRef<'Done'> }

/** All that a region hears. */
export type RegionActorMessage =
  | RegionCommand
  | Route
  | {
      readonly type: 'Drained'
      readonly by: UniqueAddress
      readonly shard: ShardId
      readonly epoch: number
    }
  | { readonly type: 'NotHere'; readonly node: UniqueAddress; readonly shard: ShardId }
  | {
      readonly type: 'FromCoordinator'
      readonly from: UniqueAddress
      readonly message: CoordinatorMessage
    }
  | { readonly type: 'Cluster'; readonly event: ClusterEvent }
  /** Who has to be remembered can be read from now on. */
  | { readonly type: 'MemoryLoaded' }
  | { readonly type: 'RetryTick' }
  | { readonly type: 'IdleTick' }
  /** Frequent, but only while entities or shards are stopping. */
  | { readonly type: 'StoppingTick' }
  /** The backlog for a peer has been sent. */
  | { readonly type: 'Flushed' }
  | (HandOffMessage & { readonly from: UniqueAddress })
  | Isolated
  | LeaseAnswered
  | EpochRefused
  | StopShardsTick
  | HandOverTimeout
