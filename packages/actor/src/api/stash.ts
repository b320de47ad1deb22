import type { Behavior } from './behavior.ts'

/**
 * Buffers messages until the actor is ready for them. When the actor stops, stashed messages become dead letters. When
 * it restarts, the new behavior receives them first. Signals are never stashed.
 *
 * A full stash drops a further message, and its ask fails with MAILBOX_FULL.
 */
export interface StashBuffer<in M> {
  /** The number of stashed messages. */
  readonly size: number
  /** The maximum number of messages. */
  readonly capacity: number
  /** Whether no message is stashed. */
  readonly isEmpty: boolean
  /** Whether the stash has no room for another message. */
  readonly isFull: boolean
  /** Appends `message`, which must not be undefined. */
  stash(message: M): void
  /**
   * Moves all stashed messages to the front of the mailbox, in order. Returns `next`, for the handler to return.
   * Messages stashed afterwards wait for the next call. The remaining messages are not lost if a handler throws or
   * awaits.
   */
  unstashAll<N>(next: Behavior<N>): Behavior<N>
  /**
   * Unstashes up to `count` of the oldest messages like `unstashAll`, converting each with `wrap`. If `wrap` throws,
   * all stay stashed. Several calls in one handler preserve the order.
   */
  unstash<N, T = M>(
    count: number,
    next: Behavior<N>,
    wrap?: (message: NoInfer<T>) => NoInfer<T>,
  ): Behavior<N>
  /** Empties the stash; its messages become dead letters (StashCleared). */
  clear(): void

  // Omit `T` when calling the methods below. It only keeps `StashBuffer`, and so `ActorContext`, contravariant in `M`.
  /** Returns the oldest message, or undefined. */
  head<T = M>(): T | undefined
  /** Calls `visit` with each message, oldest first. */
  forEach<T = M>(visit: (message: NoInfer<T>) => void): void
  /** Whether this very message (compared with `===`) is stashed. */
  contains(message: M): boolean
  /** Returns whether any stashed message satisfies `predicate`. */
  exists<T = M>(predicate: (message: NoInfer<T>) => boolean): boolean
  /** Returns whether all stashed messages satisfy `predicate`. True for an empty stash. */
  forall<T = M>(predicate: (message: NoInfer<T>) => boolean): boolean
}
