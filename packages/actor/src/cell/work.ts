/** Finds the unfinished work of an actor and its descendants, for graceful stops. */
import { mailboxSize, nextEntry } from '../mailbox/operations.ts'
import { isUserMessage } from '../mailbox/runtime-entry.ts'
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

/**
 * True while a descendant, such as a pool's routee, has work, or its result may be next in the actor's mailbox. A stop
 * passes `withinMs`, the time for which it can still wait.
 */
export function hasWorkingDescendant(cell: ActorCell, withinMs: number = Infinity): boolean {
  if (cell.extras?.children === undefined) return false
  if (cell.system.features.awaitsChildResults && queuedMessageCount(cell) > 0) return true
  // Visit all of them, so that each backlog is noted.
  return descendantsOf(cell).filter((each) => isWorking(each, withinMs)).length > 0
}

/** Counts the messages that wait behind the current work of the actor's descendants. A child that only polls has none. */
export function descendantBacklog(cell: ActorCell): number {
  if (cell.extras?.children === undefined) return 0
  let count = 0
  for (const each of descendantsOf(cell)) if (hasNonPollingWork(each)) count += backlogSize(each)
  return count
}

/** The pools that have routed a message. The routees of another pool fetch their own work, so they may only poll. */
export const usedPools: WeakSet<object> = new WeakSet()
/** The actors that were seen with a backlog, and not idle since. Their last job is still awaited. */
const backlogged = new WeakSet<ActorCell>()

function isWorking(cell: ActorCell, withinMs: number): boolean {
  const { extras } = cell
  if (hasNonPollingWork(cell) || extras?.persistent?.isWriting === true) return true
  // An actor that is about to run may pass on work. A pending system message may be its `Start`.
  if (extras?.suspension === 'Awaiting') return false
  return cell.systemMessages !== null || (mailboxSize(cell) > 0 && resumesWithin(cell, withinMs))
}

/** False if the actor is in a backoff that lasts for more than another `ms`. */
function resumesWithin({ extras, system }: ActorCell, ms: number): boolean {
  const restartAt = extras?.restartingSupervisor?.decision.restartAt
  return restartAt === undefined || restartAt - system.platform.clock.monotonicMs() <= ms
}

/** Whether the actor is busy. Without `defaults`, work that may be an endless poll does not count. */
function hasNonPollingWork(cell: ActorCell): boolean {
  if (!isBusy(cell)) {
    backlogged.delete(cell)
    return false
  }
  if (cell.system.features.awaitsChildResults || usedPools.has(cell.parent as ActorCell))
    return true
  // A single waiting message may be the next poll.
  if (backlogSize(cell) > 1) backlogged.add(cell)
  // A pipe can outlive the backlog as a long poll, unless the actor stashes its messages meanwhile.
  const { extras } = cell
  return (
    backlogged.has(cell) &&
    (mailboxSize(cell) > 0 || extras?.suspension === 'Awaiting' || extras?.stash !== undefined)
  )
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
