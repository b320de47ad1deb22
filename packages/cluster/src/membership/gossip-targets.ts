import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { byAge, type Gossip, membersOf, unreachableOf } from './gossip.ts'
import type { LeaderSteps } from './leader-steps.ts'
import { compareMembers, isLeavingForGood, isVoting, type Member } from './member.ts'

/**
 * One other member than `selfKey`: the first that will do from a place on that `random` in
 * [0, 1) says. One that has not seen the view and that nobody calls unreachable, if there is any; else
 * anybody that `selfKey` itself does not call unreachable.
 *
 * Those that others call unreachable get no preference: after the death of many, everybody would go on
 * to tell the dead, who never become aware, and the living would not hear how far the news has come.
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
    others.find((key) => !reachability.saysUnreachable(selfKey, key))
  return target === undefined ? undefined : members.get(target)?.node
}

/**
 * Who should not have to wait for gossip to come round after a step of the leader: whom it concerns; who
 * takes over from those that exit; who goes on without those that are removed; and, when the leader
 * itself exits, who leads next.
 */
export function toldAtOnce(
  gossip: Gossip,
  self: UniqueAddress,
  { moved, removed }: LeaderSteps,
): readonly UniqueAddress[] {
  const told = moved.slice(0, TOLD_AT_ONCE).map(({ node }) => node)
  const exiting = moved.filter(({ status }) => status === 'Exiting')
  if (exiting.length > 0) told.push(...oldestOf(gossip, exiting))
  if (removed.length > 0) told.push(...survivorsOf(gossip, self))
  if (gossip.members.get(nodeKey(self))?.status === 'Exiting')
    told.push(...successorsOf(gossip, self))
  const others = new Map(told.map((node) => [nodeKey(node), node]))
  others.delete(nodeKey(self))
  return [...others.values()]
}

/**
 * Some of those who go on after others have ended, all of them in a small cluster: what those others did
 * is not done until somebody knows of it. Nobody who is unreachable.
 */
export function survivorsOf(gossip: Gossip, self: UniqueAddress): readonly UniqueAddress[] {
  const unreachable = unreachableOf(gossip, self)
  return membersOf(gossip)
    .filter((member) => !isLeavingForGood(member))
    .map(({ node }) => node)
    .filter((node) => !sameNode(node, self) && !unreachable.has(nodeKey(node)))
    .slice(0, TOLD_AT_ONCE)
}

/** The two oldest of all, and of those with each of the roles of `exiting`: singletons move to them. */
function oldestOf(gossip: Gossip, exiting: readonly Member[]): readonly UniqueAddress[] {
  const old = byAge(gossip.members.values()).filter((member) => !isLeavingForGood(member))
  const roles = [...new Set(exiting.flatMap((member) => member.roles))].slice(0, TOLD_AT_ONCE)
  return [old, ...roles.map((role) => old.filter((member) => member.roles.includes(role)))]
    .flatMap((members) => members.slice(0, OLDEST))
    .map(({ node }) => node)
}

/** Those who are likely to lead next, reachable ones first. */
export function successorsOf(gossip: Gossip, self: UniqueAddress): readonly UniqueAddress[] {
  const unreachable = unreachableOf(gossip, self)
  const isAway = ({ node }: Member): number => Number(unreachable.has(nodeKey(node)))
  return membersOf(gossip)
    .filter((member) => isVoting(member) && nodeKey(member.node) !== nodeKey(self))
    .sort((a, b) => isAway(a) - isAway(b) || compareMembers(a, b))
    .slice(0, SUCCESSORS)
    .map(({ node }) => node)
}

/** Some of those who are Down and may not know it, as far as `self` can reach them. */
export function unawareOfTheirEnd(gossip: Gossip, self: UniqueAddress): readonly UniqueAddress[] {
  const selfKey = nodeKey(self)
  const mute = gossip.reachability.rows.get(selfKey)?.unreachable
  return membersOf(gossip)
    .filter(({ node, status, isReplaced }) => {
      const key = nodeKey(node)
      if (status !== 'Down' || isReplaced || key === selfKey) return false
      return !gossip.seen.has(key) && mute?.has(key) !== true
    })
    .slice(0, PASSED_ON)
    .map(({ node }) => node)
}

const SUCCESSORS = 2
const OLDEST = 2
const TOLD_AT_ONCE = 20
const PASSED_ON = 5
