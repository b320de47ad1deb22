import type { ActorSystem, Extension } from '@troupe/actor'
import { checkKnownOptions, MetricSources } from '@troupe/actor/spi'
import { Cluster, type Lease, type UniqueAddress } from '@troupe/cluster'
import { DeadRef, differingOptions, NodeStart, registerWireValue } from '@troupe/cluster/spi'
import { DistributedData } from '@troupe/replicator'
import { leastShards } from './allocation/least-shards.ts'
import type { AllocationStrategy } from './allocation/shard-allocation.ts'
import { entityPath, EntityRef } from './entity-ref.ts'
import type { EntityType } from './entity-type.ts'
import type { Environment } from './environment.ts'
import { ShardingError } from './errors.ts'
import { ShardingLinks } from './links.ts'
import { SHARDING_FIGURES } from './metrics.ts'
import { shardingProtocols } from './protocol.ts'
import type { Finishing } from './region/leave-times.ts'
import { RememberedIdKeys } from './remembering/remembered-id-keys.ts'
import { optionsThatMustMatch, type ShardingSettings, shardingSettings } from './settings.ts'
import type { ShardId } from './shard-id.ts'
import { type Shards, StartedShards } from './shards.ts'

/** How the entities of one type are run. */
export interface StartOptions {
  /** Overrides for the default settings. */
  readonly settings?: Partial<ShardingSettings>
  /** Only nodes with this role host entities; other nodes just send to them. Default: all nodes host. */
  readonly role?: string
  /** Chooses each shard's node. Must be the same on all nodes. Default: `leastShards`, which spreads shards evenly. */
  readonly allocation?: AllocationStrategy
  /**
   * Keeps each entity running from its first start until it calls `passivate()`: it restarts without a message
   * after a move, a crash or a restart of the whole cluster. Without an app, the last case needs a store for
   * durable keys on every node. Must be the same on all nodes. Default false.
   *
   * An id is stored on a majority of the nodes before its entity first starts. While that fails, new entities wait and
   * running ones continue.
   */
  readonly rememberEntities?: boolean
  /**
   * Only nodes with this role run the shard coordinator. They must start the type, but need not host it. Must be the
   * same on all nodes. Default: `role`.
   */
  readonly coordinatorRole?: string
  /**
   * Creates each shard's exclusive lease; `owner` is this node. Entities run only while their node holds the lease, so
   * none runs twice even if nodes disagree on membership. Called for all shards at start. Must be the same on all
   * nodes. Default: no leases.
   */
  readonly lease?: (owner: UniqueAddress, shard: ShardId) => Lease
  /**
   * Until `endStandby`, this node hosts shards only while too few other nodes are ready to. It routes as usual.
   *
   * @internal
   */
  readonly standby?: boolean
  /**
   * Makes a leaving node wait for running handlers, and start no new work once queued messages are handed off. Not for
   * remembered entities.
   *
   * @internal
   */
  readonly finishing?: Finishing | undefined
  /**
   * With false, this node routes and may coordinate, but hosts no shards. Unlike `role`, nodes need not agree on it,
   * so a deploy or a rollback can change it in any order.
   *
   * @internal
   */
  readonly mayHost?: boolean
}

/** Runs entities that are addressed by id, each on one node at a time. Each actor system has one instance. */
export class ClusterSharding {
  readonly #cluster: Cluster
  readonly #startedTypes = new Map<string, StartedType>()

  private constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Returns the system's instance. Throws CLUSTER_NOT_STARTED before `Cluster.start`. */
  static get(system: ActorSystem): ClusterSharding {
    return system.extension(shardingExtension)
  }

  /** Creates the instance for the extension registry. The cluster must be started. */
  static create(system: ActorSystem): ClusterSharding {
    return new ClusterSharding(Cluster.get(system))
  }

  /**
   * Starts hosting the entities of `type`, or only routing to them if this node lacks `role`. All participating nodes
   * must use the same options. A repeated call returns the first result, or throws ENTITY_TYPE_STARTED_OTHERWISE if the
   * type or options differ.
   */
  start<M>(type: EntityType<M>, options: StartOptions = {}): Shards<M> {
    checkKnownOptions(options, OPTIONS, ShardingError)
    const known = this.#startedTypes.get(type.name)
    if (known !== undefined) {
      checkSameStart(known, type, options)
      return known.shards as Shards<M>
    }
    const shards = this.#startRegion(type, options)
    const endStandby = (): void => shards.endStandby()
    this.#startedTypes.set(type.name, { type, options, shards, endStandby })
    return shards
  }

