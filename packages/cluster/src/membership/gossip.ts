import { VersionVector } from '@troupe/crdt'
import { compareText, nodeKey, type UniqueAddress } from '../node-address.ts'
import {
  compareAge,
  isFounder,
  isDownOrExiting,
  isNotUpYet,
  isVoting,
  mergeMembers,
  mayBecome,
  type Member,
  type MemberStatus,
  UP_NUMBER_NONE,
} from './member.ts'
import { Reachability } from './reachability.ts'

/**
 * One node's immutable view of the cluster, as it is gossiped.
 *
 * Views form a lattice: they can be merged in any order and any number of times. `version` orders views, and `seen`
 * lists the members that have this exact one. Once all voting members have seen it, the view has *converged*, and only
 * then may the leader advance members' status. This follows the specification of Pekko/Akka cluster membership.
 */
export interface Gossip {
  readonly members: Members
  /** The keys of the members that have seen this view. */
  readonly seen: ReadonlySet<string>
  readonly reachability: Reachability
  readonly version: VersionVector
  /** Each removed node's removal time, in wall-clock milliseconds. Keeps stale gossip from restoring the node. */
  readonly tombstones: ReadonlyMap<string, number>
}

/**
 * Members by node key, in ascending order, on which leader choice and the wire format depend. Built by `sortedMemberMap`.
 */
export type Members = ReadonlyMap<string, Member>

export const emptyGossip: Gossip = {
  members: new Map(),
  seen: new Set(),
  reachability: Reachability.none,
  version: VersionVector.empty,
  tombstones: new Map(),
}

/** Builds a sorted member map. For a duplicate key, the last entry wins. */
export function sortedMemberMap(entries: Iterable<readonly [string, Member]>): Members {
  return new Map([...entries].sort((a, b) => compareText(a[0], b[0])))
}

/** Lists the members in address order. */
export function membersOf({ members }: Gossip): readonly Member[] {
  return [...members.values()]
}

/** Lists the incarnations at one address. */
export function membersAt(gossip: Gossip, address: string): readonly Member[] {
  return membersOf(gossip).filter(({ node }) => node.address === address)
}

/** Applies a local change, increments the version of `by`, and resets `seen` to that node. */
export function withLocalChange(
  gossip: Gossip,
  by: UniqueAddress,
  changes: Partial<Pick<Gossip, 'members' | 'reachability' | 'tombstones'>>,
): Gossip {
  const key = nodeKey(by)
  const members = changes.members ?? gossip.members
  return {
    members,
    seen: new Set(members.has(key) ? [key] : []),
    reachability: changes.reachability ?? gossip.reachability,
    version: gossip.version.increment(key),
    tombstones: changes.tombstones ?? gossip.tombstones,
  }
}

export function markSeenBy(gossip: Gossip, node: UniqueAddress): Gossip {
  return withSeen(gossip, [nodeKey(node)])
}

/** Adds the members among `keys` to `seen`. Returns `gossip` itself if that changes nothing. */
export function withSeen(gossip: Gossip, keys: Iterable<string>): Gossip {
  const added = [...keys].filter((key) => !gossip.seen.has(key) && gossip.members.has(key))
  return added.length === 0 ? gossip : { ...gossip, seen: new Set([...gossip.seen, ...added]) }
}

/** The members of `gossip`, with `members` added or replacing their earlier states. */
export function withMembers(gossip: Gossip, ...members: readonly Member[]): Members {
  return sortedMemberMap([
    ...gossip.members,
    ...members.map((each) => [nodeKey(each.node), each] as const),
  ])
}

/** Advances a member's status. Throws on an illegal transition, which is always a bug. */
export function withStatus(member: Member, status: MemberStatus): Member {
  if (!mayBecome(member.status, status)) {
    throw new Error(
      `broken invariant: ${nodeKey(member.node)} cannot go from ${member.status} to ${status}`,
    )
  }
  return { ...member, status }
}

/** Replaces the `removed` members with tombstones, and prunes them from the version vector. */
export function withoutMembers(
  gossip: Gossip,
  by: UniqueAddress,
  removed: readonly Member[],
  wallMs: number,
): Gossip {
  const keys = new Set(removed.map(({ node }) => nodeKey(node)))
  const tombstones = new Map(gossip.tombstones)
  let { version } = gossip
  for (const key of keys) {
    tombstones.set(key, wallMs)
    version = version.without(key)
  }
  const members = new Map([...gossip.members].filter(([key]) => !keys.has(key)))
  const reachability = gossip.reachability.retain((key) => members.has(key))
  return withLocalChange({ ...gossip, version }, by, {
    members,
    tombstones: newestTombstones(tombstones),
    reachability,
  })
}

/** Merges two concurrent views. The result's `seen` set is empty. */
export function mergeGossip(a: Gossip, b: Gossip): Gossip {
  const tombstones = mergeTombstones(a.tombstones, b.tombstones)
  const members = new Map(a.members)
  for (const [key, theirs] of b.members)
    members.set(key, mergeMembers(members.get(key) ?? theirs, theirs))
  for (const key of tombstones.keys()) members.delete(key)
  let version = a.version.merge(b.version)
  for (const key of tombstones.keys()) version = version.without(key)
  return {
    members: sortedMemberMap(members),
    seen: NO_KEYS,
    reachability: a.reachability.merge(b.reachability).retain((key) => members.has(key)),
    version,
    tombstones: newestTombstones(tombstones),
  }
}

