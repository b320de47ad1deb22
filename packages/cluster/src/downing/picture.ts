import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { Gossip } from '../membership/gossip.ts'
import { isLeavingForGood, isNotUpYet, type Member } from '../membership/member.ts'

/**
 * A split as one node sees it: who is on its side and who is not. Members that are Down, Exiting or
 * known to have finished leaving are on neither. Each list is in the order of addresses.
 */
export interface Picture {
  /** On this side, whatever their status. */
  readonly here: readonly Member[]
  /** Somebody cannot reach them, and they have not heard of it. */
  readonly there: readonly Member[]
  /** Those of `here` that cannot reach each other but through others. They go, whoever stays. */
  readonly indirect: readonly Member[]
  /**
   * On neither side: downed before, but not removed, so that not everybody here need have heard of it.
   * Those that have certainly ended are left out.
   */
  readonly downed: readonly Member[]
}

/**
 * What is where.
 *
 * `heard` are the members that have seen a view with the present reachability: they are certainly
 * connected to this side, for whoever is cut off cannot have seen it. So who is complained about and
 * has not heard is on the other side; when both have heard, only the link between the two is broken;
 * and a complaint about one who has heard, by one who has not, is stale and counts for nothing. All on
 * one side have the same complaints and the same `heard`, so they see the same picture, whoever looks.
 *
 * `confirmed`: members that have said that they have finished leaving.
 */
export function pictureOf(
  gossip: Gossip,
  heard: ReadonlySet<string>,
  confirmed: ReadonlySet<string>,
): Picture {
  const unheard = new Set<string>()
  const broken = new Set<string>()
  for (const [observer, { unreachable }] of gossip.reachability.rows) {
    const by = gossip.members.get(observer)
    if (by === undefined || by.status === 'Down') continue
    for (const subject of unreachable) {
      const about = gossip.members.get(subject)
      if (about === undefined || subject === observer) continue
      if (!heard.has(subject)) unheard.add(subject)
      else if (!heard.has(observer)) continue
      else if (isUndecided(by, confirmed) && isUndecided(about, confirmed)) {
        // A newcomer that cannot reach a member does not cost that one its place.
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
    if (!isUndecided(member, confirmed)) continue
    if (unheard.has(key)) there.push(member)
    else here.push(member)
    if (broken.has(key)) indirect.push(member)
  }
  return { here, there, indirect, downed }
}

/** Whether anybody has to decide anything. */
export function isWhole({ there, indirect }: Picture): boolean {
  return there.length === 0 && indirect.length === 0
}

/**
 * Who decides for this side: the first that is Up and has heard; rather one that stays if the side
 * does, and one that is WeaklyUp only if there is no other. Undefined when all who are here are Joining.
 */
export function deciderOf(
  { here, indirect }: Picture,
  heard: ReadonlySet<string>,
): UniqueAddress | undefined {
  const broken = new Set(indirect.map(({ node }) => nodeKey(node)))
  let best: Member | undefined
  let bestRank = Infinity
  for (const member of here) {
    const key = nodeKey(member.node)
    if (!mayDecide(member) || !heard.has(key)) continue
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

/** It has been let in: WeaklyUp, Up, or later. */
export function mayDecide(member: Member): boolean {
  return member.status !== 'Joining' && !isLeavingForGood(member)
}

/** Neither out nor on the way out for good: it goes or stays with its side. */
export function isUndecided(member: Member, confirmed: ReadonlySet<string>): boolean {
  if (isLeavingForGood(member)) return false
  return confirmed.size === 0 || !confirmed.has(nodeKey(member.node))
}
