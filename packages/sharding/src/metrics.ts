import type { Figure } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import type { ShardId } from './shard-id.ts'

/** What one node knows of a type, and has of it: for dashboards and tests. */
export interface ShardRegionState {
  /** Entities running on this node. */
  readonly entities: number
  /** Shards this node hosts. */
  readonly shards: readonly ShardId[]
  /** Messages that wait here: for a shard to get a home, for an entity to end. */
  readonly keptMessages: number
  /** Messages that had to wait here since this node started, however short. */
  readonly keptTotal: number
  /** Messages for entities that were dropped here, by reason. Each is a dead letter as well. */
  readonly dropped: ReadonlyMap<string, number>
  /** The node that decides where shards live. */
  readonly coordinator: UniqueAddress | undefined
  /** Whether the coordinator has taken this node's registration. */
  readonly isRegistered: boolean
}

/** What a monitoring system sees of the entities of one type on this node. */
export const SHARDING_FIGURES: readonly Figure<ShardRegionState>[] = [
  ['sharding_entities', 'Entities that run on this node.', ({ entities }) => entities],
  ['sharding_shards', 'Shards that this node hosts.', ({ shards }) => shards.length],
  [
    'sharding_registered',
    'Whether this node is registered with the shard coordinator: 0 or 1.',
    ({ isRegistered }) => (isRegistered ? 1 : 0),
  ],
  [
    'sharding_messages_kept',
    'Messages buffered until a shard has an owner, an entity has stopped, or a link has room.',
    ({ keptMessages }) => keptMessages,
  ],
  [
    'sharding_messages_dropped_total',
    'Messages for entities that were dropped on this node, by reason.',
    ({ dropped }) => dropped,
    'reason',
  ],
]
