import type { ActorRef } from '../refs/actor-ref.ts'

/**
 * Hooks for tracing, profiling and propagating context with messages. Pass it as `ActorSystemOptions.observer`. Omitted
 * hooks cost nothing. Hooks run within actors' turns, so they must be fast and must not throw.
 */
export interface Observer {
  /**
   * Called in the sender's turn for each message, and in the receiver's when it stashes one. The result, if any, is
   * passed to `handling` as `carried`.
   */
  told?(message: unknown, recipient: ActorRef<never>): unknown
  /**
   * Wraps the handling of each user message. It must call `handle` exactly once and return its result: a behavior, or a
   * promise for an async handler. `handle` throws the handler's errors. `carried` is the result of `told` for this
   * message.
   */
  handling?(
    message: unknown,
    recipient: ActorRef<never>,
    carried: unknown,
    handle: () => unknown,
  ): unknown
  /**
   * Converts what `told` returned into headers, for a message to another node: `handling` gets them
   * there as `carried`. A node that forwards the message calls this with those headers. Without this
   * hook, the value itself is sent if it is a small plain record of strings.
   */
  toHeaders?(carried: unknown): Readonly<Record<string, string>> | undefined
  /** Called when an actor is spawned, possibly before its behavior has run. */
  started?(ref: ActorRef<never>): void
  /** Called when an actor has stopped, after `PostStop`. */
  stopped?(ref: ActorRef<never>): void
  /** Called when an actor fails, with the supervisor's decision. */
  failed?(ref: ActorRef<never>, cause: unknown, decision: 'Resume' | 'Stop' | 'Restart'): void
}

/** The key of a hook that only Troupe's own observer has. */
export const CAUGHT: unique symbol = Symbol('caught')

/**
 * Tells the observer that the current handler has turned `error` into a reply, so that `handle` will not throw it. A
 * refusal is the caller's fault, like a status of 400 in HTTP.
 */
export function reportCaughtError(
  observer: Observer | undefined,
  error: unknown,
  isRefusal: boolean,
): void {
  try {
    ;(observer as CatchingObserver | undefined)?.[CAUGHT]?.(error, isRefusal)
  } catch {
    // A span without its error is better than a call without its reply.
  }
}

export interface CatchingObserver extends Observer {
  [CAUGHT]?(error: unknown, isRefusal: boolean): void
}
