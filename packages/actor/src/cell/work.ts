/** Finds the unfinished work of an actor and its descendants, for graceful stops. */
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

/** True while a descendant, such as a pool's routee, has work, or its result may be next in the actor's mailbox. */
export function hasWorkingDescendant(cell: ActorCell): boolean {
  if (cell.extras?.children === undefined) return false
  if (cell.system.switches.awaitsChildResults && queuedMessages(cell) > 0) return true
  return descendantsOf(cell).some(isWorking)
}

/** Counts the messages that wait behind the current work of the actor's descendants. A child that only polls has none. */
export function descendantBacklog(cell: ActorCell): number {
  if (cell.extras?.children === undefined) return 0
  let count = 0
  for (const each of descendantsOf(cell))
    count += queuedMessages(each) + (isBusy(each) ? (each.extras?.stash?.size ?? 0) : 0)
  return count
}

function isWorking(cell: ActorCell): boolean {
  const { extras, parent, system, dispatcher } = cell
  // A pending system message may be the actor's `Start`.
  if (mailboxSize(cell) > 0 || cell.signals !== null) return true
  if (extras === null) return false
  if (extras.held === 'Awaiting' || extras.persistent?.isWriting === true) return true
  // A pending `pipeToSelf` counts as work in a routee or an actor with a stash. Elsewhere it may be a long poll.
  const isJob = extras.stash !== undefined || dispatcher.attempts.relays.has(parent as ActorCell)
  return extras.pendingPipes > 0 && (isJob || system.switches.awaitsChildResults)
}

/** Estimates the size of the mailbox without the ticks of timers. */
function queuedMessages(cell: ActorCell): number {
  const timers = cell.extras?.timers
  const ticks = isTold(nextEntry(cell)) ? 0 : timers instanceof Map ? timers.size : 1
  return Math.max(0, mailboxSize(cell) - ticks)
}

function descendantsOf(cell: ActorCell): ActorCell[] {
  const all = [...(cell.extras?.children?.values() ?? [])]
  for (const parent of all)
    for (const child of parent.extras?.children?.values() ?? []) all.push(child)
  return all
}
