/** The codes of `ActorError`. Each is explained in docs/reference/errors.md. */
export type ActorErrorCode =
  | 'ACTOR_STOPPING'
  | 'ASK_TIMED_OUT'
  | 'CIRCUIT_CALL_TIMED_OUT'
  | 'CIRCUIT_OPEN'
  | 'DEATH_PACT'
  | 'EXTENSION_MISSING'
  | 'EXTENSION_RECURSION'
  | 'HANDLER_FAILED'
  | 'HANDLER_TIMED_OUT'
  | 'INTERNAL_ERROR'
  | 'INVALID_ARGUMENT'
  | 'INVALID_BEHAVIOR'
  | 'INVALID_MESSAGE'
  | 'INVALID_NAME'
  | 'INVALID_SETTING'
  | 'MAILBOX_FULL'
  | 'MESSAGE_TOO_LARGE'
  | 'NAME_TAKEN'
  | 'NOT_A_CHILD'
  | 'NOT_DELIVERED'
  | 'NOT_ENCODABLE'
  | 'NOT_SERIALIZABLE'
  | 'NOT_WATCHABLE'
  | 'NO_ROUTEES'
  | 'OUTCOME_UNKNOWN'
  | 'OUTSIDE_OF_TURN'
  | 'QUEUE_DAMAGED'
  | 'QUEUE_FAILED'
  | 'SHUTDOWN_ABORTED'
  | 'STATUS_ERROR'
  | 'SYSTEM_TERMINATED'
  | 'TARGET_TERMINATED'
  | 'WATCHED_OTHERWISE'

/** A failure of the actor runtime. `code` is stable; the text says what was expected and what to do. */
export class ActorError extends Error {
  override readonly name = 'ActorError'
  /** Identifies the failure. Stable across releases. */
  readonly code: ActorErrorCode

  constructor(code: ActorErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}

/** Creates a `RangeError` with code INVALID_ARGUMENT. */
export function outOfRange(message: string): RangeError {
  return Object.assign(new RangeError(message), { code: 'INVALID_ARGUMENT' })
}

/** Creates a `TypeError` with code INVALID_ARGUMENT. */
export function wrongType(message: string): TypeError {
  return Object.assign(new TypeError(message), { code: 'INVALID_ARGUMENT' })
}

/**
 * Converts the `SuppressedError` of a failed `using` into an `AggregateError` whose message and stack have each error,
 * in the order in which they were thrown. Loggers and codecs would show none of them. Returns any other value unchanged.
 */
export function unsuppressed<T>(thrown: T): T | AggregateError {
  const errors: unknown[] = []
  let first: unknown = thrown
  for (; isSuppressed(first) && errors.length < DISPOSALS_MAX; first = first.suppressed)
    errors.unshift(first.error)
  if (errors.length === 0) return thrown
  errors.unshift(first)
  const joined = (texts: readonly string[], gap: string): string =>
    texts.join(`${gap}then a disposal failed: `)
  const stacks = errors.map((each) => (unsuppressed(each) as Error | null)?.stack ?? reasonOf(each))
  return Object.assign(new AggregateError(errors, joined(errors.map(reasonOf), '; ')), {
    stack: joined(stacks, '\n'),
  })
}

/** Detects the error by its shape, because `instanceof` fails across realms (Jest). */
function isSuppressed(value: unknown): value is SuppressedError {
  return Error.isError(value) && value.name === 'SuppressedError' && 'suppressed' in value
}

const DISPOSALS_MAX = 20

/** Returns an error's message, or any other thrown value as a string. */
export function reasonOf(error: unknown): string {
  try {
    return error instanceof Error ? unsuppressed(error).message : String(error)
  } catch {
    return 'a value that cannot be converted to a string'
  }
}

/**
 * Guards the result of a user callback that should be synchronous. If it is a promise, its rejection goes to `report`
 * instead of ending the process.
 */
export function catchIfPromise<T>(result: T, report: (error: unknown) => void): T {
  if (result instanceof Promise) result.catch(report)
  return result
}

/**
 * Throws INTERNAL_ERROR unless `condition` holds. It stays enabled in production, where supervision handles the actor's
 * failure. `why` explains the invariant.
 */
export function assert(condition: boolean, why: string): asserts condition {
  if (!condition) throw new ActorError('INTERNAL_ERROR', `broken invariant: ${why}`)
}
