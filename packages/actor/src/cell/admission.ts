/** Skips expired or duplicate requests as they are dequeued, according to `Attempts`. */
import { mailboxSize } from '../mailbox/mailbox.ts'
import type { ActorCell } from './actor-cell.ts'
import { isIntercepted } from './cell-extras.ts'

/**
 * The stage of a message: just dequeued (`Mailbox`), past the gatekeeper (`Fence`), or about to reach application code
 * (`App`).
 */
type Place = 'Mailbox' | 'Fence' | 'App'

/**
 * Returns true if the actor must skip `message`. Otherwise marks the request as begun, unless the runtime may still
 * delay it. `carried` is the observer's context.
 */
export function skipsMessage(
  cell: ActorCell,
  message: unknown,
  place: Place,
  carried?: unknown,
): boolean {
  const { attempts, tap } = cell.dispatcher
  const attempt = attempts.of(message)
  if (attempt === undefined) return false
  const reason = attempts.skip(attempt)
  if (reason !== undefined) tap?.skipped(cell, message, carried, reason)
  else if (reachesApp(cell, place)) attempts.begin(attempt, mailboxSize(cell) > 0)
  return reason !== undefined
}

function reachesApp(cell: ActorCell, place: Place): boolean {
  const { extras, dispatcher } = cell
  if (place === 'Mailbox' && extras?.gatekeeper !== undefined) return false
  if (place === 'App' || (extras !== null && isIntercepted(extras))) return true
  return extras?.persistent?.mustLoad !== true && !dispatcher.attempts.relays.has(cell)
}
