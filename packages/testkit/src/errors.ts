/** The codes of `TestKitError`, explained in docs/reference/errors.md. */
export type TestKitErrorCode =
  | 'ACTOR_STOPPED'
  | 'ASYNC_HANDLER'
  | 'EXPECTATION_FAILED'
  | 'NEVER_SETTLES'
  | 'NODE_IS_DOWN'
  | 'NODE_IS_RUNNING'
  | 'NOT_OF_THIS_KIT'
  | 'NOT_SERIALIZABLE'
  | 'REAL_WORLD_IN_SIMULATION'
  | 'REPLAY_FILE_INVALID'
  | 'SHUTDOWN_TIMED_OUT'

/** A failed expectation, or misuse of the test kit. */
export class TestKitError extends Error {
  override readonly name = 'TestKitError'
  /** The error code, stable across releases. */
  readonly code: TestKitErrorCode

  constructor(code: TestKitErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}
