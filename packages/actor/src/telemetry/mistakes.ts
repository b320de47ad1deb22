/** Log lines that report a mistake in the application's code. A test prints them, and can fail on them. */
import type { ActorSystem } from '../actor-system.ts'
import type { Logger } from '../logger.ts'

export type MistakeLog = Pick<Logger, 'warn' | 'error'>

interface MistakeOptions {
  /** Where the line is written. Default: the system's log. With null, only a test gets it. */
  readonly log?: MistakeLog | null
  /** A test reports a line once for each phrase, subject and message of its field `err`. */
  readonly subject?: string
  /** Whether a crash, a timeout or a lost message can cause the line in a program that is otherwise correct. */
  readonly mayFollowFault?: boolean
  /** A program may do this on purpose, so a test reports it only under `strict: 'warnings'`. */
  readonly isSuspicion?: boolean
  /** A correct program can cause the line, so a test prints it and does not fail. */
  readonly isAdvice?: boolean
}

export interface Mistake extends Omit<MistakeOptions, 'log'> {
  readonly fields: { readonly err?: unknown }
  readonly phrase: string
}

/** Marks a line as a mistake: `mistakeLog(system).warn(fields, phrase)`. A test also gets those that `log` rate-limits. */
export function mistakeLog(system: ActorSystem, options: MistakeOptions = {}): MistakeLog {
  const { log = system.log, ...marks } = options
  const at =
    (level: keyof MistakeLog) =>
    (fields: object, phrase: string): void => {
      log?.[level](fields, phrase)
      mistakeListeners.get(system)?.({ ...marks, fields, phrase })
    }
  return { warn: at('warn'), error: at('error') }
}

/** Set by the test kit. */
export const mistakeListeners: WeakMap<ActorSystem, (mistake: Mistake) => void> = new WeakMap()
