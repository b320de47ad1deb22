/** Skips expired or duplicate requests as they are dequeued, according to `Attempts`. */
import { mailboxSize } from '../mailbox/operations.ts'
import type { ActorCell } from './actor-cell.ts'
import { isIntercepted } from './cell-extras.ts'

/**
 * The stage of a message: just dequeued (`Mailbox`), past the gatekeeper (`Fence`), or about to reach application code
 * (`App`).
 */
type Stage = 'Mailbox' | 'Fence' | 'App'

/**
 * Returns true if the actor must skip `message`. Otherwise marks the request as begun, unless the runtime may still
 * delay it. `carried` is the observer's context.
 */
export function skipsMessage(
  cell: ActorCell,
  message: unknown,
  place: Stage,
  carried?: unknown,
): boolean {
  const { attempts, tap } = cell.dispatcher
  const attempt = attempts.waitingAttemptOf(message)
  if (attempt === undefined) return false
  const reason = attempts.skipIfObsolete(attempt)
  if (reason !== undefined) tap?.onRequestSkipped(cell, message, carried, reason)
  else if (reachesAppCode(cell, place)) attempts.markBegun(attempt, mailboxSize(cell) > 0)
  return reason !== undefined
}

function reachesAppCode(cell: ActorCell, place: Stage): boolean {
  const { extras, dispatcher } = cell
  if (place === 'Mailbox' && extras?.gatekeeper !== undefined) return false
  if (place === 'App' || (extras !== null && isIntercepted(extras))) return true
  return extras?.persistent?.mustLoad !== true && !dispatcher.attempts.forwardingActors.has(cell)
}
