declare const madeByBehaviors: unique symbol

/**
 * How an actor handles its next message of type `M`. Create one with `Behaviors.receive` or `Behaviors.setup`. A
 * `Behavior<Command | Private>` is assignable to `Behavior<Command>`, which hides the private messages from
 * senders.
 */
export interface Behavior<in M> {
  /** Carries the type; has no value. @internal */
  readonly [madeByBehaviors]: (message: M) => void
}

/** What a handler returns: the behavior for the next message, at once or when its work is done. */
export type Next<M> = Behavior<M> | Promise<Behavior<M>>

/** How one actor is run. */
export interface SpawnOptions<in M = unknown> {
  /** Most messages waiting at once, >= 1; one too many becomes a dead letter (MailboxFull). Default: no limit. */
  readonly mailboxCapacity?: number
  /** Which message goes when the mailbox is full: the one that arrives (default), or the one that waits longest. */
  readonly overflow?: 'DropNew' | 'DropOldest'
  /**
   * Makes the mailbox a priority queue: messages with a lower number first, equal ones in order. What
   * is not a message as told (timers, adapted replies, terminations) counts as 0. Default: in order.
   */
  readonly priority?: (message: M) => number
  /** How long an async handler may keep its promise open, in milliseconds, > 0. Default: the system's setting. */
  readonly handlerTimeoutMs?: number
}
