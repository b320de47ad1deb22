/** One attempt to run application code, such as a call, reminder, task, query or migration. */
export interface Execution {
  /** The entity, as `TYPE|ID`. */
  readonly entity: string
  readonly name: string
  /**
   * The id that all attempts of this work share. For a reminder or task, it contains the key. This property may be a
   * getter.
   */
  readonly attemptId: string
  /** Whether the guard also tracks this attempt's callbacks, because an earlier attempt may have crashed a node. */
  readonly isRetry: boolean
  /** Whether an unfinished retry's callbacks are tracked for hours instead of minutes. */
  readonly isLong?: boolean
}

/** Evidence that an earlier attempt blocked or crashed its node. */
export interface Blame {
  /** A description, such as "blocked the event loop of node N for at least 2 s". */
  readonly reason: string
  /** The incident's time in epoch milliseconds, which also distinguishes it from later incidents. */
  readonly at: number
}

/** Stops retries from taking down further nodes after application code has blocked or crashed one. */
export interface CrashGuard {
  /** Runs the application's `code` synchronously and returns its result, which may be a promise. Errors propagate. */
  run<T>(execution: Execution, code: () => T): T
  /**
   * Checks before a retry whether an earlier attempt blocked or crashed its node. Rejects if the store is unreadable.
   */
  blame(execution: Execution): Promise<Blame | undefined> | undefined
}

export const NO_GUARD: CrashGuard = { run: (_execution, code) => code(), blame: () => undefined }
