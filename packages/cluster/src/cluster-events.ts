import type { DowningReport } from './downing/report.ts'
import {
  emptyGossip,
  type Gossip,
  leaderOf,
  membersAt,
  membersOf,
  roleLeadersOf,
  unreachableOf,
} from './membership/gossip.ts'
import type { Member, MemberStatus } from './membership/member.ts'
import { sameNode, type UniqueAddress } from './node-address.ts'

/** The cluster as this node sees it. */
export interface ClusterState {
  /** In address order. */
  readonly members: readonly Member[]
  /** Members that somebody cannot reach at the moment. Being unreachable is not being gone. */
  readonly unreachable: readonly Member[]
  /** Who moves members on, in the eyes of this node; undefined when nobody is fit for it. */
  readonly leader: UniqueAddress | undefined
  /** Of each role that a member has, who leads those with it; none when nobody is fit for it. */
  readonly roleLeaders?: ReadonlyMap<string, UniqueAddress>
}

/**
 * What subscribers hear, in the order in which it happened. Of one change of the view: who was removed,
 * who moved on, who became unreachable, who is reachable again, who leads, who leads which role.
 */
export type ClusterEvent =
  /** The first event of each subscription, unless it has chosen to hear of the past as events. */
  | ({ readonly type: 'CurrentClusterState' } & ClusterState)
  | { readonly type: 'MemberJoined'; readonly member: Member }
  /** It may work, though it is not known to all yet: somebody is unreachable. It has no age. */
  | { readonly type: 'MemberWeaklyUp'; readonly member: Member }
  | { readonly type: 'MemberUp'; readonly member: Member }
  /** The cluster is going to be shut down as a whole: nothing should be moved around any more. */
  | { readonly type: 'MemberPreparingForShutdown'; readonly member: Member }
  | { readonly type: 'MemberReadyForShutdown'; readonly member: Member }
  | { readonly type: 'MemberLeft'; readonly member: Member }
  | { readonly type: 'MemberExited'; readonly member: Member }
  | { readonly type: 'MemberDowned'; readonly member: Member }
  /** The incarnation is gone for good. `isReplaced`: another one runs at its address, so this one does not. */
  | {
      readonly type: 'MemberRemoved'
      readonly member: Member
      readonly previousStatus: MemberStatus
      readonly isReplaced: boolean
    }
  | { readonly type: 'UnreachableMember'; readonly member: Member }
  | { readonly type: 'ReachableMember'; readonly member: Member }
  | { readonly type: 'LeaderChanged'; readonly leader: UniqueAddress | undefined }
  | {
      readonly type: 'RoleLeaderChanged'
      readonly role: string
      readonly leader: UniqueAddress | undefined
    }
  /** This node has decided who goes, for its side of a split; what follows from it follows. */
  | { readonly type: 'DowningDecided'; readonly report: DowningReport }
  /** This node was downed or removed, and stops. */
  | { readonly type: 'ClusterShuttingDown'; readonly reason: string }

export function stateOf(gossip: Gossip, self: UniqueAddress): ClusterState {
  const unreachable = unreachableOf(gossip, self)
  return {
    members: membersOf(gossip),
    unreachable: [...unreachable].sort().flatMap((key) => gossip.members.get(key) ?? []),
    leader: leaderOf(gossip, self),
    roleLeaders: roleLeadersOf(gossip, self),
  }
}

/** What happened between two views. */
export function eventsBetween(
  before: Gossip,
  after: Gossip,
  self: UniqueAddress,
): readonly ClusterEvent[] {
  // Who has seen what is nobody's business but the leader's.
  if (before.members === after.members && before.reachability === after.reachability) return []
  const events = [...removals(before, after), ...steps(before, after)]
  events.push(...reachabilityEvents(before, after, self))
  const leader = leaderOf(after, self)
  if (leader?.uid !== leaderOf(before, self)?.uid) events.push({ type: 'LeaderChanged', leader })
  events.push(...roleLeaderEvents(before, after, self))
  return events
}

/** The events that lead from nothing to `gossip`. */
export function eventsUntil(gossip: Gossip, self: UniqueAddress): readonly ClusterEvent[] {
  return eventsBetween(emptyGossip, gossip, self)
}

function removals(before: Gossip, after: Gossip): readonly ClusterEvent[] {
  const events: ClusterEvent[] = []
  for (const [key, member] of before.members) {
    if (after.members.has(key)) continue
    const isReplaced = member.isReplaced || membersAt(after, member.node.address).length > 0
    events.push({
      type: 'MemberRemoved',
      member: { ...member, status: 'Removed' },
      previousStatus: member.status,
      isReplaced,
    })
  }
  return events
}

function steps(before: Gossip, after: Gossip): readonly ClusterEvent[] {
  const events: ClusterEvent[] = []
  for (const [key, member] of after.members) {
    if (before.members.get(key)?.status !== member.status) events.push(memberEvent(member))
  }
  return events
}

function reachabilityEvents(
  before: Gossip,
  after: Gossip,
  self: UniqueAddress,
): readonly ClusterEvent[] {
  const now = unreachableOf(after, self)
  const was = unreachableOf(before, self)
  const away: ClusterEvent[] = []
  const back: ClusterEvent[] = []
  for (const [key, member] of after.members) {
    if (now.has(key) === was.has(key)) continue
    if (now.has(key)) away.push({ type: 'UnreachableMember', member })
    else back.push({ type: 'ReachableMember', member })
  }
  return [...away, ...back]
}

function roleLeaderEvents(
  before: Gossip,
  after: Gossip,
  self: UniqueAddress,
): readonly ClusterEvent[] {
  const events: ClusterEvent[] = []
  const [was, now] = [roleLeadersOf(before, self), roleLeadersOf(after, self)]
  for (const role of [...new Set([...was.keys(), ...now.keys()])].sort()) {
    const [old, leader] = [was.get(role), now.get(role)]
    const isSame =
      old === undefined || leader === undefined ? old === leader : sameNode(old, leader)
    if (!isSame) events.push({ type: 'RoleLeaderChanged', role, leader })
  }
  return events
}

function memberEvent(member: Member): ClusterEvent {
  switch (member.status) {
    case 'Joining':
      return { type: 'MemberJoined', member }
    case 'WeaklyUp':
      return { type: 'MemberWeaklyUp', member }
    case 'Up':
      return { type: 'MemberUp', member }
    case 'PreparingForShutdown':
      return { type: 'MemberPreparingForShutdown', member }
    case 'ReadyForShutdown':
      return { type: 'MemberReadyForShutdown', member }
    case 'Leaving':
      return { type: 'MemberLeft', member }
    case 'Exiting':
      return { type: 'MemberExited', member }
    case 'Down':
      return { type: 'MemberDowned', member }
    case 'Removed':
      throw new Error('broken invariant: removed members are not in a view')
    default:
      return member.status satisfies never
  }
}
