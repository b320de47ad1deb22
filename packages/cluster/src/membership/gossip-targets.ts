import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { byAge, type Gossip, membersOf, unreachableOf } from './gossip.ts'
import type { LeaderActions } from './leader-actions.ts'
import { compareMembers, isDownOrExiting, isVoting, type Member } from './member.ts'

/**
 * Chooses a peer to gossip to, searching from the position given by `random` in [0, 1). Prefers one that has not seen
 * the view and that no node reports unreachable. Otherwise takes any that this node can reach.
 *
 * Crashed members never see the view. If they were preferred, after a mass failure all gossip would go to them, and the
 * survivors' `seen` sets would stop spreading.
 */
export function gossipTarget(
  { members, reachability, seen }: Gossip,
  selfKey: string,
  random: number,
): UniqueAddress | undefined {
  const keys = [...members.keys()]
  const start = Math.floor(random * keys.length)
  const others = [...keys.slice(start), ...keys.slice(0, start)].filter((key) => key !== selfKey)
  const suspected = reachability.unreachable()
  const target =
    others.find((key) => !seen.has(key) && !suspected.has(key)) ??
    others.find((key) => !reachability.reportsUnreachable(selfKey, key))
  return target === undefined ? undefined : members.get(target)?.node
}

/**
 * Lists the nodes to notify immediately after a leader action: members whose status changed, those that take over from
 * exiting members, the survivors of a removal, and the next leaders if the leader itself exits.
 */
export function nodesToNotifyNow(
  gossip: Gossip,
  self: UniqueAddress,
  { moved, removed }: LeaderActions,
): readonly UniqueAddress[] {
  const told = moved.slice(0, NOTIFIED_MAX).map(({ node }) => node)
  const exiting = moved.filter(({ status }) => status === 'Exiting')
  if (exiting.length > 0) told.push(...singletonSuccessors(gossip, exiting))
  if (removed.length > 0) told.push(...survivorsToNotify(gossip, self))
  if (gossip.members.get(nodeKey(self))?.status === 'Exiting')
    told.push(...nextLeadersOf(gossip, self))
  const others = new Map(told.map((node) => [nodeKey(node), node]))
  others.delete(nodeKey(self))
  return [...others.values()]
}

/**
 * Lists up to `NOTIFIED_MAX` reachable peers that remain in the cluster. Failover cannot begin until they learn of a
 * member's end.
 */
export function survivorsToNotify(gossip: Gossip, self: UniqueAddress): readonly UniqueAddress[] {
  const unreachable = unreachableOf(gossip, self)
  return membersOf(gossip)
    .filter((member) => !isDownOrExiting(member))
    .map(({ node }) => node)
    .filter((node) => !sameNode(node, self) && !unreachable.has(nodeKey(node)))
    .slice(0, NOTIFIED_MAX)
}

/** Lists the two oldest members, overall and for each role of the `exiting` ones. Singletons move to them. */
function singletonSuccessors(gossip: Gossip, exiting: readonly Member[]): readonly UniqueAddress[] {
  const old = byAge(gossip.members.values()).filter((member) => !isDownOrExiting(member))
  const roles = [...new Set(exiting.flatMap((member) => member.roles))].slice(0, NOTIFIED_MAX)
  return [old, ...roles.map((role) => old.filter((member) => member.roles.includes(role)))]
    .flatMap((members) => members.slice(0, OLDEST))
    .map(({ node }) => node)
}

/** Lists the likely next leaders, reachable ones first. */
export function nextLeadersOf(gossip: Gossip, self: UniqueAddress): readonly UniqueAddress[] {
  const unreachable = unreachableOf(gossip, self)
  const isAway = ({ node }: Member): number => Number(unreachable.has(nodeKey(node)))
  return membersOf(gossip)
    .filter((member) => isVoting(member) && nodeKey(member.node) !== nodeKey(self))
    .sort((a, b) => isAway(a) - isAway(b) || compareMembers(a, b))
    .slice(0, SUCCESSORS)
    .map(({ node }) => node)
}

/** Lists a few Down members that `self` can reach and that may not know of their downing. */
export function unawareDownedNodes(gossip: Gossip, self: UniqueAddress): readonly UniqueAddress[] {
  const selfKey = nodeKey(self)
  const mute = gossip.reachability.rows.get(selfKey)?.unreachable
  return membersOf(gossip)
    .filter(({ node, status, isReplaced }) => {
      const key = nodeKey(node)
      if (status !== 'Down' || isReplaced || key === selfKey) return false
      return !gossip.seen.has(key) && mute?.has(key) !== true
    })
    .slice(0, DOWNED_NOTIFIED_MAX)
    .map(({ node }) => node)
}

const SUCCESSORS = 2
const OLDEST = 2
const NOTIFIED_MAX = 20
const DOWNED_NOTIFIED_MAX = 5
