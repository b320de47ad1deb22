import type { ActorRef } from '@troupe/actor'
import { addShutdownStep, delayShutdown } from '@troupe/actor/spi'
import {
  coordinatorActor,
  type CoordinatorCommand,
  type CoordinatorStatus,
} from './coordinator/coordinator-actor.ts'
import { EntityRef, regionName } from './entity-ref.ts'
import type { Environment } from './environment.ts'
import { ShardingError } from './errors.ts'
import {
  type ClusterShardingStats,
  type ShardingHealth,
  type ShardRegionState,
  withoutOwner,
} from './metrics.ts'
import { EnvelopeRouter } from './region/envelope-router.ts'
import { leaveTimes } from './region/leave-times.ts'
import { regionActor, type RegionCommand } from './region/region-actor.ts'
import { Region } from './region/region.ts'
import { CoordinatorTalk } from './region/registration.ts'
import { type GetClusterStats, statsActor } from './region/stats-actor.ts'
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

/** Starts the actors of a type on this node, and is their facade. */
export class StartedShards<M> implements Shards<M> {
  readonly #env: Environment<M>
  readonly #region: Region
  readonly #router: EnvelopeRouter
  readonly #registration: CoordinatorTalk
  readonly #actor: ActorRef<RegionCommand>
  readonly #stats: ActorRef<GetClusterStats>

  constructor(env: Environment<M>, isCoordinating: boolean) {
    const { cluster, settings, isHosting, type, options } = env
    const { system, self } = cluster
    const needsLeases = env.leases !== undefined
    const region = new Region({ self, shards: settings.shards, isHosting, needsLeases })
    if (isHosting && (env.awaitsSetup || !env.data.isComplete)) region.standBy(false)
    this.#env = env
    this.#region = region
    this.#router = new EnvelopeRouter(env, region, (route) => this.#actor.tell(route))
    this.#registration = new CoordinatorTalk(env, (term) => ({ ...region.register(term), options }))
    const status: CoordinatorStatus = {
      isUnanswered: () => this.#registration.isUnanswered,
      waiting: () => new Map(),
    }
    const coordinator = isCoordinating
      ? system.systemActorOf(coordinatorActor(env, status), `sharding-coordinator-${type.name}`)
      : undefined
    this.#actor = system.systemActorOf(
      regionActor(env, region, this.#router, this.#registration),
      regionName(type.name),
    )
    if (isHosting || isCoordinating) this.#handOverAtShutdown(coordinator)
    this.#relayAtExit()
    this.#stats = system.systemActorOf(
      statsActor(env, {
        stats: () => ({ entities: this.#entityCounts(), waiting: status.waiting() }),
        isReadyHost: () => region.isReadyHost,
        hostAnswered: (answer) => this.#actor.tell(answer),
      }),
      `sharding-stats-${type.name}`,
    )
  }

  endStandby(): void {
    if (this.#env.awaitsSetup) this.#actor.tell({ type: 'SetupEnded' })
  }

  /** Before the node leaves the cluster, it hands off its shards and then the coordinator. */
  #handOverAtShutdown(coordinator: ActorRef<CoordinatorCommand> | undefined): void {
    const { settings, cluster, type, finishing } = this.#env
    const times = leaveTimes(settings, finishing, cluster.system.settings.handlerTimeoutMs)
    const resignMs = settings.retryMs * 2 + STOP_MS
    const { coordinatedShutdown } = cluster.system
    const phaseMs = Math.max(times.end + STOP_MS + resignMs, phaseTimeouts.get(cluster) ?? 0)
    phaseTimeouts.set(cluster, phaseMs)
    coordinatedShutdown.phaseTimeout(PHASE, phaseMs)
    coordinatedShutdown.addTask(PHASE, `hand over ${type.name}`, async () => {
      // The phase waits for closing resources beyond its timeout, and then has to wait for their backlogs too.
      let endDelay: (() => void) | undefined
      const onDelay = (): void => void (endDelay = delayShutdown(coordinatedShutdown))
      try {
        await this.#actor.ask<'Done'>((replyTo) => ({ type: 'HandOverAll', replyTo, onDelay }), {
          timeoutMs: times.resourceEnd + STOP_MS,
        })
        await coordinator?.ask<'Done'>((replyTo) => ({ type: 'Resign', replyTo }), {
          timeoutMs: resignMs,
        })
      } finally {
        endDelay?.()
      }
    })
  }

  /** Comes after singletons and the app's actors, which can send until they stop. */
  #relayAtExit(): void {
    const { cluster, type } = this.#env
    const task = `relay the buffers of ${type.name}`
    addShutdownStep(cluster.system.coordinatedShutdown, 'cluster-exiting', 2, task, async () => {
      const isEmpty = this.#router.keptMessages === 0 && !this.#router.hasQueued
      if (isEmpty || cluster.selfMember?.status !== 'Exiting') return
      await this.#actor.ask<'Done'>((replyTo) => ({ type: 'RelayBuffers', replyTo }), {
        timeoutMs: RELAY_MS,
      })
    })
  }

  /** Running entities by shard, including open shards that have none. */
  #entityCounts(): ReadonlyMap<ShardId, number> {
    const open = this.#region.hostedShards.filter((shard) => this.#region.isOpen(shard))
    return new Map([
      ...open.map((shard): [ShardId, number] => [shard, 0]),
      ...(this.#router.entities?.totals.counts ?? []),
    ])
  }

  get typeName(): string {
    return this.#env.type.name
  }

  entityRef(entityId: string): EntityRef<M> {
    return new EntityRef(this.#env.cluster.system, this.#env.type.name, entityId, this.#router)
  }

  get state(): ShardRegionState {
    const { entities, keptMessages } = this.#router
    return {
      entities: entities?.totals.size ?? 0,
      shards: this.#region.hostedShards,
      keptMessages,
      keptTotal: this.#region.keptTotal + (entities?.totals.waitedTotal ?? 0),
      dropped: new Map(this.#env.links.dropped),
      coordinator: this.#registration.node,
      isRegistered: this.#registration.isRegistered,
    }
  }

  get isReady(): boolean {
    return this.#registration.wasRegistered && !this.#router.isClosed && !this.#region.isPaused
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
    const { isRegistered, trouble } = this.#registration
    const reason = isRegistered ? undefined : (this.#env.data.health.reason ?? trouble)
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
/** By cluster node. All types share the phase, so the slowest sets its timeout. */
const phaseTimeouts = new WeakMap<object, number>()
const PHASE = 'cluster-sharding-shutdown-region'
/** What entities get to stop in once the time to hand over is up. */
const STOP_MS = 1_000
const RELAY_MS = 5_000
