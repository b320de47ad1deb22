import { mailboxSize } from '../mailbox/mailbox.ts'
import type { ActorCell } from './actor-cell.ts'

/**
 * True while the actor has accepted work that is not done: queued messages, an async handler, or a
 * `pipeToSelf` or `context.ask` without a result. Stashed messages do not count.
 */
export function isBusy(cell: ActorCell): boolean {
  const { extras } = cell
  if (mailboxSize(cell) > 0) return true
  return extras !== null && (extras.held === 'Awaiting' || extras.pendingPipes > 0)
}