  /**
   * Makes this node a regular host of the types that were started with `standby`.
   *
   * @internal
   */
  endStandby(): void {
    for (const started of this.#startedTypes.values()) started.endStandby()
  }

  /** Returns a ref to an entity. Throws ENTITY_TYPE_NOT_STARTED unless this node has started its type. */
  entityRef<M>(type: EntityType<M>, entityId: string): EntityRef<M> {
    const started = this.#startedTypes.get(type.name)
    if (started !== undefined) return (started.shards as Shards<M>).entityRef(entityId)
    throw new ShardingError(
      'ENTITY_TYPE_NOT_STARTED',
      `entity type ${type.name} is not started on this node; call ClusterSharding.get(system).start(type) first`,
    )
  }

  /**
   * Resolves a deserialized entity ref by type name. If this node has not started the type, messages to the ref become
   * dead letters.
   *
   * @internal
   */
  entityRefNamed(typeName: string, entityId: string): EntityRef<never> {
    const started = this.#startedTypes.get(typeName)
    if (started !== undefined) return started.shards.entityRef(entityId)
    const { system } = this.#cluster
    return new EntityRef<never>(system, typeName, entityId, {
      route: (id, message) => {
        const recipient = new DeadRef(system, entityPath(typeName, id))
        system.deadLetters.drop(message, recipient, 'EntityTypeNotStarted')
        return undefined
      },
      nodeOf: () => undefined,
    })
  }

  #startRegion<M>(type: EntityType<M>, options: StartOptions): StartedShards<M> {
    const cluster = this.#cluster
    const { system } = cluster
    const { role, allocation = leastShards, rememberEntities = false, lease } = options
    const { coordinatorRole = role } = options
    const settings = shardingSettings(options.settings)
    const { roles } = cluster.settings
    const isHosting = options.mayHost !== false && (role === undefined || roles.includes(role))
    const isCoordinating = coordinatorRole === undefined || roles.includes(coordinatorRole)
    const common = optionsThatMustMatch(options, isHosting || isCoordinating)
    const protocols = shardingProtocols(type.name, settings.shards)
    const links = new ShardingLinks(cluster, type.name, protocols)
    // Non-hosting nodes need a replicator too, because the coordinator's majorities count every member.
    const data = DistributedData.get(system)
    if (rememberEntities && type.isDaemon !== true)
      data.makeDurable(new RememberedIdKeys(type.name, settings.shards).prefix)
    const env: Environment<M> = {
      type,
      cluster,
      data,
      allocation,
      rememberEntities,
      links,
      settings,
      role,
      isHosting,
      awaitsSetup:
        NodeStart.get(this.#cluster.system).appSetup === 'Running' || options.standby === true,
      givesBackShards: options.standby === true,
      finishing: options.finishing,
      coordinatorRole,
      options: common,
      leases: lease && Array.from({ length: settings.shards }, (_, i) => lease(cluster.self, i)),
      rememberedIdStore: rememberEntities && isHosting ? data : undefined,
    }
    const shards = new StartedShards(env, isCoordinating)
    MetricSources.get(system).add({
      counts: () => shards.state,
      figures: SHARDING_FIGURES,
      labels: { type: type.name },
    })
    return shards
  }
}

interface StartedType {
  readonly type: EntityType<never>
  readonly options: StartOptions
  readonly shards: Shards<never>
  readonly endStandby: () => void
}

function checkSameStart(first: StartedType, type: EntityType<never>, options: StartOptions): void {
  if (first.type !== type) {
    throw new ShardingError(
      'ENTITY_TYPE_STARTED_OTHERWISE',
      `another entity type is started under the name ${type.name}; give one of the two another name`,
    )
  }
  const others = differingOptions(flatOptions(first.options), flatOptions(options), flatOptions({}))
  if (others.length === 0) return
  throw new ShardingError(
    'ENTITY_TYPE_STARTED_OTHERWISE',
    `entity type ${type.name} was started on this node with other options (${others.join(', ')}); ` +
      'start it once, or with the same ones',
  )
}

/** Flattens the options and settings, with defaults filled in. */
function flatOptions({ settings, ...options }: StartOptions): object {
  const { role, allocation = leastShards, rememberEntities = false, lease } = options
  const { coordinatorRole = role } = options
  const all = { role, allocation, rememberEntities, coordinatorRole, lease }
  return { ...all, ...shardingSettings(settings) }
}

const shardingExtension: Extension<ClusterSharding> = {
  name: 'sharding',
  create: (system) => ClusterSharding.create(system),
}

// An entity ref is serialized as type name and id, and rebuilt on the receiving node.
registerWireValue<EntityRef<never>>({
  name: 'EntityRef',
  Class: EntityRef,
  write: ({ typeName, entityId }) => [typeName, entityId],
  read: (data, system) => {
    const [typeName, entityId] = Array.isArray(data) ? (data as readonly unknown[]) : []
    if (typeof typeName !== 'string' || typeof entityId !== 'string') {
      throw new TypeError('malformed ref to an entity')
    }
    return ClusterSharding.get(system).entityRefNamed(typeName.slice(0, TYPE_NAME_MAX), entityId)
  },
})

const OPTIONS: Readonly<Record<keyof StartOptions, true>> = {
  settings: true,
  role: true,
  allocation: true,
  rememberEntities: true,
  coordinatorRole: true,
  lease: true,
  standby: true,
  finishing: true,
  mayHost: true,
}
const TYPE_NAME_MAX = 200
