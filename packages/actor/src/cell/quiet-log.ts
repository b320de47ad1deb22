import type { ActorCell } from './actor-cell.ts'
import { onRejection } from '../errors.ts'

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
