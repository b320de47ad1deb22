declare const madeByBehaviors: unique symbol

/**
 * Defines how an actor handles its next message of type `M`. Create one with {@link Behaviors.handle} or
 * {@link Behaviors.receive}. A `Behavior<Command | Private>` is assignable to `Behavior<Command>`, which hides the
 * private messages from senders.
 *
 * @example
 * ```ts
 * type Command = { type: 'Add'; amount: number } | { type: 'Get'; replyTo: ActorRef<number> }
 * const sum = (total: number): Behavior<Command> =>
 *   Behaviors.handle({
 *     Add: ({ amount }) => sum(total + amount), // the behavior for the next message
 *     Get: () => total, // the reply
 *   })
 * ```
 */
export interface Behavior<in M> {
  /** A type brand without a runtime value. @internal */
  readonly [madeByBehaviors]: (message: M) => void
}

/** A handler's result: the behavior for the next message, or a promise of it. */
export type Next<M> = Behavior<M> | Promise<Behavior<M>>

/** Options for spawning an actor. */
export interface SpawnOptions<in M = unknown> {
  /**
   * The maximum number of queued messages, >= 1. Excess messages become dead letters (MailboxFull). Default: no limit.
   */
  readonly mailboxCapacity?: number
  /** Which message a full mailbox drops: the new one (default) or the oldest. */
  readonly overflow?: 'DropNew' | 'DropOldest'
  /**
   * Makes the mailbox a priority queue: lower numbers first, ties in arrival order. Timer messages, adapted replies and
   * terminations have priority 0. Default: arrival order.
   */
  readonly priority?: (message: M) => number
  /** The timeout of an async handler, in milliseconds, > 0. Default: the system's setting. */
  readonly handlerTimeoutMs?: number
}
