/** Tells a graceful stop which accepted work an actor and its descendants have left. */
import { mailboxSize, nextEntry } from '../mailbox/mailbox.ts'
import { isTold } from '../mailbox/special.ts'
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

/** True while a descendant, such as a pool's routee, is busy, is writing, or has a signal such as its start to handle. */
export function hasWorkingDescendant(cell: ActorCell): boolean {
  return findDescendant(cell, isWorking) !== undefined
}

/** Returns a descendant whose messages wait behind its current work. A child that only polls has none. */
export function descendantWithBacklog(cell: ActorCell): ActorCell | undefined {
  return findDescendant(cell, hasBacklog)
}

function isWorking(cell: ActorCell): boolean {
  return isBusy(cell) || cell.signals !== null || cell.extras?.persistent?.isWriting === true
}

function hasBacklog(cell: ActorCell): boolean {
  const size = mailboxSize(cell)
  if (size > 1 || (size === 1 && isTold(nextEntry(cell)))) return true
  return isBusy(cell) && cell.extras?.stash?.isEmpty === false
}

function findDescendant(
  cell: ActorCell,
  matches: (each: ActorCell) => boolean,
): ActorCell | undefined {
  if (cell.extras?.children === undefined) return undefined
  const parents = [cell]
  for (const parent of parents)
    for (const child of parent.extras?.children?.values() ?? []) {
      if (matches(child)) return child
      if (child.extras?.children !== undefined) parents.push(child)
    }
  return undefined
}
