/** The codes of `EdgeError`. */
export type EdgeErrorCode =
  | 'EDGE_CLOSED'
  | 'EDGE_TIMED_OUT'
  | 'FORBIDDEN'
  | 'INVALID_SETTING'
  | 'INVALID_UPDATE'
  | 'KEY_DELETED'
  | 'KEY_HAS_OTHER_TYPE'
  | 'NOT_SUBSCRIBED'
  | 'PROTOCOL_ERROR'
  | 'STORAGE_DAMAGED'
  | 'STORAGE_FAILED'
  | 'STORAGE_ROLLED_BACK'
  | 'STORAGE_TOO_NEW'
  | 'TOO_MANY_KEYS'
  | 'UNAUTHORIZED'
  | 'UNREACHABLE'

/** A failure of an edge replica. */
export class EdgeError extends Error {
  override readonly name = 'EdgeError'
  /** The error code, stable across releases. */
  readonly code: EdgeErrorCode

  constructor(code: EdgeErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}

export function asEdgeError(cause: unknown, code: EdgeErrorCode, context: string): EdgeError {
  if (cause instanceof EdgeError) return cause
  const reason = cause instanceof Error ? cause.message : String(cause)
  return new EdgeError(code, `${context}: ${reason}`, { cause })
}
