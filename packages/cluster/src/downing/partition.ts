import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { Gossip } from '../membership/gossip.ts'
import { isDownOrExiting, isNotUpYet, type Member } from '../membership/member.ts'

/**
 * The two sides of a partition, as one node sees them. Members that are Down, Exiting or have confirmed their exit are
 * on neither. Lists are in address order.
 */
export interface Partition {
  /** Members on this side, including non-voting ones. */
  readonly here: readonly Member[]
  /** Members that are reported unreachable and have not seen that report. */
  readonly there: readonly Member[]
  /** Members of `here` with a broken link between them. They are downed whichever side survives. */
  readonly indirect: readonly Member[]
  /**
   * Downed members that are not yet removed, so some nodes may still count them. Excludes those that have certainly
   * stopped.
   */
  readonly downed: readonly Member[]
}

/**
 * Assigns the members to the sides of a partition.
 *
 * `seenBy` holds the members that have seen the current reachability, which proves that they are connected to this
 * side. A member that is reported unreachable and is not in `seenBy` is on the other side. If both it and the observer
 * are in `seenBy`, only their link is broken. If only the observer is missing, the report is stale and ignored. All
 * nodes of one side share these inputs, so they get the same result.
 *
 * `confirmed` holds the members that have confirmed their exit.
 */
export function partitionOf(
  gossip: Gossip,
  seenBy: ReadonlySet<string>,
  confirmed: ReadonlySet<string>,
): Partition {
  const unheard = new Set<string>()
  const broken = new Set<string>()
  for (const [observer, { unreachable }] of gossip.reachability.rows) {
    const by = gossip.members.get(observer)
    if (by === undefined || by.status === 'Down') continue
    for (const subject of unreachable) {
      const about = gossip.members.get(subject)
      if (about === undefined || subject === observer) continue
      if (!seenBy.has(subject)) unheard.add(subject)
      else if (!seenBy.has(observer)) continue
      else if (isDowningCandidate(by, confirmed) && isDowningCandidate(about, confirmed)) {
        // A broken link between a joining node and an Up member downs only the joining node.
        if (!isNotUpYet(by) || isNotUpYet(about)) broken.add(subject)
        if (!isNotUpYet(about) || isNotUpYet(by)) broken.add(observer)
      }
    }
  }
  const here: Member[] = []
  const there: Member[] = []
  const indirect: Member[] = []
  const downed: Member[] = []
  for (const [key, member] of gossip.members) {
    if (member.status === 'Down' && !member.isReplaced && !confirmed.has(key)) downed.push(member)
    if (!isDowningCandidate(member, confirmed)) continue
    if (unheard.has(key)) there.push(member)
    else here.push(member)
    if (broken.has(key)) indirect.push(member)
  }
  return { here, there, indirect, downed }
}

/** Whether there is no partition or broken link. */
export function isFullyConnected({ there, indirect }: Partition): boolean {
  return there.length === 0 && indirect.length === 0
}

/**
 * Chooses the member that decides for this side: the first in `seenBy`, preferring Up to WeaklyUp, then members without
 * broken links, then those not Leaving. Returns undefined if all are Joining.
 */
export function deciderOf(
  { here, indirect }: Partition,
  seenBy: ReadonlySet<string>,
): UniqueAddress | undefined {
  const broken = new Set(indirect.map(({ node }) => nodeKey(node)))
  let best: Member | undefined
  let bestRank = Infinity
  for (const member of here) {
    const key = nodeKey(member.node)
    if (!mayDecide(member) || !seenBy.has(key)) continue
    const rank =
      (isNotUpYet(member) ? 4 : 0) +
      (broken.has(key) ? 2 : 0) +
      (member.status === 'Leaving' ? 1 : 0)
    if (rank >= bestRank) continue
    best = member
    bestRank = rank
    if (rank === 0) break
  }
  return best?.node
}

/** Whether the member is past Joining, and not yet Exiting or Down. */
export function mayDecide(member: Member): boolean {
  return member.status !== 'Joining' && !isDownOrExiting(member)
}

/** Whether downing still concerns the member: it is not Exiting or Down, and has confirmed no exit. */
export function isDowningCandidate(member: Member, confirmed: ReadonlySet<string>): boolean {
  if (isDownOrExiting(member)) return false
  return confirmed.size === 0 || !confirmed.has(nodeKey(member.node))
}
