import { type Gossip, withSeen } from '../membership/gossip.ts'
import { isLeavingForGood, isNotUpYet, isVoting, type Member } from '../membership/member.ts'

/**
 * Tracks how long a partition has been stable, and which members have seen its current state.
 *
 * The period restarts when reachability changes, or a member becomes Up, Exiting or Down. Joining, Leaving and removal
 * do not restart it, because they change no vote.
 */
export class Stability {
  /** The last view; undefined if all its members were reachable. */
  #gossip: Gossip | undefined
  #heard: ReadonlySet<string> = NOBODY
  #since = 0
  #firstChange: number | undefined
  #lastChange = 0

  /** Keys of the members that have seen the partition's current state. */
  get heard(): ReadonlySet<string> {
    return this.#heard
  }

  stableForMs(now: number): number {
    return now - this.#since
  }

  /** The time between the first and last reachability change of the current partition. */
  get unstableForMs(): number {
    return this.#firstChange === undefined ? 0 : this.#lastChange - this.#firstChange
  }

  /** Records a view; call it for each. It is cheap while all members are reachable. */
  viewed(gossip: Gossip, now: number): void {
    const before = this.#gossip
    if (before === gossip) return
    if (gossip.reachability.isAllReachable) {
      this.#gossip = undefined
      this.#since = now
      this.#heard = NOBODY
      this.#firstChange = undefined
      return
    }
    this.#gossip = gossip
    const isReachabilityChanged = before === undefined || isOtherReachability(before, gossip)
    if (isReachabilityChanged) {
      this.#firstChange ??= now
      this.#lastChange = now
    }
    // Every unreachable member has recovered, or was downed or removed, so the instability has ended.
    if (!hasComplaints(gossip)) this.#firstChange = undefined
    if (isReachabilityChanged || hasMoved(before, gossip)) {
      this.#since = now
      this.#heard = NOBODY
    }
    this.#heard = withSeen(gossip, this.#heard).seen
  }
}

/** Whether a member has become Up, Exiting or Down. */
function hasMoved({ members: before }: Gossip, { members }: Gossip): boolean {
  if (before === members) return false
  for (const [key, member] of members) {
    const known = before.get(key)
    if (known === member || isNotUpYet(member)) continue
    if (known === undefined || phaseOf(known) !== phaseOf(member)) return true
  }
  return false
}

function phaseOf(member: Member): string {
  if (isNotUpYet(member)) return 'NotUpYet'
  return isVoting(member) ? 'Voting' : member.status
}

/** Whether reachability has changed between members that are neither Exiting nor Down. */
function isOtherReachability(before: Gossip, after: Gossip): boolean {
  if (before.reachability === after.reachability) return false
  const [old, rows] = [before.reachability.rows, after.reachability.rows]
  for (const [observer, row] of rows) {
    const known = old.get(observer)
    if (known === row || (known === undefined && row.unreachable.size === 0)) continue
    if (!isOfInterest(after, observer)) continue
    if (hasMore(after, row.unreachable, known?.unreachable)) return true
    if (known !== undefined && hasMore(after, known.unreachable, row.unreachable)) return true
  }
  for (const [observer, { unreachable }] of old) {
    if (rows.has(observer) || !isOfInterest(after, observer)) continue
    if (hasMore(after, unreachable, undefined)) return true
  }
  return false
}

function hasMore(
  gossip: Gossip,
  subjects: ReadonlySet<string>,
  others: ReadonlySet<string> | undefined,
): boolean {
  for (const subject of subjects) {
    if (others?.has(subject) !== true && isOfInterest(gossip, subject)) return true
  }
  return false
}

function hasComplaints(gossip: Gossip): boolean {
  for (const [observer, { unreachable }] of gossip.reachability.rows) {
    if (unreachable.size === 0 || !isOfInterest(gossip, observer)) continue
    if (hasMore(gossip, unreachable, undefined)) return true
  }
  return false
}

/** Whether reachability reports by and about this member count. */
function isOfInterest({ members }: Gossip, key: string): boolean {
  const member = members.get(key)
  return member !== undefined && !isLeavingForGood(member)
}

const NOBODY: ReadonlySet<string> = new Set()
