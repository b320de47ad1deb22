/** Decides what an entity keeps of a finished call. Pure. Sends follow other rules. */
import {
  type Call,
  type CallKey,
  isForUser,
  isKeyed,
  KEY_RETENTION_MS,
  kindOf,
  type Outcome,
  SKEW_MS,
  sizeOf,
  toStored,
} from '../protocol.ts'

/** A method run's possible effects outside its entity. */
export interface Reach {
  /** The method read `self.callId`, and may have passed it to another service. */
  readonly hasReadCallId: boolean
  /** The method used `self.call`. */
  readonly hasCalled: boolean
  /** A nested call may have changed an entity. */
  readonly hasNestedChange: boolean
  /** Whether the entity type stores failures of keyed calls. */
  readonly keepsFailures: boolean
}

/** What the calling node's session keeps for a retry. */
export type SessionEntry =
  /** The session keeps nothing: the reply is a large read, which a retry runs again. */
  | 'Forgotten'
  /** The reply, in memory only. */
  | 'Volatile'
  /** The session keeps nothing: a stored receipt outlives every retry. */
  | 'CoveredByReceipt'
  | 'StoredReply'

export interface Conclusion {
  readonly session: SessionEntry
  /** The key under which the outcome is stored. */
  readonly receipt: CallKey | undefined
  /** A second receipt's key, to distinguish a user's retry from a new call with the same idempotency key. */
  readonly attemptReceipt: CallKey | undefined
}

export function conclusionOf(
  call: Call,
  reply: Outcome,
  hasChanged: boolean,
  reach: Reach | undefined,
  now: number,
): Conclusion {
  const isApplied = hasChanged || (reach !== undefined && hasLastingEffect(call, reply, reach))
  if (!isApplied) {
    const isSmall = sizeOf(toStored(reply)) <= READ_LENGTH_MIN
    // Store a retry's outcome: another attempt may still arrive, and must not succeed after the caller was refused.
    const isStored = call.isRetry && (reply.type === 'Failure' || isSmall)
    if (!isStored) return isSmall ? VOLATILE : FORGOTTEN
  }
  const key = isApplied || kindOf(call) === 'Client' ? call.key : call.attemptKey
  if (key === undefined) return STORED_REPLY
  const needsOwn = isApplied && isKeyedByUser(call)
  const isCovered =
    key.until >= call.deadline + SKEW_MS && (!needsOwn || call.attemptKey !== undefined)
  return {
    session: isCovered ? 'CoveredByReceipt' : 'StoredReply',
    receipt:
      isApplied && reach !== undefined
        ? { ...key, until: retainedUntil(call, reply, reach, now) }
        : key,
    attemptReceipt: needsOwn ? call.attemptKey : undefined,
  }
}

export function isKeyedByUser(call: Call): boolean {
  return call.user !== undefined && kindOf(call) === 'Idempotent'
}

/** Whether a run that left its entity unchanged must not be repeated under the same id. */
function hasLastingEffect(call: Call, reply: Outcome, reach: Reach): boolean {
  const isResult = reply.type === 'Result'
  if (kindOf(call) === 'Client')
    return call.user !== undefined && (reach.hasNestedChange || reach.hasReadCallId)
  if (call.user !== undefined && isResult && reach.hasReadCallId)
    return kindOf(call) === 'Idempotent'
  // A run with nested calls may have changed other entities, and a second run could choose different ones.
  return (
    reach.hasCalled &&
    (isResult ? kindOf(call) === 'Idempotent' : reach.keepsFailures && isKeyed(call))
  )
}

/**
 * Returns a receipt's expiry. A user can deliberately resend a call id, so a used id is kept for a day. Receipts of a
 * user's own calls, and stored failures, outlive those of their nested calls, which a second run would otherwise skip.
 */
function retainedUntil(call: Call, reply: Outcome, reach: Reach, now: number): number {
  const { until } = call.key as CallKey
  const marginMs = reach.hasNestedChange ? NESTED_MARGIN_MS : 0
  if (call.user !== undefined) return Math.max(until, now + KEY_RETENTION_MS + marginMs)
  const own = isForUser(call) ? Math.max(until, now + KEY_RETENTION_MS) : until
  return reply.type === 'Failure' ? own + marginMs : own
}

const FORGOTTEN: Conclusion = {
  session: 'Forgotten',
  receipt: undefined,
  attemptReceipt: undefined,
}
const VOLATILE: Conclusion = { session: 'Volatile', receipt: undefined, attemptReceipt: undefined }
const STORED_REPLY: Conclusion = {
  session: 'StoredReply',
  receipt: undefined,
  attemptReceipt: undefined,
}
/**
 * The extra retention for nested calls. With default timeouts, each level's receipts outlive its caller's by about two
 * minutes.
 */
const NESTED_MARGIN_MS = 15 * 60_000
/** A longer result without a change counts as a read, and is not stored. */
const READ_LENGTH_MIN = 4_096
