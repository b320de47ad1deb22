import { leastShards } from '../allocation/least-shards.ts'
import type { ShardAllocation, ShardHost } from '../allocation/shard-allocation.ts'
import type { ShardId } from '../shard-id.ts'

/**
 * All workers that were started with one number of them. Every change of the number makes a new
 * generation, and its workers begin when all earlier ones have ended: two that share out the same work
 * differently never run at once.
 */
export interface Generation {
  /** 0 at first, one more with each change. */
  readonly revision: number
  /** How many workers it has. */
  readonly count: number
}

/** What has to be done so that the workers of one generation run, and no others. */
export interface Correction {
  readonly end: readonly string[]
  readonly begin: readonly string[]
}

/** The entity id of a worker. */
export function workerId({ revision, count }: Generation, index: number): string {
  return `${revision}|${count}|${index}`
}

/** Which worker an entity id names. */
export function workerOf(id: string): Generation & { readonly index: number } {
  const [revision = 0, count = 0, index = 0] = id.split('|').map(Number)
  return { revision, count, index }
}

export function isOf({ revision, count }: Generation, id: string): boolean {
  const worker = workerOf(id)
  return worker.revision === revision && worker.count === count
}

/** `running`: the workers that run, or will without anybody's doing. */
export function correct(wanted: Generation, running: ReadonlySet<string>): Correction {
  const end = [...running].filter((id) => !isOf(wanted, id))
  if (end.length > 0) return { end, begin: [] }
  const ids = Array.from({ length: wanted.count }, (_, index) => workerId(wanted, index))
  return { end, begin: ids.filter((id) => !running.has(id)) }
}

/**
 * Every node gets as many workers as any other. Each worker has a shard of its own, the first ones, and
 * shards without a worker weigh nothing. Where there are more workers than `shards`, the first shards have one
 * more than the others, and both kinds are spread evenly. `count`: how many workers there are at the moment.
 */
export function workerAllocation(count: () => number, shards: number): ShardAllocation {
  const even = leastShards()
  const only = (hosts: readonly ShardHost[], isMeant: (shard: ShardId) => boolean): ShardHost[] =>
    hosts.map((host) => ({ ...host, shards: host.shards.filter(isMeant) }))
  const hasMore = (shard: ShardId): boolean => shard < count() % shards
  const hasFewer = (shard: ShardId): boolean => count() >= shards && !hasMore(shard)
  return {
    allocate: (shard, hosts) =>
      even.allocate(shard, only(hosts, hasFewer(shard) ? hasFewer : hasMore)),
    rebalance: (hosts) => [
      ...even.rebalance(only(hosts, hasMore)),
      ...even.rebalance(only(hosts, hasFewer)),
    ],
  }
}
