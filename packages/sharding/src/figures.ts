import type { Figure } from '@troupe/actor/spi'
import type { ShardRegionState } from './shard-region-state.ts'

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
