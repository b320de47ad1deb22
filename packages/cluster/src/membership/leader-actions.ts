import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { addressOwningUid } from './admission.ts'
import {
  withLocalChange,
  type Gossip,
  isPreparingForShutdown,
  membersOf,
  unreachableOf,
  withMembers,
  withoutMembers,
  withStatus,
} from './gossip.ts'
import {
  isFounder,
  isDownOrExiting,
  isNotUpYet,
  isVoting,
  type Member,
  UP_NUMBER_NONE,
} from './member.ts'

/** The settings for the leader's actions. */
export interface LeaderRules {
  /** How long removed members' tombstones are kept, in wall-clock milliseconds. */
  readonly tombstoneMs: number
  /** The number of members required before any becomes Up. */
  readonly minMembers: number
  /** The number of members required for each role before any becomes Up. */
  readonly minMembersByRole: Readonly<Record<string, number>>
  /** The leader ticks without convergence after which Joining members become WeaklyUp; 0 disables this. */
  readonly weaklyUpTicks: number
}

/** The leader's inputs besides the view. */
export interface LeaderInputs {
  /** Keys of the members that have confirmed their exit. */
  readonly confirmedExits: ReadonlySet<string>
  readonly wallMs: number
  /** The highest `upNumber` so far, including removed members. */
  readonly youngest: number
}

export interface LeaderActions {
  readonly after: Gossip
  /** The members whose status advanced, in their new state. */
  readonly moved: readonly Member[]
  readonly removed: readonly Member[]
}

/**
 * Whether a member may act as leader. Before Up only the founder may, because convergence ignores Joining members, so
 * two of them could lead at once.
 */
export function mayLead(self: Member): boolean {
  return !isNotUpYet(self) || isFounder(self)
}

/** Whether any member can act as leader, now or soon. */
export function canAnyMemberLead(gossip: Gossip): boolean {
  return membersOf(gossip).some(
    (member) => isVoting(member) || member.status === 'Exiting' || isFounder(member),
  )
}

/**
 * Computes the leader's actions on a converged view. Joining and WeaklyUp members become Up if there are enough
 * members, Leaving become Exiting, and PreparingForShutdown become ReadyForShutdown. Down or Exiting members are
 * removed once they are unreachable or have confirmed their exit. `after` is `gossip` itself if nothing changes.
 */
export function leaderActions(
  gossip: Gossip,
  self: UniqueAddress,
  { confirmedExits, wallMs, youngest }: LeaderInputs,
  rules: LeaderRules,
): LeaderActions {
  const unreachable = unreachableOf(gossip, self)
  const removed: Member[] = []
  const moved: Member[] = []
  const members = membersOf(gossip)
  const mayBecomeUp = hasMinMembers(members, rules) && !isPreparingForShutdown(gossip)
  let upNumber = youngest
  for (const member of members) {
    if (member.status === 'Up') continue
    const key = nodeKey(member.node)
    const isGone = unreachable.has(key) || confirmedExits.has(key)
    if (isDownOrExiting(member) && isGone && key !== nodeKey(self)) removed.push(member)
    else if (isNotUpYet(member)) {
      // Two incarnations at one address may have been admitted concurrently. Wait until the stopped one is removed.
      if (!mayBecomeUp || hasOtherIncarnation(members, member) || hasDuplicateUid(members, member))
        continue
      const number = member.upNumber === UP_NUMBER_NONE ? ++upNumber : member.upNumber
      moved.push({ ...withStatus(member, 'Up'), upNumber: number })
    } else if (member.status === 'Leaving') moved.push(withStatus(member, 'Exiting'))
    else if (member.status === 'PreparingForShutdown') {
      moved.push(withStatus(member, 'ReadyForShutdown'))
    }
  }
  let after = withoutOldTombstones(gossip, self, wallMs - rules.tombstoneMs)
  if (removed.length > 0) after = withoutMembers(after, self, removed, wallMs)
  if (moved.length > 0)
    after = withLocalChange(after, self, { members: withMembers(after, ...moved) })
  return { after, moved, removed }
}

/**
 * Makes Joining members WeaklyUp while an unreachable member blocks convergence. They may work, but have no `upNumber`
 * and no vote until they are Up.
 */
export function weaklyUpActions(
  gossip: Gossip,
  self: UniqueAddress,
  rules: LeaderRules,
): LeaderActions {
  const members = membersOf(gossip)
  const unreachable = unreachableOf(gossip, self)
  const moved: Member[] = []
  if (hasMinMembers(members, rules) && !isPreparingForShutdown(gossip)) {
    for (const member of members) {
      if (member.status !== 'Joining' || hasOtherIncarnation(members, member)) continue
      if (hasDuplicateUid(members, member)) continue
      if (!unreachable.has(nodeKey(member.node))) moved.push(withStatus(member, 'WeaklyUp'))
    }
  }
  const after =
    moved.length === 0
      ? gossip
      : withLocalChange(gossip, self, { members: withMembers(gossip, ...moved) })
  return { after, moved, removed: [] }
}

/** Whether the minimum member counts are met. */
function hasMinMembers(
  members: readonly Member[],
  { minMembers, minMembersByRole }: LeaderRules,
): boolean {
  const roles = Object.entries(minMembersByRole)
  const present = members.filter((member) => !isDownOrExiting(member))
  return (
    present.length >= minMembers &&
    roles.every(
      ([role, count]) => present.filter((member) => member.roles.includes(role)).length >= count,
    )
  )
}

/** Whether another incarnation is a member at the same address. */
function hasOtherIncarnation(members: readonly Member[], { node }: Member): boolean {
  return members.filter((each) => each.node.address === node.address).length > 1
}

/** Whether the member's uid belongs to another node. Its next join request then gets `UidTaken`. */
function hasDuplicateUid(members: readonly Member[], { node }: Member): boolean {
  return addressOwningUid(members, node.uid) !== node.address
}

function withoutOldTombstones(gossip: Gossip, self: UniqueAddress, olderThan: number): Gossip {
  const kept = [...gossip.tombstones].filter(([, at]) => at > olderThan)
  if (kept.length === gossip.tombstones.size) return gossip
  return withLocalChange(gossip, self, { tombstones: new Map(kept) })
}
