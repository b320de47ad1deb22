import { ReplicatorError } from '../errors.ts'

/**
 * How many replicas must have a write before `update` confirms it. At every level, the write is applied on this
 * node at once, and spreads to all nodes.
 */
export type WriteConsistency =
  | { readonly type: 'WriteLocal' }
  | { readonly type: 'WriteTo'; readonly replicas: number; readonly timeoutMs: number }
  | ({ readonly type: 'WriteMajority' } & Majority)
  | { readonly type: 'WriteAll'; readonly timeoutMs: number }

/** From how many replicas a read collects before it answers. */
export type ReadConsistency =
  | { readonly type: 'ReadLocal' }
  | { readonly type: 'ReadFrom'; readonly replicas: number; readonly timeoutMs: number }
  | ({ readonly type: 'ReadMajority' } & Majority)
  | { readonly type: 'ReadAll'; readonly timeoutMs: number }

/** Which majority a level means. */
export interface Majority {
  /** How long to wait for the other replicas, in milliseconds, > 0. */
  readonly timeoutMs: number
  /** Replicas beyond the majority. */
  readonly additional: number
  /** At least so many replicas, however small the cluster is; all of them when there are fewer. */
  readonly minCap: number
}

interface Timeout {
  /** How long to wait for the other replicas, in milliseconds, > 0. */
  readonly timeoutMs: number
}
/** What a majority is, and how long to wait for it. */
export interface MajorityOptions extends Timeout {
  /** At least so many replicas, however small the cluster is; all of them when there are fewer. Default 0. */
  readonly minCap?: number
}
/** The same for a majority and some more. */
export interface MajorityPlusOptions extends MajorityOptions {
  /** How many replicas beyond the majority: as many members may be replaced between a write and a read. */
  readonly additional: number
}

/**
 * Confirms a write once this node has applied it, and for a durable key stored it. Other nodes get it later, so a
 * crash can lose it. It works during a partition, and is the default of `update`.
 *
 * @example
 * ```ts
 * await data.update(Views, (views) => views.increment(), { consistency: writeLocal })
 * ```
 */
export const writeLocal: WriteConsistency = { type: 'WriteLocal' }
/** Done when `replicas` (>= 2, this one included) have it. */
export function writeTo(replicas: number, { timeoutMs }: Timeout): WriteConsistency {
  return { type: 'WriteTo', replicas: checkReplicas(replicas), timeoutMs: checkTimeout(timeoutMs) }
}
/**
 * Confirms a write once more than half of the members have it, counting unreachable ones. The write then survives
 * the loss of a minority, and every later `readMajority` sees it. A majority that loses its peers and the store
 * can be evicted. The writes that it confirms in its first second are then lost; later ones time out.
 *
 * Without a majority in `timeoutMs`, the reply is `UpdateTimeout`. The write is not undone, and still spreads.
 *
 * @example
 * ```ts
 * const consistency = writeMajority({ timeoutMs: 800 })
 * const reply = await data.update(Prices, (prices) => prices.remove('tea'), { consistency })
 * if (reply.type !== 'UpdateSuccess') throw new Error(`not confirmed: ${reply.type}`)
 * ```
 */
export function writeMajority(options: MajorityOptions): WriteConsistency {
  return { type: 'WriteMajority', ...majorityOf({ ...options, additional: 0 }) }
}
/** Done when `additional` members more than a majority have it, or all of them if there are fewer. */
export function writeMajorityPlus(options: MajorityPlusOptions): WriteConsistency {
  return { type: 'WriteMajority', ...majorityOf(options) }
}
/**
 * Confirms a write once every member has it. If one is unreachable for `timeoutMs`, the reply is `UpdateTimeout`,
 * and the write still spreads.
 */
export function writeAll({ timeoutMs }: Timeout): WriteConsistency {
  return { type: 'WriteAll', timeoutMs: checkTimeout(timeoutMs) }
}

/** What this replica has. */
export const readLocal: ReadConsistency = { type: 'ReadLocal' }
/** What `replicas` (>= 2, this one included) have together. */
export function readFrom(replicas: number, { timeoutMs }: Timeout): ReadConsistency {
  return { type: 'ReadFrom', replicas: checkReplicas(replicas), timeoutMs: checkTimeout(timeoutMs) }
}
/**
 * Merges the replicas of more than half of the members, so the read sees every earlier successful `writeMajority`.
 * Without a majority in `timeoutMs`, the reply is `GetFailure`.
 *
 * @example
 * ```ts
 * const reply = await data.get(Prices, { consistency: readMajority({ timeoutMs: 800 }) })
 * ```
 */
export function readMajority(options: MajorityOptions): ReadConsistency {
  return { type: 'ReadMajority', ...majorityOf({ ...options, additional: 0 }) }
}
/** What `additional` members more than a majority have together, or all of them if there are fewer. */
export function readMajorityPlus(options: MajorityPlusOptions): ReadConsistency {
  return { type: 'ReadMajority', ...majorityOf(options) }
}
/** Wait for the answers of all members. */
export function readAll({ timeoutMs }: Timeout): ReadConsistency {
  return { type: 'ReadAll', timeoutMs: checkTimeout(timeoutMs) }
}

/** Who could answer, as this node sees it. */
export interface Replicas {
  /** Members but this node, unreachable ones included. */
  readonly others: number
  /** This node is a member: the others count it when they count a majority. */
  readonly isMember: boolean
  /** What is here may be counted as an answer. */
  readonly hasOwnAnswer: boolean
  /** Places that count although nobody fills them at the moment: see `KeptPlaces`. */
  readonly kept: number
}

/** How many of the others have to answer. More than there are: it cannot be done. */
export function neededAnswers(
  consistency: WriteConsistency | ReadConsistency,
  { others, isMember, hasOwnAnswer, kept }: Replicas,
): number {
  const own = hasOwnAnswer ? 1 : 0
  switch (consistency.type) {
    case 'WriteLocal':
    case 'ReadLocal':
      return 0
    case 'WriteTo':
    case 'ReadFrom':
      return consistency.replicas - own
    case 'WriteMajority':
    case 'ReadMajority':
      return majoritySize(others + (isMember ? 1 : 0), kept, consistency) - own
    case 'WriteAll':
    case 'ReadAll':
      return others
    default:
      return consistency satisfies never
  }
}

/** A majority of all places, and what was asked for beyond it, as far as there are members. */
function majoritySize(members: number, kept: number, { additional, minCap }: Majority): number {
  const majority = Math.floor((members + kept) / 2) + 1
  return Math.max(majority, Math.min(members, Math.max(majority + additional, minCap)))
}

function majorityOf({ timeoutMs, additional, minCap = 0 }: MajorityPlusOptions): Majority {
  for (const [name, value] of Object.entries({ additional, minCap })) {
    if (Number.isSafeInteger(value) && value >= 0) continue
    throw new ReplicatorError(
      'INVALID_CONSISTENCY',
      `${name} must be a whole number >= 0, got ${value}`,
    )
  }
  return { timeoutMs: checkTimeout(timeoutMs), additional, minCap }
}

function checkTimeout(timeoutMs: number): number {
  if (timeoutMs > 0) return timeoutMs
  throw new ReplicatorError('INVALID_CONSISTENCY', `timeoutMs must be > 0, got ${timeoutMs}`)
}

function checkReplicas(replicas: number): number {
  if (Number.isSafeInteger(replicas) && replicas >= 2) return replicas
  throw new ReplicatorError(
    'INVALID_CONSISTENCY',
    `replicas must be a whole number >= 2 (this one included), got ${replicas}; for one use the local level`,
  )
}
