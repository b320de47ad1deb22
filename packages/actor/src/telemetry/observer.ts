import type { ActorRef } from '../actor-ref.ts'

/**
 * Sees what happens in a system: for tracing, profiling and context that travels with messages.
 * Given in `ActorSystemOptions.observer`. A hook that is not there costs nothing; one that is there
 * runs within the actors' turns, so it must be short and must not throw.
 */
export interface Observer {
  /**
   * In the sender's turn, for each message told, and in the receiver's when it puts one into its
   * stash. What it returns travels with the message to `handling`; undefined for nothing.
   */
  told?(message: unknown, recipient: ActorRef<never>): unknown
  /**
   * Around each message of a user that an actor handles. Must call `handle` exactly once and return
   * what it returned: a behavior, or a promise when the handler is async. `handle` throws what the
   * handler throws. `carried` is what `told` returned for this message, undefined if nothing.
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
  /** An actor was started; its behavior may not have run yet. */
  started?(ref: ActorRef<never>): void
  /** An actor has stopped, after its last signal. */
  stopped?(ref: ActorRef<never>): void
  /** An actor has failed, and this is what supervision decided. */
  failed?(ref: ActorRef<never>, cause: unknown, decision: 'Resume' | 'Stop' | 'Restart'): void
}
