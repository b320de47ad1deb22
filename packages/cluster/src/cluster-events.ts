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
  /** The members, in address order. */
  readonly members: readonly Member[]
  /** Members that at least one node cannot reach. They are still members. */
  readonly unreachable: readonly Member[]
  /** The member that advances other members' status; undefined if none is eligible. */
  readonly leader: UniqueAddress | undefined
  /** The leader of each role that has an eligible member. */
  readonly roleLeaders?: ReadonlyMap<string, UniqueAddress>
}

/**
 * An event sent to the subscribers of {@link Cluster.subscribe}. One change of {@link ClusterState} yields events in
 * this order: removals, status changes, unreachable members, reachable members, leader, role leaders.
 *
 * @example
 * ```ts
 * const listener = Behaviors.receive<ClusterEvent>((event) => {
 *   if (event.type === 'MemberUp') console.log(event.member.node.address)
 *   return Behaviors.same
 * })
 * cluster.subscribe(context.spawn(listener, 'listener'))
 * ```
 */
export type ClusterEvent =
  /** The first event of a subscription, unless `initial` is `'events'`. */
  | ({ readonly type: 'CurrentClusterState' } & ClusterState)
  | { readonly type: 'MemberJoined'; readonly member: Member }
  /** The member may work, but an unreachable node keeps it from becoming Up. It has no `upNumber` yet. */
  | { readonly type: 'MemberWeaklyUp'; readonly member: Member }
  | { readonly type: 'MemberUp'; readonly member: Member }
  /** The whole cluster is about to shut down, so nothing should be rebalanced. */
  | { readonly type: 'MemberPreparingForShutdown'; readonly member: Member }
  | { readonly type: 'MemberReadyForShutdown'; readonly member: Member }
  | { readonly type: 'MemberLeft'; readonly member: Member }
  | { readonly type: 'MemberExited'; readonly member: Member }
  | { readonly type: 'MemberDowned'; readonly member: Member }
  /**
   * The incarnation was removed permanently. With `isReplaced` it has certainly stopped, for example because another
   * runs at its address.
   */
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
  /** This node has decided which members to down. The resulting member events follow. */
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

/** Lists the events between two membership views. */
export function eventsBetween(
  before: Gossip,
  after: Gossip,
  self: UniqueAddress,
): readonly ClusterEvent[] {
  // A change of `seen` alone matters only to the leader.
  if (before.members === after.members && before.reachability === after.reachability) return []
  const events = [...removalEvents(before, after), ...statusEvents(before, after)]
  events.push(...reachabilityEvents(before, after, self))
  const leader = leaderOf(after, self)
  if (leader?.uid !== leaderOf(before, self)?.uid) events.push({ type: 'LeaderChanged', leader })
  events.push(...roleLeaderEvents(before, after, self))
  return events
}

/** Lists the events from an empty cluster to `gossip`. */
export function initialEvents(gossip: Gossip, self: UniqueAddress): readonly ClusterEvent[] {
  return eventsBetween(emptyGossip, gossip, self)
}

function removalEvents(before: Gossip, after: Gossip): readonly ClusterEvent[] {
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

function statusEvents(before: Gossip, after: Gossip): readonly ClusterEvent[] {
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
