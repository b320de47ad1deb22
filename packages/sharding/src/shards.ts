import type { ActorRef } from '@troupe/actor'
import { EntityRef } from './entity-ref.ts'
import type { Environment } from './environment.ts'
import { ShardingError } from './errors.ts'
import {
  type ClusterShardingStats,
  type ShardingHealth,
  type ShardRegionState,
  withoutOwner,
} from './metrics.ts'
import type { RegionCommand, ShardRegion } from './region/region-actor.ts'
import type { GetClusterStats } from './region/stats-actor.ts'
import type { ShardId } from './shard-id.ts'

/** How long a question to other nodes may take. */
export interface QueryOptions {
  /** Nodes that have not answered by then count as silent, in milliseconds. */
  readonly timeoutMs: number
}

/** The entities of one type, as seen from this node. */
export interface Shards<in M> {
  /** The name of their type. */
  readonly typeName: string
  /** A handle to the entity `entityId`; nothing is started before it gets a message. */
  entityRef(entityId: string): EntityRef<M>
  /** What this node knows and has: for dashboards and tests. */
  readonly state: ShardRegionState
  /** How many entities run in which shard on which node. A node that does not answer fails nobody else. */
  clusterStats(options: QueryOptions): Promise<ClusterShardingStats>
  /**
   * Whether this node can take requests for the entities: for `readyChecks`. True from when a coordinator has
   * taken its registration for the first time, whatever becomes of other nodes: one that crashes must not
   * take those with it that are well. False again while this node may run no entities, and at its end.
   */
  readonly isReady: boolean
  /**
   * Whether all entities that are in use can be reached: for alarms, not for `readyChecks`. After the crash of
   * a node that is false on all others until its entities may run elsewhere. A shard that has just moved is
   * looked for again before it counts as missing.
   */
  health(options: QueryOptions): Promise<ShardingHealth>
  /**
   * Ends all entities of these shards, wherever they live, as when they move: after what they were told
   * before. Resolves when all have ended. They stay away until somebody tells them something again.
   *
   * Rejects with SHARDS_NOT_STOPPED when some still run after `timeoutMs`, and with SHARDS_REMEMBERED where
   * entities come back by themselves.
   */
  stopShards(shards: Iterable<ShardId>, options: { readonly timeoutMs: number }): Promise<void>
}

/** What a node has started for a type. */
export class StartedShards<M> implements Shards<M> {
  readonly #env: Environment<M>
  readonly #region: ShardRegion<M>
  readonly #actor: ActorRef<RegionCommand>
  readonly #stats: ActorRef<GetClusterStats>

  constructor(
    env: Environment<M>,
    region: ShardRegion<M>,
    actor: ActorRef<RegionCommand>,
    stats: ActorRef<GetClusterStats>,
  ) {
    this.#env = env
    this.#region = region
    this.#actor = actor
    this.#stats = stats
  }

  get typeName(): string {
    return this.#env.type.name
  }

  entityRef(entityId: string): EntityRef<M> {
    return new EntityRef(this.#env.cluster.system, this.#env.type.name, entityId, this.#region)
  }

  get state(): ShardRegionState {
    return this.#region.state
  }

  get isReady(): boolean {
    return this.#region.isReady
  }

  clusterStats({ timeoutMs }: QueryOptions): Promise<ClusterShardingStats> {
    return this.#ask(0, timeoutMs)
  }

  #ask(afterMs: number, timeoutMs: number): Promise<ClusterShardingStats> {
    return this.#stats.ask<ClusterShardingStats>(
      (replyTo) => ({ type: 'GetClusterStats', afterMs, timeoutMs, replyTo }),
      { timeoutMs: afterMs + timeoutMs + ANSWER_MS },
    )
  }

  async health({ timeoutMs }: QueryOptions): Promise<ShardingHealth> {
    const missing = await this.#missing(0, timeoutMs / 2)
    const again = missing.length === 0 ? [] : await this.#missing(timeoutMs / 4, timeoutMs / 4)
    const shardsWithoutOwner = missing.filter((shard) => again.includes(shard))
    const { isRegistered } = this.#region.state
    const reason = isRegistered ? undefined : (this.#env.data.health.reason ?? this.#region.trouble)
    return {
      isHealthy: isRegistered && shardsWithoutOwner.length === 0,
      isRegistered,
      ...(reason === undefined ? {} : { reason }),
      shardsWithoutOwner,
    }
  }

  async #missing(afterMs: number, timeoutMs: number): Promise<readonly ShardId[]> {
    return withoutOwner(this.#region.shardsInUse, await this.#ask(afterMs, timeoutMs))
  }

  async stopShards(
    wanted: Iterable<ShardId>,
    { timeoutMs }: { readonly timeoutMs: number },
  ): Promise<void> {
    const shards = [...new Set(wanted)]
    for (const shard of shards) this.#check(shard)
    if (this.#env.rememberEntities) {
      throw new ShardingError(
        'SHARDS_REMEMBERED',
        `entities of ${this.#env.type.name} are remembered and would start again at once; stop them with passivate()`,
      )
    }
    const running = await this.#actor.ask<readonly ShardId[]>(
      (replyTo) => ({ type: 'StopShards', shards, timeoutMs, replyTo }),
      { timeoutMs: timeoutMs + ANSWER_MS },
    )
    if (running.length === 0) return
    throw new ShardingError(
      'SHARDS_NOT_STOPPED',
      `shards ${running.join(', ')} of ${this.#env.type.name} have not all stopped within ${timeoutMs} ms; they may do so later`,
    )
  }

  #check(shard: ShardId): void {
    if (Number.isSafeInteger(shard) && shard >= 0 && shard < this.#env.settings.shards) return
    const message = `a shard is a whole number from 0 to ${this.#env.settings.shards - 1}, got ${shard}`
    throw new ShardingError('INVALID_SETTING', message)
  }
}

/** The actor answers by itself when the time is up; this is for its turn to come. */
const ANSWER_MS = 1_000