/** Merges two nodes' views, after pruning the version entries of Down or Exiting members that only one still lists. */
export function pruneAndMerge(ours: Gossip, theirs: Gossip): Gossip {
  return mergeGossip(pruneRemovedVersions(ours, theirs), pruneRemovedVersions(theirs, ours))
}

/** Prunes from the version of `view` its Down or Exiting members that `other` has already removed. */
function pruneRemovedVersions(view: Gossip, other: Gossip): Gossip {
  let { version } = view
  for (const [key, member] of view.members) {
    if (isDownOrExiting(member) && !other.members.has(key)) version = version.without(key)
  }
  return version === view.version ? view : { ...view, version }
}

function mergeTombstones(a: Gossip['tombstones'], b: Gossip['tombstones']): Gossip['tombstones'] {
  if (a === b || b.size === 0) return a
  const tombstones = new Map(a)
  for (const [key, at] of b) tombstones.set(key, Math.max(at, tombstones.get(key) ?? 0))
  return tombstones
}

/**
 * Keeps the newest `MEMBERS_MAX` tombstones. A view with more could not be encoded, so it would never converge and the
 * leader could never prune them.
 */
function newestTombstones(tombstones: Gossip['tombstones']): Gossip['tombstones'] {
  if (tombstones.size <= MEMBERS_MAX) return tombstones
  const latestFirst = [...tombstones].sort(([a, x], [b, y]) => y - x || compareText(a, b))
  return new Map(latestFirst.slice(0, MEMBERS_MAX))
}

/**
 * Returns the keys of unreachable members other than `self`, ignoring reports by Down peers. This node's own reports
 * count even when it is Down, so that it does not announce its lost peers as reachable.
 */
export function unreachableOf(gossip: Gossip, self: UniqueAddress): ReadonlySet<string> {
  const { reachability } = gossip
  if (reachability.isAllReachable) return NO_KEYS
  const down = new Set<string>()
  for (const [key, { status }] of gossip.members) if (status === 'Down') down.add(key)
  down.delete(nodeKey(self))
  const unreachable = new Set(reachability.unreachable(down))
  unreachable.delete(nodeKey(self))
  return unreachable
}

/**
 * Whether every voting member has seen this view, and every unreachable member is Down or Exiting. Members in
 * `confirmed` have finished exiting, and are exempt.
 */
export function isConverged(
  gossip: Gossip,
  self: UniqueAddress,
  confirmed: ReadonlySet<string>,
): boolean {
  for (const [key, member] of gossip.members) {
    if (isVoting(member) && !gossip.seen.has(key) && !confirmed.has(key)) return false
  }
  for (const key of unreachableOf(gossip, self)) {
    const member = gossip.members.get(key)
    if (member !== undefined && !isDownOrExiting(member) && !confirmed.has(key)) return false
  }
  return true
}

/**
 * Derives the leader without an election: the first reachable voting member in address order. Falls back to the
 * founder, then the first WeaklyUp, Joining or Exiting member. `role` restricts the candidates.
 */
export function leaderOf(
  gossip: Gossip,
  self: UniqueAddress,
  role?: string,
): UniqueAddress | undefined {
  const unreachable = unreachableOf(gossip, self)
  let leader: Member | undefined
  for (const [key, member] of gossip.members) {
    const rank = leaderRank(member)
    if (leader !== undefined && rank >= leaderRank(leader)) continue
    if (member.status === 'Down' || (role !== undefined && !member.roles.includes(role))) continue
    if (unreachable.has(key)) continue
    leader = member
    if (rank === 0) break
  }
  return leader?.node
}

/** Derives the leader of each role. */
export function roleLeadersOf(
  gossip: Gossip,
  self: UniqueAddress,
): ReadonlyMap<string, UniqueAddress> {
  const leaders = new Map<string, UniqueAddress>()
  const roles = new Set<string>()
  for (const member of gossip.members.values()) for (const role of member.roles) roles.add(role)
  for (const role of [...roles].sort()) {
    const leader = leaderOf(gossip, self, role)
    if (leader !== undefined) leaders.set(role, leader)
  }
  return leaders
}

function leaderRank(member: Member): number {
  if (isVoting(member)) return 0
  if (isFounder(member)) return 1
  if (isNotUpYet(member)) return member.status === 'WeaklyUp' ? 2 : 3
  return member.status === 'Exiting' ? 4 : 5
}

/** Whether the cluster is about to be shut down as a whole. */
export function isPreparingForShutdown(gossip: Gossip): boolean {
  return membersOf(gossip).some(
    ({ status }) => status === 'PreparingForShutdown' || status === 'ReadyForShutdown',
  )
}

/** Sorts members oldest first, omitting those that were never Up. */
export function byAge(members: Iterable<Member>): readonly Member[] {
  return [...members]
    .filter((member) => member.upNumber !== UP_NUMBER_NONE && !isNotUpYet(member))
    .sort(compareAge)
}

const NO_KEYS: ReadonlySet<string> = new Set()
/** The maximum cluster size. */
export const MEMBERS_MAX = 10_000
