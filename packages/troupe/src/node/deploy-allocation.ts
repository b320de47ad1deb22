import { Cluster, type Member } from '@troupe/cluster'
import { byAge } from '@troupe/cluster/spi'
import { type AllocationStrategy, leastShards, type ShardHost } from '@troupe/sharding'

/**
 * Like `leastShards`, but prefers the app version that joined the cluster last, rather than the highest version.
 * Versions can therefore be commit hashes, and a rollback moves shards to the nodes that will stay.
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
 * Returns the hosts that run the app version being deployed. Versions are ordered by their oldest member, so restarting
 * an old node does not make its version the newest. If a node of the newest version is stopping, the deploy may be
 * rolling back. The youngest host's version is then used instead.
 */
export function stayingHosts(
  hosts: readonly ShardHost[],
  members: readonly Member[],
): readonly ShardHost[] {
  const isHost = ({ node }: Member): boolean => hosts.some((host) => host.node.uid === node.uid)
  // A member that lacks a role that all hosts have, such as an API node, hosts no shards. Ignore it.
  const [first = [], ...others] = members.filter(isHost).map(({ roles }) => roles)
  const needed = first.filter((role) => others.every((roles) => roles.includes(role)))
  const oldestFirst = byAge(
    members.filter(({ roles }) => needed.every((role) => roles.includes(role))),
  )
  // Ignore members younger than the youngest host, which are presumably still starting.
  const started = oldestFirst.slice(0, oldestFirst.findLastIndex(isHost) + 1)
  const latest = [...new Set(started.map(({ appVersion }) => appVersion))].at(-1)
  const isUndone = started.some((member) => member.appVersion === latest && !isHost(member))
  const version = isUndone ? started.at(-1)?.appVersion : latest
  const staying = hosts.filter(({ appVersion }) => appVersion === version)
  return staying.length > 0 ? staying : hosts
}
