import type { ActorCell } from '../cell/actor-cell.ts'
import { BoundedQueue } from './bounded-queue.ts'
import { Ring } from './ring.ts'
import { type Gate, isTold, observedAmong, Special, untold } from './special.ts'

/**
 * What is rarely done with the mailbox of a cell. What is done for each message stands in the cell
 * itself, and so do the places where messages lie: a mailbox is no object of its own, because a
 * million actors would pay for a million more.
 */

/** How many messages of users wait. */
export function mailboxSize({ first, queue }: ActorCell): number {
  return (queue === null ? 0 : queue.size) + (first === undefined ? 0 : 1)
}

/** The entry that the cell handles next, if there is one. */
export function nextEntry({ first, queue }: ActorCell): unknown {
  return first !== undefined ? first : queue?.peek()
}

/**
 * Holds no more than `capacity` messages from now on, unless whoever started the actor has set a bound.
 * Of those that came before, the newest are dropped if there are more.
 */
export function boundMailbox(cell: ActorCell, capacity: number): void {
  if (cell.queue instanceof BoundedQueue) return
  const queue = cell.queue ?? new Ring()
  if (cell.first !== undefined) queue.pushFront(cell.first)
  cell.first = undefined
  const entries = Array.from({ length: queue.size }, () => queue.take())
  cell.queue = new BoundedQueue(queue, capacity, 'DropNew', (entry) => dropFull(cell, entry))
  let inherited = cell.extras?.inherited ?? 0
  for (const entry of entries) {
    if (isTold(entry) && inherited-- > 0) queue.push(entry)
    else cell.queue.push(entry)
  }
}

/** The mailbox is full, and this is what does not fit. */
export function dropFull(cell: ActorCell, entry: unknown): void {
  if (entry instanceof Special) cell.specials--
  cell.overflowed(entry)
  dropEntry(cell, entry, 'MailboxFull')
}

/** Makes a dead letter of an entry of the cell's mailbox or stash. */
export function dropEntry(cell: ActorCell, entry: unknown, reason: string): void {
  const { tap } = cell.dispatcher
  if (tap !== null && entry instanceof Special) tap.drop(cell, entry, reason)
  else cell.system.deadLetters.drop(untold(entry), cell, reason)
}

/** Puts messages in front of all that wait. */
export function putBack(cell: ActorCell, messages: readonly unknown[]): void {
  if (messages.length === 0) return
  const queue = (cell.queue ??= new Ring())
  if (cell.first !== undefined) queue.pushFront(cell.first)
  cell.first = undefined
  for (let i = messages.length - 1; i >= 0; i--) queue.pushFront(messages[i])
  cell.specials += observedAmong(messages)
}

/** By the first entry that a handler has unstashed: how many it has unstashed so far. */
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
  if (first instanceof Special && cell.extras?.stash?.isEmpty === false)
    unstashed.set(first, count + entries.length)
  else unstashed.delete(first as object)
}

/** For a cell that is about to stop: removes the messages that have `gate` from its stash and mailbox, oldest first. */
export function takeGated(cell: ActorCell, gate: Gate, withStash: boolean): Special[] {
  const entries = withStash ? [...(cell.extras?.stash?.drainUnvisited() ?? [])] : []
  if (cell.first !== undefined) entries.push(cell.first)
  cell.first = undefined
  while ((cell.queue?.size ?? 0) > 0) entries.push(cell.queue?.take())
  const isGated = (each: unknown): each is Special =>
    each instanceof Special && each.subject === gate
  cell.putBack(entries.filter((each) => !isGated(each)))
  return entries.filter(isGated)
}

/** Empties the lane of users; what nobody will handle becomes dead letters. */
export function drainMailbox(cell: ActorCell): void {
  for (;;) {
    // Not `??`: null is a message.
    const message = cell.first !== undefined ? cell.first : cell.queue?.take()
    cell.first = undefined
    if (message === undefined) break
    if (isTold(message)) dropEntry(cell, message, 'ActorStopped')
  }
  cell.queue = null
  cell.specials = 0
}
