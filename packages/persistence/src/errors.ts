/** The codes of `PersistenceError`. Each is explained in docs/reference/errors.md. */
export type PersistenceErrorCode =
  | 'INVALID_ID'
  | 'INVALID_SETTING'
  | 'NOT_ENCODABLE'
  | 'PERSISTENCE_NOT_STARTED'
  | 'PERSISTENCE_STARTED'
  | 'RECOVERY_FAILED'
  | 'REVISION_CONFLICT'
  | 'STORE_NOT_OPENED'
  | 'WRITE_FAILED'

/** A failure of persistence. `code` is stable; the text says what was expected and what to do. */
export class PersistenceError extends Error {
  override readonly name = 'PersistenceError'
  /** Identifies the failure. Stable across releases. */
  readonly code: PersistenceErrorCode

  constructor(code: PersistenceErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}
