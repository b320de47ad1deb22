/** One attempt of a call or of stored work. */
export interface Execution {
  /** The entity, as `TYPE|ID`. */
  readonly entity: string
  /** The method, reminder or task. */
  readonly name: string
  /**
   * An id shared by all attempts of a call or send, or all occurrences of a reminder. It may be computed by a getter.
   */
  readonly attemptId: string
  /** Whether an earlier attempt may have run on another node or incarnation. */
  readonly isRetry: boolean
  /** Whether a pending retry is tracked for hours instead of minutes. */
  readonly isLong?: boolean
}

/** The record that an earlier attempt blocked or ended its node. */
export interface Blame {
  /** A description, such as "blocked the event loop of node N for 3 s". */
  readonly reason: string
  /** The incident's unique time, in epoch milliseconds. */
  readonly at: number
}

/** Prevents retries of application code that blocks or crashes its process from taking down further nodes. */
export interface CrashGuard {
  /** Runs application code; the result may be a promise. Returns or throws what `code` does, synchronously. */
  run<T>(execution: Execution, code: () => T): T
  /**
   * Checks before a retry whether an earlier attempt blocked or crashed its node. Rejects if the store is unreadable.
   */
  blame(execution: Execution): Promise<Blame | undefined> | undefined
}

/** A guard that only runs the code. */
export const NO_GUARD: CrashGuard = { run: (_execution, code) => code(), blame: () => undefined }
