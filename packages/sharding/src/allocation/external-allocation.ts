import type { LWWMap, ReadonlyLWWMap } from '@troupe/crdt'
import { DistributedData, type Key, LWWMapKey } from '@troupe/replicator'
import { leastLoaded } from './least-shards.ts'
import type { AllocationContext, ShardAllocation, ShardHost } from './shard-allocation.ts'

/**
 * Returns the key of the replicated map that {@link externalAllocation} reads. It maps shard numbers, as strings, to
 * node addresses. Any node can write to it.
 */
export function shardLocations(type: {
  readonly name: string
}): Key<LWWMap<string, string>, ReadonlyLWWMap<string, string>> {
  return LWWMapKey.create<string, string>(`sharding-locations|${type.name}`)
}

/**
 * Places shards as {@link shardLocations} specifies, such as near their data or away from a node to be stopped. Shards
 * move when that map changes. A shard with no entry, or whose node is unavailable, goes to the least loaded node on the
 * newest version and stays there meanwhile.
 */
export function externalAllocation({ system, typeName }: AllocationContext): ShardAllocation {
  const data = DistributedData.get(system)
  const key = shardLocations({ name: typeName })
  const wanted = (shard: number, hosts: readonly ShardHost[]): ShardHost | undefined => {
    const address = data.read(key)?.get(String(shard))
    return address === undefined ? undefined : hosts.find(({ node }) => node.address === address)
  }
  return {
    allocate: (shard, hosts) => wanted(shard, hosts) ?? leastLoaded(hosts),
    rebalance: (hosts) =>
      hosts.flatMap((host) =>
        host.shards.filter((shard) => (wanted(shard, hosts) ?? host) !== host),
      ),
  }
}
