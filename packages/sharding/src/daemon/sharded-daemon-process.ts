import { type ActorSystem, type Behavior, Behaviors, type Interceptor } from '@troupe/actor'
import { checkName } from '@troupe/actor/spi'
import { ClusterSingleton } from '@troupe/cluster'
import { DistributedData, LWWRegisterKey, writeMajority } from '@troupe/replicator'
import { ClusterSharding } from '../cluster-sharding.ts'
import type { EntityContext, EntityType } from '../entity-type.ts'
import { ShardingError } from '../errors.ts'
import { shardingSettings, type ShardingSettings } from '../settings.ts'
import { type Generation, isOf, workerAllocation, workerOf } from './generation.ts'
import { type GenerationKey, keeper, type Order } from './keeper.ts'

/** What a worker knows of itself. */
export interface DaemonWorker {
  /** Which part of the work is its own: 0 to `count` - 1. */
  readonly index: number
  /** Into how many parts the work is divided. */
  readonly count: number
  /** Higher with every move of the worker: a store that has seen a higher one refuses this one. */
  readonly epoch: number
}

/** What is run, how often, and where. The same on every node. */
export interface DaemonOptions<M> {
  /** The same on all nodes; fit for the name of an actor. */
  readonly name: string
  /** How many workers there are, until `rescale` says otherwise. */
  readonly count: number
  /** Makes a worker. One that stops or fails starts again after `restartAfterMs` of the settings. */
  readonly behavior: (worker: DaemonWorker) => Behavior<M>
  /** Told to a worker that has to end; it stops itself then. Default: it is stopped after what it has. */
  readonly stopMessage?: M
  /** Workers run on nodes with this role only. Default: on every node. */
  readonly role?: string
  /** What should differ from `defaultShardingSettings`. */
  readonly settings?: Partial<ShardingSettings>
}

/**
 * A fixed number of workers, spread evenly over the nodes and always running: one for each part of some
 * work that goes on for ever, like the partitions of a queue.
 */
export class ShardedDaemonProcess {
  readonly #data: DistributedData
  readonly #key: GenerationKey
  readonly #name: string

  private constructor(data: DistributedData, name: string, key: GenerationKey) {
    this.#data = data
    this.#name = name
    this.#key = key
  }

  /** Takes part in running the workers, or without the role just in saying how many there are. */
  static init<M>(system: ActorSystem, options: DaemonOptions<M>): ShardedDaemonProcess {
    const { name, count, role, settings } = options
    checkName(name)
    checkCount(count)
    const data = DistributedData.get(system)
    // No type of entities has an empty name, so no other key that may be durable is called so.
    const key = LWWRegisterKey.create<Generation>(`shard-|daemon|${name}`)
    const wanted = (): Generation | undefined => data.read(key)?.value
    const workers = ClusterSharding.get(system).start(workerType(options, wanted), {
      rememberEntities: true,
      allocation: (context) => workerAllocation(() => wanted()?.count ?? count, context.shards),
      ...(settings === undefined ? {} : { settings }),
      ...(role === undefined ? {} : { role }),
    })
    ClusterSingleton.get(system).init({
      name: `daemon-${name}`,
      behavior: () => keeper(data, key, count, workers, shardingSettings(settings)),
      ...(role === undefined ? {} : { role }),
    })
    return new ShardedDaemonProcess(data, name, key)
  }

  /** How many workers should run, as far as this node knows; undefined before the first have begun. */
  get count(): number | undefined {
    return this.#data.read(this.#key)?.value?.count
  }

  /**
   * Divides the work anew. The present workers end, and when all of them have, others begin. Resolves when
   * a majority of nodes knows of it; rejects with RESCALE_TIMED_OUT when that is not known in time, and it
   * may happen all the same.
   */
  async rescale(count: number, { timeoutMs }: { readonly timeoutMs: number }): Promise<void> {
    checkCount(count)
    const reply = await this.#data.update(
      this.#key,
      (register) => register.set({ revision: (register.value?.revision ?? 0) + 1, count }),
      { consistency: writeMajority({ timeoutMs }) },
    )
    if (reply.type === 'UpdateSuccess') return
    throw new ShardingError(
      'RESCALE_TIMED_OUT',
      `no majority has confirmed ${count} workers of ${this.#name} within ${timeoutMs} ms; it may still take effect. Check count later, or retry`,
    )
  }
}

/** Workers are entities with a shard each. */
function workerType<M>(
  { name, behavior, stopMessage }: DaemonOptions<M>,
  wanted: () => Generation | undefined,
): EntityType<M | Order> {
  return {
    name: `daemon-${name}`,
    isDaemon: true,
    stopMessage,
    shardOf: (id, shards) => workerOf(id).index % shards,
    behavior: (entity) => {
      const generation = wanted()
      // A late order to begin, from before the number has changed.
      if (generation !== undefined && !isOf(generation, entity.id)) {
        entity.passivate()
        // If it ignored the stop message, the keeper's next order would arrive first, and start it again.
        return Behaviors.receive((message) =>
          message === stopMessage ? Behaviors.stopped : Behaviors.same,
        )
      }
      const { index, count } = workerOf(entity.id)
      const worker = behavior({ index, count, epoch: entity.epoch })
      return Behaviors.intercept(worker, obeying<M>(entity)) as Behavior<M | Order>
    },
  }
}

/** Takes out the keeper's orders. */
function obeying<M>(entity: EntityContext): Interceptor<M> {
  return {
    aroundReceive: (message, _context, receive) => {
      const { daemon } = message as Partial<Order>
      if (daemon === undefined) return receive(message)
      if (daemon === 'End') entity.passivate()
      return Behaviors.same
    },
  }
}

function checkCount(count: number): void {
  if (Number.isSafeInteger(count) && count > 0) return
  throw new ShardingError('INVALID_SETTING', `count must be a whole number > 0, got ${count}`)
}
