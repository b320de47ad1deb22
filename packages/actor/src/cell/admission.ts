/** Applies the rules of `Attempts` to a message whose turn has come. */
import { mailboxSize } from '../mailbox/mailbox.ts'
import type { ActorCell } from './actor-cell.ts'
import { isIntercepted } from './cell-extras.ts'

/**
 * The places that a message passes. `Mailbox`: it has been taken from there. `Fence`: the gatekeeper has let it pass.
 * `App`: the app's code gets it next.
 */
type Place = 'Mailbox' | 'Fence' | 'App'

/**
 * True if the actor must not handle `message`. Otherwise the request begins, unless the runtime may still hold it.
 * `carried`: what an observer sent along.
 */
export function skips(cell: ActorCell, message: unknown, place: Place, carried?: unknown): boolean {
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
