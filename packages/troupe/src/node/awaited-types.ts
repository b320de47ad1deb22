import type { Cluster } from '@troupe/cluster'
import type { Shards } from '@troupe/sharding'
import { type App, listingsOf, type ShardedType } from '../api/app.ts'
import { Definition } from '../api/entity.ts'

interface Node {
  readonly app: App
  readonly cluster: Cluster
  readonly shards: ReadonlyMap<string, Shards<never>>
}

/**
 * Explains why this node is not ready, if a sharded type still has no coordinator and only other nodes have the role
 * that the coordinator needs. Ignores `entity()` types. Returns undefined if the cause could be the network, the store,
 * or a role that no node has.
 */
export function awaitedTypesProblem({ app, cluster, shards }: Node): string | undefined {
  if (cluster.selfMember?.status !== 'Up' || cluster.isFenced) return undefined
  if (cluster.system.coordinatedShutdown.reason !== undefined) return undefined
  const { members, unreachable } = cluster.state
  if (unreachable.length > 0) return undefined
  const awaited = new Set<string>()
  for (const { key, entry } of listingsOf(app)) {
    const type = shards.get(key)
    if (entry instanceof Definition || type?.isReady !== false || type.state.isRegistered) continue
    const { role: hostRole, coordinatorRole: role = hostRole } = entry as ShardedType<never>
    if (role === undefined || cluster.settings.roles.includes(role)) continue
    if (members.some(({ roles }) => roles.includes(role)))
      awaited.add(`no node with the role ${role} coordinates the entity type ${type.typeName} yet`)
  }
  if (awaited.size === 0) return undefined
  return `${[...awaited].join(', and ')}. Deploy a new type to the nodes with its role first, and add types for different roles in separate deploys`
}
