import { compareText, nodeKey, sameNode } from '../node-address.ts'
import type { Partition } from './partition.ts'
import type { DowningRules } from './settings.ts'
import { compareAge, isNotUpYet, type Member } from '../membership/member.ts'

/** The outcome for this node's side of a partition. */
export type DowningVerdict =
  /** This side survives, and the other is downed. */
  | 'Stay'
  /** This side is downed. */
  | 'Go'
  /** All members are downed, because no side can safely survive. */
  | 'DownAll'

/** The rule behind a verdict. */
export type DowningRule =
  | 'Majority'
  | 'LowestAddress'
  | 'Quorum'
  | 'TooManyMembers'
  | 'Oldest'
  | 'OldestAlone'
  | 'Lease'
  | 'NoVoters'
  | 'EdgeCheck'
  | 'OnlyBrokenLinks'
  | 'DownAll'
  | 'Unstable'

/** The outcome for one side, with its reason in words. */
export interface Ruling {
  readonly verdict: DowningVerdict
  readonly rule: DowningRule
  readonly reason: string
  /** If set, this side requests the lease after this delay, and survives only if it acquires it. */
  readonly leaseDelayMs?: number
}

/** The voters on each side of a partition, in address order. */
export interface Voters {
  readonly here: readonly Member[]
  readonly there: readonly Member[]
}

/**
 * Decides whether this side survives. Each side decides from its own view, and at most one gets `Stay`. The views may
 * differ by one leader action, such as a member becoming Up or Exiting. So a winning side recounts under the least
 * favorable assumptions, and downs all members if the outcome changes. The strategies follow Akka's split brain
 * resolver, but are stricter where both sides could survive (see `worstCaseVoters`).
 */
export function decideOnPartition(partition: Partition, rules: DowningRules): Ruling {
  const { strategy, role } = rules
  if (strategy === 'DownAll') return ruling('DownAll', 'DownAll', 'the strategy is to down all')
  if (partition.there.length === 0) {
    return ruling(
      'Stay',
      'OnlyBrokenLinks',
      'no member is partitioned away; only links within this side are broken',
    )
  }
  const count = votersOf(partition, role)
  if (count.here.length + count.there.length === 0) {
    const whose = role === undefined ? 'a vote' : `a vote (role ${role})`
    return ruling('DownAll', 'NoVoters', `no member has ${whose}`)
  }
  if (strategy === 'LeaseMajority') return leaseMajority(count, rules)
  const first = applyStrategy(count, rules)
  if (first.verdict !== 'Stay') return first
  for (const recount of otherSideRecounts(partition, rules)) {
    const again = applyStrategy(recount.count, rules)
    if (again.verdict !== 'Stay') {
      const why = `${first.reason}, but not ${recount.when}: ${again.reason}`
      return ruling('DownAll', 'EdgeCheck', why)
    }
  }
  return first
}

function applyStrategy(count: Voters, rules: DowningRules): Ruling {
  switch (rules.strategy) {
    case 'StaticQuorum':
      return staticQuorum(count, rules.quorumSize)
    case 'KeepOldest':
      return keepOldest(count, rules.downIfAlone)
    case 'KeepMajority':
    case 'LeaseMajority':
    case 'DownAll':
    case 'Manual':
      return keepMajority(count)
  }
}

// ---- the strategies ----

function keepMajority({ here, there }: Voters): Ruling {
  const all = here.length + there.length
  const why = `${here.length} of ${all} voting members are on this side`
  if (here.length !== there.length) {
    return ruling(here.length > there.length ? 'Stay' : 'Go', 'Majority', why)
  }
  // Both lists are sorted, so one starts with the lowest address.
  const [mine] = here
  const [theirs] = there
  const isHere = mine !== undefined && theirs !== undefined && compareAddress(mine, theirs) < 0
  return ruling(
    isHere ? 'Stay' : 'Go',
    'LowestAddress',
    `${why}, the lowest address ${isHere ? 'is' : 'is not'}`,
  )
}

function staticQuorum({ here, there }: Voters, size: number): Ruling {
  const all = here.length + there.length
  const most = 2 * size - 1
  if (all > most) {
    const why = `${all} members vote, and with more than ${most} two sides could have ${size}`
    return ruling('DownAll', 'TooManyMembers', why)
  }
  const why = `${here.length} voting members are on this side, ${size} are needed`
  return ruling(here.length >= size ? 'Stay' : 'Go', 'Quorum', why)
}

