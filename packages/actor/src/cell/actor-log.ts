import { onRejection } from '../errors.ts'
import type { Logger } from '../logger.ts'
import type { ActorCell } from './actor-cell.ts'

/** The logger of an actor: made at its first use, and anew when what it says of itself has changed. */
export function logOf(cell: ActorCell): Logger {
  const extras = cell.extra()
  if (extras.log === undefined) {
    const name = extras.loggerName === undefined ? {} : { logger: extras.loggerName }
    extras.log = cell.system.log.child({ actor: cell.path, ...name, ...extras.logFields })
  }
  return extras.log
}

export function nameLogger(cell: ActorCell, name: string): void {
  const extras = cell.extra()
  extras.loggerName = name
  extras.log = undefined
}

/** Adds fields to all that the actor logs from now on, in place of those before. */
export function bindLog(cell: ActorCell, fields: object | undefined): void {
  const extras = cell.extra()
  extras.logFields = fields
  extras.log = undefined
}

/**
 * Logs with the actor's path, where the runtime is in the middle of something: a logger that throws
 * must not leave an actor half stopped.
 */
export function logQuietly(
  cell: ActorCell,
  level: 'debug' | 'error' | 'info' | 'warn',
  fields: object,
  phrase: string,
): void {
  cell.system.log[level]({ actor: cell.path, ...fields }, phrase)
}

/** Tells an observer, with the same in mind. */
export function tellQuietly(cell: ActorCell, tell: () => void): void {
  const report = (err: unknown): void => logQuietly(cell, 'error', { err }, 'observer failed')
  try {
    onRejection(tell(), report)
  } catch (error) {
    report(error)
  }
}
