import type { ActorRef } from '@troupe/actor'
import type { SystemCore } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import { DeadRef } from '@troupe/cluster/spi'
import { entityPath, type EntityRoutes, regionName } from '../entity-ref.ts'
import type { ShardRegionState } from '../metrics.ts'
import { type ShardId, tryShardOf } from '../shard-id.ts'
import { AskTracker } from './ask-tracker.ts'
import type { Entity } from './entities.ts'
import type { EntityHost } from './entity-host.ts'
import { EnvelopeRouter } from './envelope-router.ts'
import {
  regionActor,
  type RegionActorMessage,
  type RegionCommand,
  type RegionParts,
} from './region-actor.ts'
import { Region } from './region.ts'
import { CoordinatorTalk } from './registration.ts'

/**
 * The entities of one type on one node, and the way to those on others, for all who are no actors: messages
 * find their way through here in the turn of whoever sends them. Everything else is up to the actor.
 */
export class ShardRegion<M> implements EntityRoutes {
  readonly #parts: RegionParts<M>
  readonly #region: Region
  readonly #router: EnvelopeRouter
  readonly #coordinator: CoordinatorTalk
  #entities: EntityHost<M> | undefined
  #actor: ActorRef<RegionActorMessage> | undefined

  constructor(parts: RegionParts<M>) {
    const { cluster, settings, isHosting, type, leases, links } = parts
    const { shards, bufferMax } = settings
    const { shardOf } = type
    const needsLeases = leases !== undefined
    const system = cluster.system as SystemCore
    const capture = (entityId: string, message: unknown): unknown =>
      system.tap?.told(new DeadRef(system, entityPath(type.name, entityId)), message)
    this.#parts = parts
    this.#region = new Region({ self: cluster.self, shards, isHosting, needsLeases })
    this.#router = new EnvelopeRouter(
      {
        region: this.#region,
        links,
        shards,
        bufferMax,
        shardOf,
        capture,
        tracker: AskTracker.get(system),
      },
      (route) => this.#actor?.tell(route),
    )
    this.#coordinator = new CoordinatorTalk({
      ...parts,
      registration: (term) => ({ ...this.#region.register(term), options: parts.options }),
    })
  }

  /** Starts the actor. Messages can be routed from now on. */
  start(): ActorRef<RegionCommand> {
    const { cluster, type } = this.#parts
    const behavior = regionActor<M>({
      ...this.#parts,
      region: this.#region,
      router: this.#router,
      coordinator: this.#coordinator,
      started: (entities) => void (this.#entities = entities),
    })
    const actor = cluster.system.systemActorOf(behavior, regionName(type.name))
    this.#actor = actor
    return actor
  }

  get state(): ShardRegionState {
    return {
      entities: this.#entities?.size ?? 0,
      shards: this.#region.hostedShards,
      keptMessages: this.#router.keptMessages,
      keptTotal: this.#region.keptTotal + (this.#entities?.waitedTotal ?? 0),
      dropped: new Map(this.#parts.links.dropped),
      coordinator: this.#coordinator.node,
      isRegistered: this.#coordinator.isRegistered,
    }
  }

  /** Why the node is not registered; undefined when it is, or is no member. */
  get trouble(): string | undefined {
    return this.#coordinator.trouble
  }

  /** The presumed coordinator has not replied at all. */
  get isUnanswered(): boolean {
    return this.#coordinator.isUnanswered
  }

  /** Knows the way to all entities, and hosts its share. */
  get isReady(): boolean {
    return this.#coordinator.wasRegistered && !this.#router.isClosed && !this.#region.isPaused
  }

  /** How many entities run here, by shard; shards that live here without any are in it, if they may have some. */
  get entityCounts(): ReadonlyMap<ShardId, number> {
    const open = this.#region.hostedShards.filter((shard) => this.#region.isOpen(shard))
    return new Map([
      ...open.map((shard): [ShardId, number] => [shard, 0]),
      ...(this.#entities?.counts ?? []),
    ])
  }

  get shardsInUse(): ReadonlySet<ShardId> {
    return this.#region.shardsInUse
  }

  route(entityId: string, message: unknown, last: Entity | undefined): Entity | undefined {
    return this.#router.route(entityId, message, last)
  }

  nodeOf(entityId: string): UniqueAddress | undefined {
    const { type, settings } = this.#parts
    const shard = tryShardOf(type, entityId, settings.shards)
    const where = shard === undefined ? undefined : this.#region.destination(shard)
    return typeof where === 'string' ? undefined : where
  }
}
