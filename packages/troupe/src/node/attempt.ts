/** Rules for calls that an external client may retry through any node. Pure. */
import {
  CLIENT_KEY,
  KEY_RETENTION_MS,
  type Origin,
  type Request,
  SKEW_MS,
} from '../record/protocol.ts'
import { TroupeError } from '../errors.ts'
import type { EntityCall } from '../client/handles.ts'

export interface Attempt {
  /** The call's id, which is the same in all attempts. */
  readonly callId: string
  readonly isRetry: boolean
  /** When the client stops retrying, on the cluster's wall clock. Absent if an HTTP call has no `Troupe-Deadline`. */
  readonly deadline?: number | undefined
}

export interface NodeCall extends EntityCall, Origin {
  readonly attempt?: Attempt | undefined
}

/** Throws CALL_EXPIRED if the request was delayed, or if its client's clock is wrong. */
export function checkDeadline(deadline: number, timeoutMs: number, now: number): void {
  if (deadline < now - SKEW_MS) throw expired(`was ${now - deadline} ms ago`)
  if (deadline > now + timeoutMs + SKEW_MS)
    throw expired(`is ${deadline - now} ms away, which is more than its timeout`)
}

/**
 * Adds the key by which the entity deduplicates attempts. Throws CALL_EXPIRED if the deadline is at least `SKEW_MS` in
 * the past.
 *
 * The key must outlive every attempt, so it is kept for at least `3 * SKEW_MS` after the deadline. An attempt's timeout
 * can end `SKEW_MS` after the deadline. The entity accepts the attempt for another `SKEW_MS`. The last `SKEW_MS` allows
 * for clock skew between nodes.
 */
export function withAttempt(request: Request, attempt: Attempt, now: number): Request {
  const { callId, isRetry, deadline } = attempt
  let { timeoutMs } = request
  let until = now + timeoutMs + 2 * SKEW_MS
  if (deadline !== undefined) {
    timeoutMs = Math.min(timeoutMs, Math.floor(deadline + SKEW_MS - now))
    if (timeoutMs < 1) throw expired(`was ${now - deadline} ms ago`)
    until = Math.max(until, deadline + 3 * SKEW_MS)
  }
  // Keep a retry's key longer, because an earlier attempt may still be in flight with a missing or wrong deadline.
  if (isRetry) until = Math.max(until, now + KEY_RETENTION_MS)
  const key = { id: CLIENT_KEY + (request.user?.scope ?? '') + callId, until }
  const lostMs = deadline === undefined ? 0 : Math.max(now + timeoutMs - deadline, 0)
  return request.key === undefined
    ? { ...request, timeoutMs, lostMs, isRetry, key }
    : { ...request, timeoutMs, lostMs, isRetry, attemptKey: key }
}

function expired(fact: string): TroupeError {
  return new TroupeError(
    'CALL_EXPIRED',
    `the deadline of the request ${fact}, so it was not run; another attempt may have been applied. Check for a slow proxy and for clock skew`,
  )
}
