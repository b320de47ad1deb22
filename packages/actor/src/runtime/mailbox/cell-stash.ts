import type { Behavior } from '../../api/behavior.ts'
import { typeOf } from '../../api/dead-letters.ts'
import type { StashBuffer } from '../../api/stash.ts'
import { outOfRange, wrongType } from '../../base/errors.ts'
import { RuntimeEntry, messageOf } from '../../refs/runtime-entry.ts'
import { failAsk } from '../../refs/undelivered.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { unstash } from './operations.ts'

/** One cell's stash. Entries are plain messages, or messages wrapped with an observer's context or a gate. */
export class CellStash implements StashBuffer<unknown> {
  #capacity = 0
  readonly #cell: ActorCell
  #entries: unknown[] = []
  /** The index of the oldest entry. Removing each unstashed one at once would move all the others. */
  #start = 0
  /** Whether the latest `setup` has set the capacity. Another capacity from it shows that it expects a second stash. */
  isSizedBySetup = false

  constructor(cell: ActorCell, capacity: number) {
    this.resize(capacity)
    this.#cell = cell
  }

  get capacity(): number {
    return this.#capacity
  }

  /** Sets the capacity, without dropping any excess messages. */
  resize(capacity: number): void {
    if (!Number.isSafeInteger(capacity) || capacity < 1) {
      throw outOfRange(`a stash's capacity must be a whole number >= 1, got ${capacity}`)
    }
    this.#capacity = capacity
  }

  get size(): number {
    return this.#entries.length - this.#start
  }

  get isEmpty(): boolean {
    return this.size === 0
  }

  get isFull(): boolean {
    return this.size >= this.capacity
  }

  stash(message: unknown): void {
    this.#cell.assertInTurn('stash')
    refuseUndefined(message)
    if (this.isFull) return this.#drop(message, 'StashFull')
    if (this.isEmpty) visited.delete(this)
    this.#entries.push(this.#cell.wrapForStash(message))
  }

  unstashAll<N>(next: Behavior<N>): Behavior<N> {
    this.#cell.assertInTurn('unstashAll')
    unstash(this.#cell, this.drain())
    return next
  }

  unstash<N>(count: number, next: Behavior<N>, wrap?: (message: never) => unknown): Behavior<N> {
    this.#cell.assertInTurn('unstash')
    if (!Number.isSafeInteger(count) || count < 0) {
      throw outOfRange(`unstash takes a whole number of messages >= 0, got ${count}`)
    }
    const oldest = this.#entries.slice(this.#start, this.#start + count)
    const entries = wrap === undefined ? oldest : oldest.map((entry) => wrapEntry(entry, wrap))
    this.#removeOldest(count)
    // Wrap the first entry, so that a later `unstash` can recognize this batch at the front of the mailbox.
    if (entries.length > 0 && !this.isEmpty && !(entries[0] instanceof RuntimeEntry))
      entries[0] = new RuntimeEntry('Observed', undefined, entries[0])
    unstash(this.#cell, entries)
    return next
  }

  head<T = unknown>(): T | undefined {
    return messageOf(this.#entries[this.#start]) as T | undefined
  }

  forEach(visit: (message: never) => void): void {
    visited.add(this)
    // Iterate over a copy, because `visit` may stash or unstash.
    for (const message of this.#messages()) visit(message as never)
  }

  contains(message: unknown): boolean {
    return this.#messages().includes(message)
  }

  exists(predicate: (message: never) => boolean): boolean {
    return this.#messages().some((message) => predicate(message as never))
  }

  forall(predicate: (message: never) => boolean): boolean {
    return this.#messages().every((message) => predicate(message as never))
  }

  clear(): void {
    this.#cell.assertInTurn('clear')
    for (const entry of this.drain()) this.#drop(messageOf(entry), 'StashCleared')
  }

  /** Removes and returns all entries. */
  drain(): readonly unknown[] {
    const entries = this.#start === 0 ? this.#entries : this.#entries.slice(this.#start)
    this.#entries = []
    this.#start = 0
    return entries
  }

  /** The number of entries that `drainUnvisited` would return. */
  get unvisitedSize(): number {
    return visited.has(this) ? 0 : this.size
  }

  /**
   * Drains the entries for the actor's next incarnation. Returns none after a `forEach`, which may have handled or
   * rejected them.
   */
  drainUnvisited(): readonly unknown[] {
    return visited.has(this) ? [] : this.drain()
  }

  #messages(): unknown[] {
    return this.#entries.slice(this.#start).map(messageOf)
  }

  #removeOldest(count: number): void {
    const end = Math.min(this.#start + count, this.#entries.length)
    this.#entries.fill(undefined, this.#start, end)
    this.#start = end
    if (end < this.size) return
    this.#entries = this.#entries.slice(end)
    this.#start = 0
  }

  #drop(message: unknown, reason: 'StashCleared' | 'StashFull'): void {
    const cell = this.#cell
    if (reason === 'StashFull') {
      const text = `the stash of ${cell.path} is full, so ${typeOf(message)} was dropped; unstash earlier or give it more capacity`
      failAsk(message, { code: 'MAILBOX_FULL', message: text })
    }
    cell.system.deadLetters.drop(message, cell, reason)
  }
}

/** The stashes whose `forEach` was called since they were last empty. A field would enlarge every stash. */
const visited = new WeakSet<CellStash>()

function wrapEntry(entry: unknown, wrap: (message: never) => unknown): unknown {
  const message = wrap(messageOf(entry) as never)
  refuseUndefined(message)
  return entry instanceof RuntimeEntry
    ? new RuntimeEntry(entry.type, entry.subject, message, entry.carried)
    : message
}

/** Rejects undefined, which mailboxes use to mean empty. */
function refuseUndefined(message: unknown): void {
  if (message === undefined) throw wrongType('undefined is not a message and cannot be stashed')
}
