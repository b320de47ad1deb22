import type { Figure } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import type { ShardId } from './shard-id.ts'

/** One node's sharding state for an entity type, for dashboards and tests. */
export interface ShardRegionState {
  /** Entities running on this node. */
  readonly entities: number
  /** Shards this node hosts. */
  readonly shards: readonly ShardId[]
  /** The number of messages buffered until a shard has an owner, an entity has stopped, or a link has room. */
  readonly keptMessages: number
  /** The number of messages that have waited, however briefly, for a shard's owner or an entity's start. */
  readonly keptTotal: number
  /** The number of entity messages that this node dropped, by reason. Each is also a dead letter. */
  readonly dropped: ReadonlyMap<string, number>
  /** The node that allocates the shards. */
  readonly coordinator: UniqueAddress | undefined
  /** Whether the coordinator has accepted this node's registration. */
  readonly isRegistered: boolean
}

/** The metrics exported for each entity type on this node. */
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
    `NodeLeftCluster NodeRemoved OlderRelease ShardBufferFull ShardByFailed ShardCountDiffers
    ShardRegionStopped`.split(/\s+/),
  ],
]

/** The distribution of one type's entities across the cluster. Unresponsive nodes are listed without counts. */
export interface ClusterShardingStats {
  /** One entry for each member that may host, oldest first. */
  readonly nodes: readonly NodeShardingStats[]
  /** The milliseconds until each shard of a removed node can be reallocated. Its entities may run until then. */
  readonly waiting: ReadonlyMap<ShardId, number>
}

/** One node's entity counts. */
export interface NodeShardingStats {
  /** The node's address and uid. */
  readonly node: UniqueAddress
  /** The number of running entities per shard. Undefined if the node did not reply in time. */
  readonly entities: ReadonlyMap<ShardId, number> | undefined
}

/** Whether all entities of a type that are in use can be reached from this node, and what is wrong if not. */
export interface ShardingHealth {
  /** Whether this node is registered with a coordinator, and `shardsWithoutOwner` is empty. */
  readonly isHealthy: boolean
  /** Whether the coordinator has accepted this node's registration. */
  readonly isRegistered: boolean
  /** Why this node is not registered, such as an error of its store. */
  readonly reason?: string
  /**
   * Shards that this node uses but no node reports hosting, plus those whose entities may still run on a removed node.
   */
  readonly shardsWithoutOwner: readonly ShardId[]
}

/** One node's entity counts by shard. The coordinator adds the remaining waits of removed nodes' shards. */
export interface LocalStats {
  readonly entities: ReadonlyMap<ShardId, number>
  readonly waiting: ReadonlyMap<ShardId, number>
}

/** A statistics request or reply between nodes. `round` identifies the request. */
export type StatsMessage =
  | { readonly type: 'AskStats'; readonly round: number }
  | ({ readonly type: 'Stats'; readonly round: number } & LocalStats)
  /** The reply in `STANDBY_ROUND` from a node that is on standby, is leaving, or cannot host. */
  | { readonly type: 'NotReady' }

/** Collects several nodes' replies to one statistics request. The caller handles I/O and the timeout. */
export class StatsRound {
  readonly #hosts: readonly UniqueAddress[]
  readonly #coordinators: readonly UniqueAddress[]
  readonly #replies = new Map<string, LocalStats>()

  /** `coordinators` lists the nodes eligible to coordinate, and may overlap `hosts`. */
  constructor(hosts: readonly UniqueAddress[], coordinators: readonly UniqueAddress[]) {
    this.#hosts = hosts
    this.#coordinators = coordinators
  }

  /** The nodes to query. */
  get nodesToQuery(): readonly UniqueAddress[] {
    const nodes = new Map([...this.#hosts, ...this.#coordinators].map((node) => [node.uid, node]))
    return [...nodes.values()]
  }

  addReply({ uid }: UniqueAddress, stats: LocalStats): void {
    this.#replies.set(uid, stats)
  }

  get isComplete(): boolean {
    return this.nodesToQuery.every(({ uid }) => this.#replies.has(uid))
  }

  get stats(): ClusterShardingStats {
    return {
      nodes: this.#hosts.map((node) => ({
        node,
        entities: this.#replies.get(node.uid)?.entities,
      })),
      waiting: new Map([...this.#replies.values()].flatMap(({ waiting }) => [...waiting])),
    }
  }
}

/** Returns the `shards` that no node hosts, plus those awaiting reallocation. */
export function findUnownedShards(
  shards: Iterable<ShardId>,
  { nodes, waiting }: ClusterShardingStats,
): readonly ShardId[] {
  const owned = new Set(nodes.flatMap(({ entities }) => [...(entities?.keys() ?? [])]))
  const missing = [...shards, ...waiting.keys()].filter((shard) => !owned.has(shard))
  return [...new Set(missing)].sort((a, b) => a - b)
}
