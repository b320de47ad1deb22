/** The codes of `ShardingError`. Each is explained in docs/reference/errors.md. */
export type ShardingErrorCode =
  | 'ENTITY_TYPE_NOT_STARTED'
  | 'ENTITY_TYPE_STARTED_OTHERWISE'
  | 'INVALID_ENTITY_ID'
  | 'INVALID_SETTING'
  | 'RESCALE_TIMED_OUT'
  | 'SHARDS_NOT_STOPPED'
  | 'SHARDS_REMEMBERED'

/** A failure of sharding. `code` is stable; the text says what was expected and what to do. */
export class ShardingError extends Error {
  override readonly name = 'ShardingError'
  /** Identifies the failure. Stable across releases. */
  readonly code: ShardingErrorCode

  constructor(code: ShardingErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}
