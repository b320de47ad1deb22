/** Finds the unfinished work of an actor and its descendants, for graceful stops. */
import { mailboxSize, nextEntry } from '../mailbox/operations.ts'
import { isUserMessage } from '../../refs/runtime-entry.ts'
import { extraQueuedTicks } from '../timers/actor-timers.ts'
import type { ActorCell } from './actor-cell.ts'

/**
 * True while the actor has accepted work that is not done: queued messages, an async handler, or a
 * `pipeToSelf` or `context.ask` without a result. Stashed messages do not count.
 */
export function isBusy(cell: ActorCell): boolean {
  const { extras } = cell
  if (mailboxSize(cell) > 0) return true
  return extras !== null && (extras.suspension === 'Awaiting' || extras.pendingPipes > 0)
}

/** True while a descendant, such as a pool's routee, has work, or its result may be next in the actor's mailbox. */
export function hasWorkingDescendant(cell: ActorCell): boolean {
  if (cell.extras?.children === undefined) return false
  if (queuedMessageCount(cell) > 0) return true
  return descendantsOf(cell).some(isWorking)
}

/** Counts the messages that wait behind the current work of the actor's descendants. */
export function descendantBacklog(cell: ActorCell): number {
  if (cell.extras?.children === undefined) return 0
  let count = 0
  for (const each of descendantsOf(cell)) if (isBusy(each)) count += backlogSize(each)
  return count
}

/** An actor that is about to run may pass on work. A pending system message may be its `Start`. */
function isWorking(cell: ActorCell): boolean {
  return isBusy(cell) || cell.extras?.persistent?.isWriting === true || cell.systemMessages !== null
}

function backlogSize(cell: ActorCell): number {
  return queuedMessageCount(cell) + (cell.extras?.stash?.size ?? 0)
}

/** Estimates the size of the mailbox without the ticks of timers. */
function queuedMessageCount(cell: ActorCell): number {
  const timers = cell.extras?.timers
  const ticks = isUserMessage(nextEntry(cell)) ? 0 : timers instanceof Map ? timers.size : 1
  return Math.max(0, mailboxSize(cell) - ticks - extraQueuedTicks(cell))
}

function descendantsOf(cell: ActorCell): ActorCell[] {
  const all = [...(cell.extras?.children?.values() ?? [])]
  for (const parent of all)
    for (const child of parent.extras?.children?.values() ?? []) all.push(child)
  return all
}