function keepOldest({ here, there }: Voters, downIfAlone: boolean): Ruling {
  const [eldest] = [...here, ...there].sort(compareAge)
  if (eldest === undefined) return ruling('Go', 'NoVoters', 'no member has a vote')
  const isHere = here.some(({ node }) => sameNode(node, eldest.node))
  const [its, others] = isHere ? [here, there] : [there, here]
  const who = `the oldest member ${eldest.node.address} is ${isHere ? '' : 'not '}on this side`
  // With only two members, both are alone, so the oldest survives.
  if (downIfAlone && its.length === 1 && others.length > 1) {
    return ruling(isHere ? 'Go' : 'Stay', 'OldestAlone', `${who}, alone against ${others.length}`)
  }
  return ruling(isHere ? 'Stay' : 'Go', 'Oldest', who)
}

function leaseMajority(count: Voters, { leaseMinorityDelayMs }: DowningRules): Ruling {
  const { verdict, reason } = keepMajority(count)
  const leaseDelayMs = verdict === 'Stay' ? 0 : leaseMinorityDelayMs
  return {
    ...ruling('Stay', 'Lease', `${reason}; the side that acquires the lease survives`),
    leaseDelayMs,
  }
}

// ---- counting ----

/** Members that are Up, Leaving or preparing for shutdown vote, if they have the role. */
function votersOf({ here, there }: Partition, role: string | undefined): Voters {
  const votes = (member: Member): boolean => hasRole(member, role) && !isNotUpYet(member)
  return { here: here.filter(votes), there: there.filter(votes) }
}

interface Recount {
  readonly count: Voters
  readonly when: string
}

/** Lists other counts that the other side might use. */
function otherSideRecounts(
  partition: Partition,
  { strategy, role }: DowningRules,
): readonly Recount[] {
  const cautious = { count: worstCaseVoters(partition, role), when: WORST_CASE }
  const unheard = { count: votersWithDowned(partition, role), when: WITH_DOWNED }
  if (strategy === 'KeepOldest') {
    return [
      cautious,
      unheard,
      { count: votersWithoutLeaving(partition, role), when: WITHOUT_LEAVING },
    ]
  }
  if (strategy !== 'StaticQuorum') return [cautious, unheard]
  // This side's Leaving members must still count toward the `TooManyMembers` limit.
  const count = { here: votersOf(partition, role).here, there: cautious.count.there }
  return [cautious, { count, when: 'with those that join there' }]
}

/**
 * Counts the worst case: the other side may see this side's Leaving members as gone, and its own Joining members as Up.
 * The lowest address and the oldest member are also chosen from this count, or both sides could win a tie.
 */
function worstCaseVoters({ here, there }: Partition, role: string | undefined): Voters {
  return {
    here: here.filter(
      (each) => hasRole(each, role) && !isNotUpYet(each) && each.status !== 'Leaving',
    ),
    there: there.filter((each) => hasRole(each, role)),
  }
}

/** Adds the downed members to the other side, which may not know of their downing and may still count their votes. */
function votersWithDowned(partition: Partition, role: string | undefined): Voters {
  const { here, there } = worstCaseVoters(partition, role)
  const all = [...there, ...partition.downed.filter((each) => hasRole(each, role))]
  return { here, there: all.sort(compareAddress) }
}

/** Counts without Leaving members. The other side may see them as gone, and so pick another oldest member. */
function votersWithoutLeaving(partition: Partition, role: string | undefined): Voters {
  const { here, there } = votersOf(partition, role)
  const stays = ({ status }: Member): boolean => status !== 'Leaving'
  return { here: here.filter(stays), there: there.filter(stays) }
}

function hasRole({ roles }: Member, role: string | undefined): boolean {
  return role === undefined || roles.includes(role)
}

function compareAddress(a: Member, b: Member): number {
  return compareText(nodeKey(a.node), nodeKey(b.node))
}

function ruling(verdict: DowningVerdict, rule: DowningRule, reason: string): Ruling {
  return { verdict, rule, reason }
}

const WORST_CASE = 'without those that leave here and with those that join there'
const WITH_DOWNED = 'counting downed members that not every node knows about'
const WITHOUT_LEAVING = 'without those that leave'
