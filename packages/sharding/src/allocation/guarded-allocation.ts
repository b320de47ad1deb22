import { RateLimitedLog } from '@troupe/actor/spi'
import { leastLoaded, leastShards } from './least-shards.ts'
import type { AllocationContext, AllocationStrategy, ShardAllocation } from './shard-allocation.ts'

/**
 * Runs the application's strategy so that it cannot stop the coordinator. If it throws or returns an invalid
 * result, the shard goes to the least loaded node, or the rebalance is skipped.
 */
export function guardedAllocation(
  strategy: AllocationStrategy,
  context: AllocationContext,
): ShardAllocation {
  const log = new RateLimitedLog(context.system.log, context.system.platform.clock)
  let count = 0
  function attempt<T>(what: string, call: () => T, fallback: () => T): T {
    try {
      return call()
    } catch (err) {
      count++
      const fields = { entityType: context.typeName, what, err, count }
      log.warn(fields, ALLOCATION_FAILED)
      return fallback()
    }
  }
  const allocation = attempt('strategy', () => requireSync(strategy(context)), leastShards)
  return {
    allocate: (shard, hosts) =>
      attempt(
        `owner of shard ${shard}`,
        () => {
          const chosen = requireSync(allocation.allocate(shard, hosts))
          if (!chosen) return undefined
          const host = hosts.find(({ node }) => node.uid === chosen.node?.uid)
          if (host === undefined) throw new TypeError('allocate must return one of the given hosts')
          return host
        },
        () => leastLoaded(hosts),
      ),
    rebalance: (hosts) =>
      attempt(
        'shards to move',
        () => [...requireSync(allocation.rebalance(hosts))],
        () => [],
      ),
  }
}

function requireSync<T>(result: T): T {
  if (!(result instanceof Promise)) return result
  // An unhandled rejection would end the process.
  result.catch(() => {})
  throw new TypeError('an allocation strategy must be synchronous; use asyncAllocation')
}

export const ALLOCATION_FAILED =
  'shard allocation failed; using the least loaded node, or skipping this rebalance. Check the allocation strategy'
