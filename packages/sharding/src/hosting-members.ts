import type { Cluster, ClusterState, Member, UniqueAddress } from '@troupe/cluster'
import { byAge, isVoting, nodeKey, sameNode } from '@troupe/cluster/spi'
import type { HostsView } from './coordinator/registered-regions.ts'
import type { ShardHome } from './messages.ts'
import type { ShardId } from './shard-id.ts'

type Role = string | undefined

/** Returns the members with `role`, or all members if it is undefined. */
export function hostingMembers({ members }: ClusterState, role: Role): readonly Member[] {
  return members.filter((member) => role === undefined || member.roles.includes(role))
}

/** Returns the oldest member with `role`, which fills a vacant coordinator role. */
export function oldestHost(state: ClusterState, role: Role): UniqueAddress | undefined {
  return membersByAge(state, role)[0]
}

/** Returns the members with `role`, oldest first, omitting those that were never Up. */
export function membersByAge(state: ClusterState, role: Role): readonly UniqueAddress[] {
  return byAge(hostingMembers(state, role)).map(({ node }) => node)
}

/** Returns the reachable, non-leaving members with `role`, oldest first. */
export function reachableByAge(state: ClusterState, role: Role): readonly UniqueAddress[] {
  const { reachable } = hostsView(state, role)
  return membersByAge(state, role).filter((node) => reachable.has(nodeKey(node)))
}

/** Whether a member other than `self` could take over shards. */
export function hasSuccessor(state: ClusterState, role: Role, self: UniqueAddress): boolean {
  return hostingMembers(state, role).some(
    ({ node, status }) => status === 'Up' && !sameNode(node, self),
  )
}

export function isMember({ members }: ClusterState, node: UniqueAddress): boolean {
  return members.some((member) => sameNode(member.node, node))
}

/**
 * Keeps only the allocations whose owner is still a member. A region that has already handled a node's removal would
 * otherwise route to it forever.
 */
export function homesOnCurrentMembers(
  homes: ReadonlyMap<ShardId, ShardHome>,
  { members }: ClusterState,
): ReadonlyMap<ShardId, ShardHome> {
  const present = new Set(members.map(({ node }) => nodeKey(node)))
  return new Map([...homes].filter(([, { node }]) => present.has(nodeKey(node))))
}

/** Summarizes the cluster state for the coordinator. */
export function hostsView(state: ClusterState, role: Role): HostsView {
  const { members, unreachable } = state
  const isOut = new Set(unreachable.map(({ node }) => nodeKey(node)))
  // Include members preparing for a full cluster shutdown, since their entities run until they leave.
  const hosting = hostingMembers(state, role).filter(
    (member) => isVoting(member) && member.status !== 'Leaving',
  )
  const versions = new Map(hosting.map(({ node, appVersion }) => [nodeKey(node), appVersion ?? '']))
  const isOneVersion = new Set(versions.values()).size <= 1
  return {
    up: new Set(versions.keys()),
    reachable: new Map([...versions].filter(([key]) => !isOut.has(key))),
    isSettled: isOut.size === 0 && isOneVersion && members.every(({ status }) => status === 'Up'),
  }
}

/** Whether more nodes are expected: a member is still joining, or there are fewer members than seeds. */
export function isClusterForming({ state: { members }, settings }: Cluster): boolean {
  const seeds = Array.isArray(settings.seeds) ? settings.seeds.length : 0
  return members.length < seeds || members.some(({ status }) => status === 'Joining')
}
