import type { Cluster, ClusterState, Member, UniqueAddress } from '@troupe/cluster'
import { byAge, isVoting, nodeKey, sameNode } from '@troupe/cluster/spi'
import type { HostsView } from './coordinator/regions.ts'
import type { ShardHome } from './messages.ts'
import type { ShardId } from './shard-id.ts'

/** Members with `role`, which host a type or coordinate it; without a role all do. */
export function hostingMembers(
  { members }: ClusterState,
  role: string | undefined,
): readonly Member[] {
  return members.filter((member) => role === undefined || member.roles.includes(role))
}

/** The node whose turn it is to coordinate when nobody does: the oldest with the role. */
export function oldestHost(
  state: ClusterState,
  role: string | undefined,
): UniqueAddress | undefined {
  return membersByAge(state, role)[0]
}

/** Those with the role, the oldest first. */
export function membersByAge(
  state: ClusterState,
  role: string | undefined,
): readonly UniqueAddress[] {
  return byAge(hostingMembers(state, role)).map(({ node }) => node)
}

/** Those of them that everybody can reach, and that stay. */
export function reachableByAge(
  state: ClusterState,
  role: string | undefined,
): readonly UniqueAddress[] {
  const { reachable } = hostsView(state, role)
  return membersByAge(state, role).filter((node) => reachable.has(nodeKey(node)))
}

/** Whether anybody but `self` could take shards over, as far as we know. */
export function hasSuccessor(
  state: ClusterState,
  role: string | undefined,
  self: UniqueAddress,
): boolean {
  return hostingMembers(state, role).some(
    ({ node, status }) => status === 'Up' && !sameNode(node, self),
  )
}

export function isMember({ members }: ClusterState, node: UniqueAddress): boolean {
  return members.some((member) => sameNode(member.node, node))
}

/**
 * Those homes whose node is still there. Whoever believed in one that is gone would go on sending to it,
 * and never ask again: its removal has been dealt with before.
 */
export function homesOnMembers(
  homes: ReadonlyMap<ShardId, ShardHome>,
  { members }: ClusterState,
): ReadonlyMap<ShardId, ShardHome> {
  const present = new Set(members.map(({ node }) => nodeKey(node)))
  return new Map([...homes].filter(([, { node }]) => present.has(nodeKey(node))))
}

/** What the coordinator has to know of the members. */
export function hostsView(state: ClusterState, role: string | undefined): HostsView {
  const { members, unreachable } = state
  const isOut = new Set(unreachable.map(({ node }) => nodeKey(node)))
  // Also while the cluster prepares to be shut down as a whole, entities answer until their node leaves.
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

/** More nodes are expected: a member is still joining, or there are fewer members than seeds. */
export function isForming({ state: { members }, settings }: Cluster): boolean {
  const seeds = Array.isArray(settings.seeds) ? settings.seeds.length : 0
  return members.length < seeds || members.some(({ status }) => status === 'Joining')
}
