import type { Behavior } from './behavior.ts'
import { ActorError, outOfRange, wrongType } from './errors.ts'
import { Special, untold } from './mailbox/special.ts'

/**
 * Messages put aside until the actor is ready for them. Bounded: putting one into a full stash
 * throws STASH_OVERFLOW. What is still stashed when the actor stops becomes a dead letter; when it
 * restarts, the fresh behavior gets it first, as if it had never been put aside. Signals are never
 * in it: they are handled when they come.
 */
export interface StashBuffer<in M> {
  /** How many messages it holds. */
  readonly size: number
  /** How many it can hold. */
  readonly capacity: number
  /** True when it holds none. */
  readonly isEmpty: boolean
  /** True when putting in another one would throw. */
  readonly isFull: boolean
  /** Puts `message` behind those that are stashed already. Anything but undefined. */
  stash(message: M): void
  /**
   * Puts all messages stashed so far, in order, in front of the mailbox, and returns `next` to be
   * returned from the handler: they are what it handles first. Messages stashed meanwhile wait for
   * the next call; none is lost when a handler throws or waits.
   */
  unstashAll<N>(next: Behavior<N>): Behavior<N>
  /**
   * The same for the `count` oldest, or all if there are fewer, each as `wrap` returns it. When
   * `wrap` throws, all of them stay stashed. Several calls in one handler keep the order of the stash.
   */
  unstash<N, T = M>(
    count: number,
    next: Behavior<N>,
    wrap?: (message: NoInfer<T>) => NoInfer<T>,
  ): Behavior<N>
  /** Empties the stash; its messages become dead letters (StashCleared). */
  clear(): void

  // To look inside. `T` is there for the compiler alone, which would otherwise not let a context
  // that understands more stand in for one that understands fewer: leave it out.
  /** The oldest message; undefined when there is none. */
  head<T = M>(): T | undefined
  /** Calls `visit` with each message, oldest first. */
  forEach<T = M>(visit: (message: NoInfer<T>) => void): void
  /** Whether this very message (compared with `===`) is stashed. */
  contains(message: M): boolean
  /** Whether `predicate` is true of one of them. */
  exists<T = M>(predicate: (message: NoInfer<T>) => boolean): boolean
  /** Whether `predicate` is true of all of them; also when there is none. */
  forall<T = M>(predicate: (message: NoInfer<T>) => boolean): boolean
}

/**
 * The stash of one cell. Its entries are messages or, in a system that is observed, messages with
 * what the observer sends along.
 */
export class CellStash implements StashBuffer<unknown> {
  #capacity = 0
  readonly #putBack: (entries: readonly unknown[]) => void
  readonly #checkTurn: (call: string) => void
  readonly #drop: (message: unknown) => void
  readonly #entryOf: (message: unknown) => unknown
  #entries: unknown[] = []

  /** `checkTurn` throws when the actor's turn is over. */
  constructor(
    capacity: number,
    putBack: (entries: readonly unknown[]) => void,
    checkTurn: (call: string) => void,
    drop: (message: unknown) => void,
    entryOf: (message: unknown) => unknown,
  ) {
    this.resize(capacity)
    this.#putBack = putBack
    this.#checkTurn = checkTurn
    this.#drop = drop
    this.#entryOf = entryOf
  }

  get capacity(): number {
    return this.#capacity
  }

  /** Gives it room for `capacity` messages; what it holds beyond that stays. */
  resize(capacity: number): void {
    if (!Number.isSafeInteger(capacity) || capacity < 1) {
      throw outOfRange(`a stash's capacity must be a whole number >= 1, got ${capacity}`)
    }
    this.#capacity = capacity
  }

  get size(): number {
    return this.#entries.length
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0
  }

  get isFull(): boolean {
    return this.#entries.length >= this.capacity
  }

  stash(message: unknown): void {
    this.#checkTurn('stash')
    refuseUndefined(message)
    if (this.isFull) {
      throw new ActorError(
        'STASH_OVERFLOW',
        `the stash holds ${this.capacity} messages and is full; unstash earlier or give it more capacity`,
      )
    }
    if (this.isEmpty) visited.delete(this)
    this.#entries.push(this.#entryOf(message))
  }

  unstashAll<N>(next: Behavior<N>): Behavior<N> {
    this.#checkTurn('unstashAll')
    this.#putBack(this.drain())
    return next
  }

  unstash<N>(count: number, next: Behavior<N>, wrap?: (message: never) => unknown): Behavior<N> {
    this.#checkTurn('unstash')
    if (!Number.isSafeInteger(count) || count < 0) {
      throw outOfRange(`unstash takes a whole number of messages >= 0, got ${count}`)
    }
    const oldest = this.#entries.slice(0, count)
    const entries = wrap === undefined ? oldest : oldest.map((entry) => wrapped(entry, wrap))
    this.#entries.splice(0, count)
    // A wrapper gives the first entry an identity, by which a further call finds these at the front of the mailbox.
    if (entries.length > 0 && !this.isEmpty && !(entries[0] instanceof Special))
      entries[0] = new Special('Observed', undefined, entries[0])
    this.#putBack(entries)
    return next
  }

  head<T = unknown>(): T | undefined {
    return untold(this.#entries[0]) as T | undefined
  }

  forEach(visit: (message: never) => void): void {
    visited.add(this)
    // Of a copy: `visit` may stash or unstash.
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
    this.#checkTurn('clear')
    for (const entry of this.drain()) this.#drop(untold(entry))
  }

  /** Everything that is in it; afterwards it is empty. */
  drain(): readonly unknown[] {
    const entries = this.#entries
    this.#entries = []
    return entries
  }

  /** The same for another instance. It gets nothing after `forEach`, which may have handled or refused the messages. */
  drainUnvisited(): readonly unknown[] {
    return visited.has(this) ? [] : this.drain()
  }

  #messages(): unknown[] {
    return this.#entries.map(untold)
  }
}

/** The stashes whose `forEach` was called since they were last empty. A field would enlarge every idle one. */
const visited = new WeakSet<CellStash>()

function wrapped(entry: unknown, wrap: (message: never) => unknown): unknown {
  const message = wrap(untold(entry) as never)
  refuseUndefined(message)
  return entry instanceof Special
    ? new Special(entry.type, entry.subject, message, entry.carried)
    : message
}

/** A mailbox has no place for it. */
function refuseUndefined(message: unknown): void {
  if (message === undefined) throw wrongType('undefined is not a message and cannot be stashed')
}
