import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { ownerOf } from './admission.ts'
import {
  changed,
  type Gossip,
  isPreparingForShutdown,
  membersOf,
  unreachableOf,
  withMembers,
  without,
  withStatus,
} from './gossip.ts'
import {
  isFounder,
  isLeavingForGood,
  isNotUpYet,
  isVoting,
  type Member,
  UP_NUMBER_NONE,
} from './member.ts'

/** What the leader goes by. */
export interface LeaderRules {
  /** How long the removed are remembered, in milliseconds of wall time. */
  readonly tombstoneMs: number
  /** Members that there have to be before one becomes Up. */
  readonly minMembers: number
  /** Likewise with a role. */
  readonly minMembersByRole: Readonly<Record<string, number>>
  /** After how many ticks of a leader without convergence Joining becomes WeaklyUp; 0: never. */
  readonly weaklyUpTicks: number
}

/** What a leader knows besides the view. */
export interface LeaderMoment {
  /** Members that have said that they have finished leaving. */
  readonly confirmedExits: ReadonlySet<string>
  /** By the wall clock. */
  readonly wallMs: number
  /** The highest age that any member has had, also of those that are gone. */
  readonly youngest: number
}

export interface LeaderSteps {
  readonly after: Gossip
  /** Members that have moved on, as they are now. */
  readonly moved: readonly Member[]
  readonly removed: readonly Member[]
}

/**
 * Who is not Up yet never leads, but for the one who founded the cluster: nobody waits for Joining ones to
 * have seen a view, so two of them could lead at once.
 */
export function mayLead(self: Member): boolean {
  return !isNotUpYet(self) || isFounder(self)
}

/** Whether there is anybody who can take a step for the others, now or soon. */
export function canAnybodyLead(gossip: Gossip): boolean {
  return membersOf(gossip).some(
    (member) => isVoting(member) || member.status === 'Exiting' || isFounder(member),
  )
}

/**
 * The step that the leader takes for everybody once all have seen the same view: Joining and WeaklyUp
 * become Up if there are enough, Leaving becomes Exiting, PreparingForShutdown ReadyForShutdown, and
 * who is out and gone is removed. `after` is `gossip` when there is none.
 */
export function leaderSteps(
  gossip: Gossip,
  self: UniqueAddress,
  { confirmedExits, wallMs, youngest }: LeaderMoment,
  rules: LeaderRules,
): LeaderSteps {
  const unreachable = unreachableOf(gossip, self)
  const removed: Member[] = []
  const moved: Member[] = []
  const members = membersOf(gossip)
  const mayBecomeUp = isEnough(members, rules) && !isPreparingForShutdown(gossip)
  let upNumber = youngest
  for (const member of members) {
    if (member.status === 'Up') continue
    const key = nodeKey(member.node)
    const isGone = unreachable.has(key) || confirmedExits.has(key)
    if (isLeavingForGood(member) && isGone && key !== nodeKey(self)) removed.push(member)
    else if (isNotUpYet(member)) {
      // Let in by two members that did not know of each other's: one of both has ended, and will be Down.
      if (!mayBecomeUp || hasDouble(members, member) || isCopy(members, member)) continue
      const number = member.upNumber === UP_NUMBER_NONE ? ++upNumber : member.upNumber
      moved.push({ ...withStatus(member, 'Up'), upNumber: number })
    } else if (member.status === 'Leaving') moved.push(withStatus(member, 'Exiting'))
    else if (member.status === 'PreparingForShutdown') {
      moved.push(withStatus(member, 'ReadyForShutdown'))
    }
  }
  let after = withoutOldTombstones(gossip, self, wallMs - rules.tombstoneMs)
  if (removed.length > 0) after = without(after, self, removed, wallMs)
  if (moved.length > 0) after = changed(after, self, { members: withMembers(after, ...moved) })
  return { after, moved, removed }
}

/**
 * What the leader may do while somebody is unreachable and nobody decides about him: those who want to
 * join become WeaklyUp. They may work, but have no age and no vote until all know them.
 */
export function weaklyUpSteps(
  gossip: Gossip,
  self: UniqueAddress,
  rules: LeaderRules,
): LeaderSteps {
  const members = membersOf(gossip)
  const unreachable = unreachableOf(gossip, self)
  const moved: Member[] = []
  if (isEnough(members, rules) && !isPreparingForShutdown(gossip)) {
    for (const member of members) {
      if (member.status !== 'Joining' || hasDouble(members, member)) continue
      if (isCopy(members, member)) continue
      if (!unreachable.has(nodeKey(member.node))) moved.push(withStatus(member, 'WeaklyUp'))
    }
  }
  const after =
    moved.length === 0 ? gossip : changed(gossip, self, { members: withMembers(gossip, ...moved) })
  return { after, moved, removed: [] }
}

/** Whether there are as many members as there should be before anybody starts to work. */
function isEnough(
  members: readonly Member[],
  { minMembers, minMembersByRole }: LeaderRules,
): boolean {
  const roles = Object.entries(minMembersByRole)
  const present = members.filter((member) => !isLeavingForGood(member))
  return (
    present.length >= minMembers &&
    roles.every(
      ([role, count]) => present.filter((member) => member.roles.includes(role)).length >= count,
    )
  )
}

/** Whether another incarnation is a member at the same address. */
function hasDouble(members: readonly Member[], { node }: Member): boolean {
  return members.filter((each) => each.node.address === node.address).length > 1
}

/** Whether the uid of a member is that of another node. It is told so when it asks again. */
function isCopy(members: readonly Member[], { node }: Member): boolean {
  return ownerOf(members, node.uid) !== node.address
}

function withoutOldTombstones(gossip: Gossip, self: UniqueAddress, olderThan: number): Gossip {
  const kept = [...gossip.tombstones].filter(([, at]) => at > olderThan)
  if (kept.length === gossip.tombstones.size) return gossip
  return changed(gossip, self, { tombstones: new Map(kept) })
}
