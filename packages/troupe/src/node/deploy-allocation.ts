/** Where shards go while two releases of an app run. */
import { Cluster, type Member } from '@troupe/cluster'
import { byAge } from '@troupe/cluster/spi'
import { type AllocationStrategy, leastShards, type ShardHost } from '@troupe/sharding'

/**
 * Like `leastShards`, but prefers the version that has entered the cluster last, and not the highest one. So a version
 * may be a commit hash, and a rollback moves shards to the nodes that will stay.
 */
export const deployAllocation: AllocationStrategy = ({ system }) => {
  const even = leastShards()
  return {
    allocate: (shard, hosts) =>
      even.allocate(shard, stayingHosts(hosts, Cluster.get(system).state.members)),
    rebalance: (hosts) => even.rebalance(hosts),
  }
}

/** A version counts from its oldest member, so an old node that restarts during a deploy attracts no shards. */
export function stayingHosts(
  hosts: readonly ShardHost[],
  members: readonly Member[],
): readonly ShardHost[] {
  const oldestFirst = new Set(byAge(members).map(({ appVersion }) => appVersion))
  for (const version of [...oldestFirst].reverse()) {
    const staying = hosts.filter(({ appVersion }) => appVersion === version)
    if (staying.length > 0) return staying
  }
  return hosts
}
