import { type Gossip, withSeen } from '../membership/gossip.ts'
import { isDownOrExiting, isNotUpYet, isVoting, type Member } from '../membership/member.ts'

/**
 * Tracks how long a partition has been stable, and which members have seen its current state.
 *
 * The period restarts when reachability changes, or a member becomes Up, Exiting or Down. Joining, Leaving and removal
 * do not restart it, because they change no vote.
 */
export class PartitionStability {
  /** The last view; undefined if all its members were reachable. */
  #gossip: Gossip | undefined
  #seenBy: ReadonlySet<string> = NO_KEYS
  #stableSince = 0
  #firstChangeAt: number | undefined
  #lastChangeAt = 0

  /** Keys of the members that have seen the partition's current state. */
  get seenBy(): ReadonlySet<string> {
    return this.#seenBy
  }

  stableForMs(now: number): number {
    return now - this.#stableSince
  }

  /** The time between the first and last reachability change of the current partition. */
  get unstableForMs(): number {
    return this.#firstChangeAt === undefined ? 0 : this.#lastChangeAt - this.#firstChangeAt
  }

  /** Records a view; call it for each. It is cheap while all members are reachable. */
  onGossip(gossip: Gossip, now: number): void {
    const before = this.#gossip
    if (before === gossip) return
    if (gossip.reachability.isAllReachable) {
      this.#gossip = undefined
      this.#stableSince = now
      this.#seenBy = NO_KEYS
      this.#firstChangeAt = undefined
      return
    }
    this.#gossip = gossip
    const isReachabilityChanged = before === undefined || hasReachabilityChanged(before, gossip)
    if (isReachabilityChanged) {
      this.#firstChangeAt ??= now
      this.#lastChangeAt = now
    }
    // Every unreachable member has recovered, or was downed or removed, so the instability has ended.
    if (!hasUnreachableMembers(gossip)) this.#firstChangeAt = undefined
    if (isReachabilityChanged || hasStatusChanged(before, gossip)) {
      this.#stableSince = now
      this.#seenBy = NO_KEYS
    }
    this.#seenBy = withSeen(gossip, this.#seenBy).seen
  }
}

/** Whether a member has become Up, Exiting or Down. */
function hasStatusChanged({ members: before }: Gossip, { members }: Gossip): boolean {
  if (before === members) return false
  for (const [key, member] of members) {
    const known = before.get(key)
    if (known === member || isNotUpYet(member)) continue
    if (known === undefined || votingStatusOf(known) !== votingStatusOf(member)) return true
  }
  return false
}

function votingStatusOf(member: Member): string {
  if (isNotUpYet(member)) return 'NotUpYet'
  return isVoting(member) ? 'Voting' : member.status
}

/** Whether reachability has changed between members that are neither Exiting nor Down. */
function hasReachabilityChanged(before: Gossip, after: Gossip): boolean {
  if (before.reachability === after.reachability) return false
  const [old, rows] = [before.reachability.rows, after.reachability.rows]
  for (const [observer, row] of rows) {
    const known = old.get(observer)
    if (known === row || (known === undefined && row.unreachable.size === 0)) continue
    if (!countsForReachability(after, observer)) continue
    if (hasSubjectNotIn(after, row.unreachable, known?.unreachable)) return true
    if (known !== undefined && hasSubjectNotIn(after, known.unreachable, row.unreachable))
      return true
  }
  for (const [observer, { unreachable }] of old) {
    if (rows.has(observer) || !countsForReachability(after, observer)) continue
    if (hasSubjectNotIn(after, unreachable, undefined)) return true
  }
  return false
}

function hasSubjectNotIn(
  gossip: Gossip,
  subjects: ReadonlySet<string>,
  others: ReadonlySet<string> | undefined,
): boolean {
  for (const subject of subjects) {
    if (others?.has(subject) !== true && countsForReachability(gossip, subject)) return true
  }
  return false
}

function hasUnreachableMembers(gossip: Gossip): boolean {
  for (const [observer, { unreachable }] of gossip.reachability.rows) {
    if (unreachable.size === 0 || !countsForReachability(gossip, observer)) continue
    if (hasSubjectNotIn(gossip, unreachable, undefined)) return true
  }
  return false
}

/** Whether reachability reports by and about this member count. */
function countsForReachability({ members }: Gossip, key: string): boolean {
  const member = members.get(key)
  return member !== undefined && !isDownOrExiting(member)
}

const NO_KEYS: ReadonlySet<string> = new Set()
