declare const madeByBehaviors: unique symbol

/**
 * What an actor does with its next message. Opaque: made by `Behaviors`, run by the runtime. A
 * behavior that understands more may stand in for one that understands fewer, so an actor with
 * private messages fits its public protocol without a cast.
 */
export interface Behavior<in M> {
  /** Carries the type; has no value. @internal */
  readonly [madeByBehaviors]: (message: M) => void
}

/** What a handler returns: the behavior for the next message, at once or when its work is done. */
export type Next<M> = Behavior<M> | Promise<Behavior<M>>
