/**
 * The address of an actor that accepts messages of type `M`. Send to it with {@link ActorRef.tell}, or with
 * {@link request} to await a reply. A ref can be part of a message, also between nodes, which is how a request names
 * its `replyTo`.
 *
 * A ref stays valid when its actor restarts after a failure. Once the actor has stopped, the ref does not reach a later
 * actor with the same name. `ActorRef<never>` stands for any actor, for example to watch it.
 *
 * @example
 * ```ts
 * type GetBalance = { type: 'GetBalance'; replyTo: ActorRef<number> }
 * ```
 */
export interface ActorRef<in M> {
  /** The actor's path, such as `/user/bank/account-1`. A remote actor's path starts with its node's address. */
  readonly path: string

  /**
   * Sends `message` and returns at once. Delivery is at most once, and in order for each sender and receiver. It
   * never throws: a message that cannot be delivered becomes a dead letter. Do not mutate the message afterwards.
   *
   * @example
   * ```ts
   * mailer.tell({ type: 'Send', to: 'ann@example.com' })
   * ```
   */
  // Declared as a property: method bivariance would let an `ActorSystem<A>` pass as an `ActorRef<A | B>`.
  readonly tell: (message: M) => void

  /**
   * Prefer {@link request}, unless the message is a class instance, or its reply field is not named `replyTo`.
   *
   * Sends the message that `create` builds from a one-time reply ref, and resolves with the reply. If the reply type is
   * not inferred, state it: `ref.ask<Balance>((replyTo) => …)`. To get the reply as a message, use `context.ask`.
   *
   * Rejects with ASK_TIMED_OUT after `timeoutMs` (required, > 0), or earlier with:
   * - TARGET_TERMINATED: the actor is known to have stopped.
   * - HANDLER_FAILED: its handler threw or timed out, and may have had an effect.
   * - MAILBOX_FULL: its mailbox or stash is full.
   * - NO_ROUTEES: it is a group router without routees.
   * - NOT_SERIALIZABLE, MESSAGE_TOO_LARGE: the message cannot be sent to its node.
   * - NOT_DELIVERED: the message was dropped for another reason, such as a full buffer.
   * - OUTCOME_UNKNOWN: its node is gone or unreachable, and may have handled the message.
   * - SYSTEM_TERMINATED: the caller's system has terminated.
   */
  ask<Reply = never>(create: (replyTo: ActorRef<Reply>) => M, options: AskOptions): Promise<Reply>

  /** True when both refs name the same incarnation of the same actor. */
  equals(other: ActorRef<never>): boolean
}

/** Options for `ask`. */
export interface AskOptions {
  /** How long to wait for the reply, in milliseconds, > 0. */
  readonly timeoutMs: number
  /** Aborts the wait: the ask rejects with the signal's reason. The request itself is not canceled. */
  readonly signal?: AbortSignal | undefined
  /**
   * If the actor has not begun the request within this many milliseconds (> 0), it never handles it. The ask then
   * rejects with NOT_DELIVERED (`Expired`), unless it has timed out. Use it for work that is useless when late, such
   * as a bid. The reply ref must be a top-level field of the message. Default: the request runs however late.
   */
  readonly startWithinMs?: number | undefined
}
