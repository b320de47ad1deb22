import { compareText, nodeKey, type UniqueAddress } from '../node-address.ts'

/**
 * A member's lifecycle, in order. A status only moves forward, so a merge keeps the one later in this list. (Pekko lets
 * ReadyForShutdown win over Down and Leaving, which would revive a downed node.)
 */
export const MEMBER_STATUSES = [
  'Joining',
  'WeaklyUp',
  'Up',
  'PreparingForShutdown',
  'ReadyForShutdown',
  'Leaving',
  'Exiting',
  'Down',
  'Removed',
] as const
/** A stage of a member's lifecycle, from `Joining` to `Removed`. */
export type MemberStatus = (typeof MEMBER_STATUSES)[number]

/** One incarnation of a node in the cluster. */
export interface Member {
  /** The member's address and incarnation. */
  readonly node: UniqueAddress
  /** The member's lifecycle stage. */
  readonly status: MemberStatus
  /** The member's `roles` setting. */
  readonly roles: readonly string[]
  /** The member's `appVersion` setting. Default `0.0.0`. */
  readonly appVersion?: string
  /**
   * The order in which members became Up: lower means older. A number is never reused, even from an earlier cluster.
   * Before Up it is `Number.MAX_SAFE_INTEGER`, except that the founder already has the first number while it waits for
   * `minMembers`.
   */
  readonly upNumber: number
  /**
   * Whether the member is Down and has certainly stopped working: another process runs at its address, the arbiter
   * evicted it, or it was downed with `hasStopped`.
   */
  readonly isReplaced: boolean
}

export const UP_NUMBER_NONE: number = Number.MAX_SAFE_INTEGER
export const APP_VERSION_NONE = '0.0.0'

const NEXT: Readonly<Record<MemberStatus, readonly MemberStatus[]>> = {
  Joining: ['WeaklyUp', 'Up', 'Leaving', 'Down', 'Removed'],
  WeaklyUp: ['Up', 'Leaving', 'Down', 'Removed'],
  Up: ['PreparingForShutdown', 'Leaving', 'Down', 'Removed'],
  PreparingForShutdown: ['ReadyForShutdown', 'Leaving', 'Down', 'Removed'],
  ReadyForShutdown: ['Leaving', 'Down', 'Removed'],
  Leaving: ['Exiting', 'Down', 'Removed'],
  Exiting: ['Down', 'Removed'],
  Down: ['Removed'],
  Removed: [],
}

export function mayBecome(from: MemberStatus, to: MemberStatus): boolean {
  return from === to || NEXT[from].includes(to)
}

/** Whether this is a full member, which counts for convergence and can lead. */
export function isVoting({ status }: Member): boolean {
  return (
    status === 'Up' ||
    status === 'Leaving' ||
    status === 'PreparingForShutdown' ||
    status === 'ReadyForShutdown'
  )
}

export function isNotUpYet({ status }: Member): boolean {
  return status === 'Joining' || status === 'WeaklyUp'
}

/** Whether the member is Down or Exiting, so it neither votes nor delays convergence. */
export function isDownOrExiting({ status }: Member): boolean {
  return status === 'Down' || status === 'Exiting'
}

/** Whether the member formed the cluster and is not Up yet. No other member may lead before Up. */
export function isFounder(member: Member): boolean {
  return isNotUpYet(member) && member.upNumber !== UP_NUMBER_NONE
}

/** Merges two states of a member: prefers the later status, then `isReplaced`, then the lower `upNumber`. */
export function mergeMembers(a: Member, b: Member): Member {
  if (a.status !== b.status) return statusRank(a.status) > statusRank(b.status) ? a : b
  if (a.isReplaced !== b.isReplaced) return a.isReplaced ? a : b
  return a.upNumber <= b.upNumber ? a : b
}

/** Returns the status's index in `MEMBER_STATUSES`. */
export function statusRank(status: MemberStatus): number {
  return RANKS[status]
}

const RANKS = Object.fromEntries(MEMBER_STATUSES.map((status, rank) => [status, rank])) as Readonly<
  Record<MemberStatus, number>
>

/** Orders members by address, then uid, as for choosing the leader. */
export function compareMembers(a: Member, b: Member): number {
  return compareText(nodeKey(a.node), nodeKey(b.node))
}

/** Orders members oldest first, and those not yet Up by address. */
export function compareAge(a: Member, b: Member): number {
  return a.upNumber - b.upNumber || compareMembers(a, b)
}
