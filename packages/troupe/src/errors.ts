/** The possible values of a `TroupeError`'s `code`. */
export type TroupeErrorCode =
  | 'BAD_REQUEST'
  | 'CALL_CYCLE'
  | 'CALL_ENDED'
  | 'CALL_ENDS_NODE'
  | 'CALL_EXPIRED'
  | 'CALL_TIMED_OUT'
  | 'EXPORT_FAILED'
  | 'FORBIDDEN'
  | 'IDEMPOTENCY_KEY_REUSED'
  | 'IGNORED_CHANGE'
  | 'IMPORT_FAILED'
  | 'INDEX_INCOMPLETE'
  | 'INTERNAL'
  | 'INVALID_ARGUMENTS'
  | 'INVALID_CURSOR'
  | 'INVALID_DEFINITION'
  | 'INVALID_ENTITY_ID'
  | 'INVALID_KEY'
  | 'INVALID_SETTING'
  | 'INVALID_VALUE'
  | 'MAILBOX_FULL'
  | 'METHOD_TIMED_OUT'
  | 'NODE_STOPPED'
  | 'OUTCOME_UNKNOWN'
  | 'NOT_FOUND'
  | 'NO_CALLER'
  | 'OUTBOX_FULL'
  | 'OVERLOADED'
  | 'REPAIR_REFUSED'
  | 'START_FAILED'
  | 'STATE_REFUSED'
  | 'STATE_TOO_NEW'
  | 'STATE_UNREADABLE'
  | 'STORE_UNAVAILABLE'
  | 'STREAM_RESET'
  | 'STREAM_TRIMMED'
  | 'TASK_TIMED_OUT'
  | 'TOO_MANY_CALL_IDS'
  | 'TOO_MANY_REQUESTS'
  | 'TOO_MANY_SUBSCRIPTIONS'
  | 'UNAUTHENTICATED'
  | 'UNAUTHORIZED'
  | 'UNKNOWN_COLLECTION'
  | 'UNKNOWN_ENTITY'
  | 'UNKNOWN_INDEX'
  | 'UNKNOWN_METHOD'
  | 'UNKNOWN_REMINDER'
  | 'UNKNOWN_STREAM'
  | 'UNKNOWN_TASK'
  | 'UNREACHABLE'
  | 'VALUE_TOO_LARGE'

/** A failure reported by Troupe, as opposed to one thrown by a method. */
export class TroupeError extends Error {
  override readonly name = 'TroupeError'
  /** Identifies the failure. Stable across releases. */
  readonly code: TroupeErrorCode

  constructor(code: TroupeErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}

/**
 * An expected failure of an {@link entity} method. Code, message and details reach the caller, also over HTTP.
 * Troupe's own failures are {@link TroupeError}s.
 *
 * @example
 * ```ts
 * if (cents > self.state.cents) throw new UserError('NO_FUNDS', 'balance too low', { cents })
 * ```
 */
export class UserError extends Error {
  /** The error's name. Subclasses may override it, but callers always see `UserError`. */
  override readonly name: string = 'UserError'
  /** The application's error code. */
  readonly code: string
  /** Data for the caller: any value that a method could return. */
  readonly details: unknown

  constructor(code: string, message: string = code, details?: unknown) {
    super(message)
    this.code = code
    this.details = details
  }
}

export function refusalText(reason: string): string {
  return `${reason}, so this attempt was not started; retry later`
}
