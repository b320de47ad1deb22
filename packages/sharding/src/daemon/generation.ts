import { leastShards } from '../allocation/least-shards.ts'
import type { ShardAllocation, ShardHost } from '../allocation/shard-allocation.ts'
import type { ShardId } from '../shard-id.ts'

/**
 * The workers started for one worker count. Each rescale creates a new generation, which starts only after all earlier
 * workers have stopped, so two different divisions of the work never run at once.
 */
export interface Generation {
  /** Starts at 0, and increases with each rescale. */
  readonly revision: number
  /** The number of workers. */
  readonly count: number
}

/** The workers to stop and start, so that only the wanted generation runs. */
export interface Correction {
  readonly end: readonly string[]
  readonly begin: readonly string[]
}

/** Builds a worker's entity id. */
export function workerId({ revision, count }: Generation, index: number): string {
  return `${revision}|${count}|${index}`
}

/** Parses a worker's entity id. */
export function parseWorkerId(id: string): Generation & { readonly index: number } {
  const [revision = 0, count = 0, index = 0] = id.split('|').map(Number)
  return { revision, count, index }
}

export function isOfGeneration({ revision, count }: Generation, id: string): boolean {
  const worker = parseWorkerId(id)
  return worker.revision === revision && worker.count === count
}

/** Returns the workers to stop or start. `running` includes those that will restart automatically. */
export function planWorkerChanges(wanted: Generation, running: ReadonlySet<string>): Correction {
  const end = [...running].filter((id) => !isOfGeneration(wanted, id))
  if (end.length > 0) return { end, begin: [] }
  const ids = Array.from({ length: wanted.count }, (_, index) => workerId(wanted, index))
  return { end, begin: ids.filter((id) => !running.has(id)) }
}

/**
 * Spreads workers evenly over the nodes. Worker `i` is in shard `i % shards`, and empty shards are ignored. With more
 * workers than shards, the shards with an extra worker are balanced separately from the rest. `count` returns the
 * current number of workers.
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
