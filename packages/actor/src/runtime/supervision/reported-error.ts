const reported = Symbol('reported')

/**
 * Which actor failures need no log line, because their shared cause is already logged: those that lead to restarts, or
 * all.
 */
export type Reported = 'Restarts' | 'All'

/** Marks `error` as already logged. */
export function markReported(error: unknown, what: Reported): void {
  if (error instanceof Error) {
    Reflect.defineProperty(error, reported, { value: what, configurable: true })
  }
}

/** Returns the `markReported` value of `error` or its cause. */
export function reportedMarkOf(error: unknown): Reported | undefined {
  if (!(error instanceof Error)) return undefined
  return ownReportedMark(error) ?? ownReportedMark(error.cause)
}

function ownReportedMark(error: unknown): Reported | undefined {
  return error instanceof Error ? (Reflect.get(error, reported) as Reported | undefined) : undefined
}
