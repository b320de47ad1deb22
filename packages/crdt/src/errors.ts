/** The codes of `CrdtError`, explained in docs/reference/errors.md. */
export type CrdtErrorCode =
  | 'INVALID_CLOCK'
  | 'INVALID_INCREMENT'
  | 'INVALID_MAP_KEY'
  | 'INVALID_REPLICA_ID'
  | 'INVALID_VALUE'
  | 'IVAR_ALREADY_SET'
  | 'IVAR_CONFLICT'
  | 'PART_OUTSIDE_UPDATE'

/** Thrown when a CRDT is misused. The CRDT stays unchanged. */
export class CrdtError extends Error {
  override readonly name = 'CrdtError'
  /** The error code, stable across releases. */
  readonly code: CrdtErrorCode

  constructor(code: CrdtErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}
