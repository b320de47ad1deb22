/** One attempt of a call or of stored work. */
export interface Execution {
  /** `TYPE|ID`. */
  readonly entity: string
  /** The method, reminder or task. */
  readonly name: string
  /** The same on every attempt of this call or send, and on every occurrence of a reminder. It may be a getter that concatenates strings. */
  readonly attemptId: string
  /** An earlier attempt may have run on another node or incarnation. */
  readonly isRetry: boolean
  /** Such a retry is followed for hours and not minutes, unless it settles. */
  readonly isLong?: boolean
}

/** The record that an earlier attempt blocked or ended its node. */
export interface Blame {
  /** For example "blocked the event loop of node N for 3 s". */
  readonly reason: string
  /** In epoch milliseconds. It differs for each incident. */
  readonly at: number
}

/** Keeps application code that blocks or ends its process from doing so on node after node. */
export interface CrashGuard {
  /** Runs application code; the result may be a promise. Returns or throws what `code` does, synchronously. */
  run<T>(execution: Execution, code: () => T): T
  /** Called before running a retry. Undefined, also synchronously, when nothing is recorded. Rejects if the store cannot be read. */
  blame(execution: Execution): Promise<Blame | undefined> | undefined
}

/** Runs the code and blames nothing. */
export const NO_GUARD: CrashGuard = { run: (_execution, code) => code(), blame: () => undefined }
