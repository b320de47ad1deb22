/** Where shards go while two releases of an app run. */
import { Cluster, type Member } from '@troupe/cluster'
import { byAge } from '@troupe/cluster/spi'
import { type AllocationStrategy, leastShards, type ShardHost } from '@troupe/sharding'

/**
 * Like `leastShards`, but prefers the version that has entered the cluster last, and not the highest one. So a version
 * may be a commit hash, and a rollback moves shards to the nodes that will stay.
 */
export const deployAllocation: AllocationStrategy = ({ system, shards }) => {
  const even = leastShards({ shards })
  return {
    allocate(shard, hosts) {
      const staying = stayingHosts(hosts, Cluster.get(system).state.members)
      const rank = (host: ShardHost): string => (staying.includes(host) ? '1' : '0')
      return even.allocate(
        shard,
        hosts.map((host) => ({ ...host, appVersion: rank(host) })),
      )
    },
    rebalance: (hosts) => even.rebalance(hosts),
  }
}

/**
 * A version counts from its oldest member, so an old node that restarts during a deploy attracts no shards. But if a node
 * of the latest version stops after one of another version has started, the deploy is being rolled back.
 */
export function stayingHosts(
  hosts: readonly ShardHost[],
  members: readonly Member[],
): readonly ShardHost[] {
  const isHost = ({ node }: Member): boolean => hosts.some((host) => host.node.uid === node.uid)
  // A member without a role that all hosts have, such as an API node beside workers, has not stopped hosting.
  const [first = [], ...others] = members.filter(isHost).map(({ roles }) => roles)
  const needed = first.filter((role) => others.every((roles) => roles.includes(role)))
  const oldestFirst = byAge(
    members.filter(({ roles }) => needed.every((role) => roles.includes(role))),
  )
  // Younger members are still starting.
  const started = oldestFirst.slice(0, oldestFirst.findLastIndex(isHost) + 1)
  const latest = [...new Set(started.map(({ appVersion }) => appVersion))].at(-1)
  const isUndone = started.some((member) => member.appVersion === latest && !isHost(member))
  const version = isUndone ? started.at(-1)?.appVersion : latest
  const staying = hosts.filter(({ appVersion }) => appVersion === version)
  return staying.length > 0 ? staying : hosts
}
