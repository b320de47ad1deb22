/** Log lines that report a mistake in the application's code. A test prints them, and can fail on them. */
import type { ActorSystem, Extension } from '../api/actor-system.ts'
import type { Logger } from '../base/logger.ts'

export type MistakeLog = Pick<Logger, 'warn' | 'error'>

interface MistakeOptions {
  /** Where the line is written. Default: the system's log. With null, only a test gets it. */
  readonly log?: MistakeLog | null
  /** A deduplication key: a test reports each combination of phrase, subject and `err` message once. */
  readonly subject?: string
  /** Whether a crash, a timeout or a lost message can cause the line in a program that is otherwise correct. */
  readonly mayFollowFault?: boolean
  /** Whether the behavior may be intentional, so that a test reports it only under `strict: 'warnings'`. */
  readonly isSuspicion?: boolean
  /** Whether a correct program can cause the line, so that a test prints it without failing. */
  readonly isAdvice?: boolean
}

export interface Mistake extends Omit<MistakeOptions, 'log'> {
  readonly fields: { readonly err?: unknown }
  readonly phrase: string
}

/**
 * Returns a log whose lines are marked as mistakes: `mistakeLog(system).warn(fields, phrase)`. Tests receive even
 * rate-limited lines.
 */
export function mistakeLog(system: ActorSystem, options: MistakeOptions = {}): MistakeLog {
  const { log = system.log, ...marks } = options
  const at =
    (level: keyof MistakeLog) =>
    (fields: object, phrase: string): void => {
      log?.[level](fields, phrase)
      system.extension(MistakeReports).listener?.({ ...marks, fields, phrase })
    }
  return { warn: at('warn'), error: at('error') }
}

/** Holds a system's listener for mistakes, which the test kit sets. */
export const MistakeReports: Extension<{ listener?: (mistake: Mistake) => void }> = {
  name: 'troupe-mistake-reports',
  create: () => ({}),
}
