import type { ActorCell } from '../cell/actor-cell.ts'
import { BoundedQueue } from './bounded-queue.ts'
import { Ring } from '../../base/ring.ts'
import {
  type Gate,
  isUserMessage,
  countObservedEntries,
  PipedResult,
  RuntimeEntry,
  messageOf,
} from '../../refs/runtime-entry.ts'

/**
 * Counts, bounds, refills and drains a cell's mailbox. The messages wait in `ActorCell`, which saves one object per
 * actor: `ActorCell.enqueue` adds each, and `runTurn` takes it. See README.md.
 */

/** Counts the queued entries, excluding system messages. */
export function mailboxSize({ firstMessage, queue }: ActorCell): number {
  return (queue === null ? 0 : queue.size) + (firstMessage === undefined ? 0 : 1)
}

/** Returns the next entry, if any, without removing it. */
export function nextEntry({ firstMessage, queue }: ActorCell): unknown {
  return firstMessage !== undefined ? firstMessage : queue?.peek()
}

/**
 * Limits the mailbox to `capacity` messages, unless it already has a bound. If it holds more, the newest are dropped.
 */
export function setMailboxCapacity(
  cell: ActorCell,
  capacity: number,
  Queue: typeof BoundedQueue<ActorCell> = BoundedQueue,
): void {
  if (cell.queue instanceof BoundedQueue) return
  const queue = cell.queue ?? new Ring()
  if (cell.firstMessage !== undefined) queue.pushFront(cell.firstMessage)
  cell.firstMessage = undefined
  const entries = Array.from({ length: queue.size }, () => queue.take())
  const bounded = (cell.queue = new Queue(queue, capacity, 'DropNew', cell, dropOnOverflow))
  let inherited = cell.extras?.inheritedCount ?? 0
  for (const entry of entries) {
    if (isUserMessage(entry) && inherited-- > 0) bounded.runUnbounded(() => bounded.push(entry))
    else bounded.push(entry)
  }
}

/** Drops an entry that does not fit in the mailbox. */
export function dropOnOverflow(cell: ActorCell, entry: unknown): void {
  if (entry instanceof RuntimeEntry) cell.runtimeEntryCount--
  cell.onOverflow(entry)
  dropEntry(cell, entry, 'MailboxFull')
}

/** Makes a dead letter of an entry of the cell's mailbox or stash. */
export function dropEntry(cell: ActorCell, entry: unknown, reason: string): void {
  const { tap } = cell.dispatcher
  if (tap !== null && entry instanceof RuntimeEntry) tap.drop(cell, entry, reason)
  else cell.system.deadLetters.drop(messageOf(entry), cell, reason)
}

/** Puts messages at the front of the mailbox. */
export function putBack(cell: ActorCell, messages: readonly unknown[]): void {
  if (messages.length === 0) return
  const queue = (cell.queue ??= new Ring())
  if (cell.firstMessage !== undefined) queue.pushFront(cell.firstMessage)
  cell.firstMessage = undefined
  for (let i = messages.length - 1; i >= 0; i--) queue.pushFront(messages[i])
  cell.runtimeEntryCount += countObservedEntries(messages)
}

/** How many entries a handler has unstashed so far, keyed by the first of them. */
const unstashed = new WeakMap<object, number>()

/** Puts stashed entries at the front of the mailbox, behind those that the same handler has unstashed. */
export function unstash(cell: ActorCell, entries: readonly unknown[]): void {
  const next = nextEntry(cell)
  const count = Math.min(unstashed.get(next as object) ?? 0, mailboxSize(cell))
  const earlier: unknown[] = []
  while (earlier.length < count) earlier.push(cell.queue?.take())
  cell.putBack(entries)
  while (earlier.length > 0) cell.queue?.pushFront(earlier.pop())
  const first = count > 0 ? next : entries[0]
  if (first instanceof RuntimeEntry && cell.extras?.stash?.isEmpty === false)
    unstashed.set(first, count + entries.length)
  else unstashed.delete(first as object)
}

/**
 * Removes and returns the messages with this `gate` from a stopping cell's mailbox, and optionally its stash, oldest
 * first.
 */
export function takeGated(cell: ActorCell, gate: Gate, withStash: boolean): RuntimeEntry[] {
  const entries = withStash ? [...(cell.extras?.stash?.drainUnvisited() ?? [])] : []
  if (cell.firstMessage !== undefined) entries.push(cell.firstMessage)
  cell.firstMessage = undefined
  while ((cell.queue?.size ?? 0) > 0) entries.push(cell.queue?.take())
  const isGated = (each: unknown): each is RuntimeEntry =>
    each instanceof RuntimeEntry && each.subject === gate
  cell.putBack(entries.filter((each) => !isGated(each)))
  return entries.filter(isGated)
}

/** Empties the mailbox, and reports its user messages as dead letters. Returns their count, without piped results. */
export function drainMailbox(cell: ActorCell): number {
  let dropped = 0
  for (;;) {
    // `??` would skip null, which is a valid message.
    const message = cell.firstMessage !== undefined ? cell.firstMessage : cell.queue?.take()
    cell.firstMessage = undefined
    if (message === undefined) break
    if (isUserMessage(message)) dropEntry(cell, message, 'ActorStopped')
    if (isUserMessage(message) && !(message instanceof PipedResult)) dropped++
  }
  cell.queue = null
  cell.runtimeEntryCount = 0
  return dropped
}
