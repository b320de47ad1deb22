import { compareText, nodeKey, sameNode } from '../node-address.ts'
import type { Picture } from './picture.ts'
import type { DowningRules } from './settings.ts'
import { compareAge, isNotUpYet, type Member } from '../membership/member.ts'

/** What becomes of our side. */
export type DowningVerdict =
  /** It stays, and the other side is downed. */
  | 'Stay'
  /** It goes. */
  | 'Go'
  /** Everybody goes: it cannot be told who would stay on the other side. */
  | 'DownAll'

/** Why. */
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
  /** The verdict holds if this side gets the lease, asked for after so long; without it, it goes. */
  readonly leaseDelayMs?: number
}

/** One way to count a split: who votes, on either side, in the order of addresses. */
export interface Count {
  readonly here: readonly Member[]
  readonly there: readonly Member[]
}

/**
 * Which side stays. Both sides ask this about the same cut, each from its own view, and at most one is
 * told to stay. Their views may be one step of a leader apart (a member came Up or is let go on one
 * side only): so a side that would stay counts again, itself as small and the other as large as could
 * be, and if that changes the outcome all go. Source: the strategies of Akka's split brain resolver,
 * in the words of our specification; stricter where both sides could have stayed (see `cautious`).
 */
export function ruleOn(picture: Picture, rules: DowningRules): Ruling {
  const { strategy, role } = rules
  if (strategy === 'DownAll') return ruling('DownAll', 'DownAll', 'the strategy is to down all')
  if (picture.there.length === 0) {
    return ruling(
      'Stay',
      'OnlyBrokenLinks',
      'no member is partitioned away; only links within this side are broken',
    )
  }
  const count = usual(picture, role)
  if (count.here.length + count.there.length === 0) {
    const whose = role === undefined ? 'a vote' : `a vote (role ${role})`
    return ruling('DownAll', 'NoVoters', `no member has ${whose}`)
  }
  if (strategy === 'LeaseMajority') return lease(count, rules)
  const first = judge(count, rules)
  if (first.verdict !== 'Stay') return first
  for (const recount of recounts(picture, rules)) {
    const again = judge(recount.count, rules)
    if (again.verdict !== 'Stay') {
      const why = `${first.reason}, but not ${recount.when}: ${again.reason}`
      return ruling('DownAll', 'EdgeCheck', why)
    }
  }
  return first
}

function judge(count: Count, rules: DowningRules): Ruling {
  switch (rules.strategy) {
    case 'StaticQuorum':
      return quorum(count, rules.quorumSize)
    case 'KeepOldest':
      return oldest(count, rules.downIfAlone)
    case 'KeepMajority':
    case 'LeaseMajority':
    case 'DownAll':
    case 'Manual':
      return majority(count)
  }
}

// ---- the strategies ----

function majority({ here, there }: Count): Ruling {
  const all = here.length + there.length
  const why = `${here.length} of ${all} voting members are on this side`
  if (here.length !== there.length) {
    return ruling(here.length > there.length ? 'Stay' : 'Go', 'Majority', why)
  }
  // Lists are in the order of addresses, so the lowest is the first of one of them.
  const [mine] = here
  const [theirs] = there
  const isHere = mine !== undefined && theirs !== undefined && compareAddress(mine, theirs) < 0
  return ruling(
    isHere ? 'Stay' : 'Go',
    'LowestAddress',
    `${why}, the lowest address ${isHere ? 'is' : 'is not'}`,
  )
}

function quorum({ here, there }: Count, size: number): Ruling {
  const all = here.length + there.length
  const most = 2 * size - 1
  if (all > most) {
    const why = `${all} members vote, and with more than ${most} two sides could have ${size}`
    return ruling('DownAll', 'TooManyMembers', why)
  }
  const why = `${here.length} voting members are on this side, ${size} are needed`
  return ruling(here.length >= size ? 'Stay' : 'Go', 'Quorum', why)
}

function oldest({ here, there }: Count, downIfAlone: boolean): Ruling {
  const [eldest] = [...here, ...there].sort(compareAge)
  if (eldest === undefined) return ruling('Go', 'NoVoters', 'no member has a vote')
  const isHere = here.some(({ node }) => sameNode(node, eldest.node))
  const [its, others] = isHere ? [here, there] : [there, here]
  const who = `the oldest member ${eldest.node.address} is ${isHere ? '' : 'not '}on this side`
  // Of two members the oldest stays although it is alone: the other one is as well.
  if (downIfAlone && its.length === 1 && others.length > 1) {
    return ruling(isHere ? 'Go' : 'Stay', 'OldestAlone', `${who}, alone against ${others.length}`)
  }
  return ruling(isHere ? 'Stay' : 'Go', 'Oldest', who)
}

function lease(count: Count, { leaseMinorityDelayMs }: DowningRules): Ruling {
  const { verdict, reason } = majority(count)
  const leaseDelayMs = verdict === 'Stay' ? 0 : leaseMinorityDelayMs
  return {
    ...ruling('Stay', 'Lease', `${reason}; the side that acquires the lease survives`),
    leaseDelayMs,
  }
}

// ---- counting ----

/** Members that are Up, Leaving or preparing for shutdown vote, if they have the role. */
function usual({ here, there }: Picture, role: string | undefined): Count {
  const votes = (member: Member): boolean => hasRole(member, role) && !isNotUpYet(member)
  return { here: here.filter(votes), there: there.filter(votes) }
}

interface Recount {
  readonly count: Count
  readonly when: string
}

/** How else the other side could count. */
function recounts(picture: Picture, { strategy, role }: DowningRules): readonly Recount[] {
  const cautious = { count: cautiously(picture, role), when: CAUTIOUSLY }
  const unheard = { count: withDowned(picture, role), when: WITH_DOWNED }
  if (strategy === 'KeepOldest') {
    return [cautious, unheard, { count: withoutLeaving(picture, role), when: WITHOUT_LEAVING }]
  }
  if (strategy !== 'StaticQuorum') return [cautious, unheard]
  // Who leaves here is not counted, but it is one of those of whom there can be too many.
  const count = { here: usual(picture, role).here, there: cautious.count.there }
  return [cautious, { count, when: 'with those that join there' }]
}

/**
 * As few here and as many there as could be: who is Leaving here may be gone for the other side, who is
 * Joining there may be Up for it. The lowest address and the oldest are sought among these, too: a
 * newcomer that came Up there alone could otherwise break a tie for both sides.
 */
function cautiously({ here, there }: Picture, role: string | undefined): Count {
  return {
    here: here.filter(
      (each) => hasRole(each, role) && !isNotUpYet(each) && each.status !== 'Leaving',
    ),
    there: there.filter((each) => hasRole(each, role)),
  }
}

/**
 * Who was cut off from us before all here had heard whom we have downed may be with those now, and they
 * have never heard of it: for them they are as many as they ever were.
 */
function withDowned(picture: Picture, role: string | undefined): Count {
  const { here, there } = cautiously(picture, role)
  const all = [...there, ...picture.downed.filter((each) => hasRole(each, role))]
  return { here, there: all.sort(compareAddress) }
}

/** Who is Leaving may be gone for the other side, which then takes another one for the oldest. */
function withoutLeaving(picture: Picture, role: string | undefined): Count {
  const { here, there } = usual(picture, role)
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

const CAUTIOUSLY = 'without those that leave here and with those that join there'
const WITH_DOWNED = 'counting downed members that not every node knows about'
const WITHOUT_LEAVING = 'without those that leave'
