import { VersionVector } from '@troupe/crdt'
import { compareText, nodeKey, type UniqueAddress } from '../node-address.ts'
import {
  compareAge,
  isFounder,
  isLeavingForGood,
  isNotUpYet,
  isVoting,
  laterOf,
  mayBecome,
  type Member,
  type MemberStatus,
  UP_NUMBER_NONE,
} from './member.ts'
import { Reachability } from './reachability.ts'

/**
 * One node's view of the cluster, as it is gossiped.
 *
 * A lattice: two views merge into one that knows what either knew, in any order and any number of
 * times. `version` tells which of two views knows more; `seen` who has this very view. When all who
 * count have seen it, the view has *converged*, and only then may the leader move members on.
 * Immutable. Source: Pekko/Akka cluster membership, in the words of its specification.
 */
export interface Gossip {
  readonly members: Members
  /** The keys of the members that have seen this view. */
  readonly seen: ReadonlySet<string>
  readonly reachability: Reachability
  readonly version: VersionVector
  /** Removed nodes and when, so that old gossip does not bring them back. Wall time in milliseconds. */
  readonly tombstones: ReadonlyMap<string, number>
}

/** By node key, in ascending order: leader choice and the wire format depend on it. Built by `memberTable`. */
export type Members = ReadonlyMap<string, Member>

export const emptyGossip: Gossip = {
  members: new Map(),
  seen: new Set(),
  reachability: Reachability.none,
  version: VersionVector.empty,
  tombstones: new Map(),
}

/** Of two entries with the same key, the last one counts. */
export function memberTable(entries: Iterable<readonly [string, Member]>): Members {
  return new Map([...entries].sort((a, b) => compareText(a[0], b[0])))
}

/** In address order. */
export function membersOf({ members }: Gossip): readonly Member[] {
  return [...members.values()]
}

/** The incarnations at one address. */
export function membersAt(gossip: Gossip, address: string): readonly Member[] {
  return membersOf(gossip).filter(({ node }) => node.address === address)
}

/** A local change: `changes` applied, one step of `by`'s clock, seen by nobody else yet. */
export function changed(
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

export function seenBy(gossip: Gossip, node: UniqueAddress): Gossip {
  return withSeen(gossip, [nodeKey(node)])
}

/** Adds the members among `keys` to `seen`. Returns `gossip` itself if that changes nothing. */
export function withSeen(gossip: Gossip, keys: Iterable<string>): Gossip {
  const added = [...keys].filter((key) => !gossip.seen.has(key) && gossip.members.has(key))
  return added.length === 0 ? gossip : { ...gossip, seen: new Set([...gossip.seen, ...added]) }
}

/** The members of `gossip`, with `members` added or replacing their earlier states. */
export function withMembers(gossip: Gossip, ...members: readonly Member[]): Members {
  return memberTable([
    ...gossip.members,
    ...members.map((each) => [nodeKey(each.node), each] as const),
  ])
}

/** Moves a member on. Going backward is a bug of ours, never a state of the world. */
export function withStatus(member: Member, status: MemberStatus): Member {
  if (!mayBecome(member.status, status)) {
    throw new Error(
      `broken invariant: ${nodeKey(member.node)} cannot go from ${member.status} to ${status}`,
    )
  }
  return { ...member, status }
}

/** Without `removed`, who get tombstones; their steps leave the clock. */
export function without(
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
  return changed({ ...gossip, version }, by, {
    members,
    tombstones: latestOf(tombstones),
    reachability,
  })
}

/** Joins two views of which neither knows all the other knows. Nobody has seen the result. */
export function mergeGossip(a: Gossip, b: Gossip): Gossip {
  const tombstones = mergeTombstones(a.tombstones, b.tombstones)
  const members = new Map(a.members)
  for (const [key, theirs] of b.members)
    members.set(key, laterOf(members.get(key) ?? theirs, theirs))
  for (const key of tombstones.keys()) members.delete(key)
  let version = a.version.merge(b.version)
  for (const key of tombstones.keys()) version = version.without(key)
  return {
    members: memberTable(members),
    seen: NOBODY,
    reachability: a.reachability.merge(b.reachability).retain((key) => members.has(key)),
    version,
    tombstones: latestOf(tombstones),
  }
}

/** The merge of two nodes' views: whom only one of both still has, on its way out, the other has removed. */
export function joined(ours: Gossip, theirs: Gossip): Gossip {
  return mergeGossip(forgetting(ours, theirs), forgetting(theirs, ours))
}

/** `view`, whose clock forgets those it holds for Down or Exiting and `other` has removed already. */
function forgetting(view: Gossip, other: Gossip): Gossip {
  let { version } = view
  for (const [key, member] of view.members) {
    if (isLeavingForGood(member) && !other.members.has(key)) version = version.without(key)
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
 * As many as a view can name. With one more it could not be told to anybody, nobody would see it, and so
 * the leader would never forget the old ones.
 */
function latestOf(tombstones: Gossip['tombstones']): Gossip['tombstones'] {
  if (tombstones.size <= MEMBERS_MAX) return tombstones
  const latestFirst = [...tombstones].sort(([a, x], [b, y]) => y - x || compareText(a, b))
  return new Map(latestFirst.slice(0, MEMBERS_MAX))
}

/**
 * Unreachable members, not counting opinions of other members that are Down, nor ours about ourselves. Ours
 * of others count to the end: who stops because it was cut off must not say that all are back.
 */
export function unreachableOf(gossip: Gossip, self: UniqueAddress): ReadonlySet<string> {
  const { reachability } = gossip
  if (reachability.isAllReachable) return NOBODY
  const down = new Set<string>()
  for (const [key, { status }] of gossip.members) if (status === 'Down') down.add(key)
  down.delete(nodeKey(self))
  const unreachable = new Set(reachability.unreachable(down))
  unreachable.delete(nodeKey(self))
  return unreachable
}

/**
 * True when every voting member has seen this view, and everybody unreachable is on the way out
 * anyway. `confirmed`: members known to have finished exiting.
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
    if (member !== undefined && !isLeavingForGood(member) && !confirmed.has(key)) return false
  }
  return true
}

/**
 * Derived, not elected: the first reachable voting member in address order; if there is none, the one
 * who founded the cluster, then the first that is WeaklyUp, Joining or Exiting. `role`: among those
 * with that role.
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

/** Of each role that a member has, who leads those with it. */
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

/** Members by age, oldest first; those that were never Up are not among them. */
export function byAge(members: Iterable<Member>): readonly Member[] {
  return [...members]
    .filter((member) => member.upNumber !== UP_NUMBER_NONE && !isNotUpYet(member))
    .sort(compareAge)
}

const NOBODY: ReadonlySet<string> = new Set()
/** Nodes that a cluster can have. */
export const MEMBERS_MAX = 10_000
