import type { ActorContext } from './actor-context.ts'
import type { Behavior, Next } from './behavior.ts'
import type { Signal } from './signal.ts'

/**
 * Wraps a behavior and its successors; see `Behaviors.intercept`. Each hook may inspect, change or extend its input, or
 * swallow it by returning `Behaviors.same` without calling the inner handler. If a hook throws, the wrapped behavior
 * fails.
 *
 * Applying the same interceptor again does not nest it, so recursive behaviors are safe.
 */
export interface Interceptor<in out M> {
  /** Wraps the start and each restart. `start` runs the behavior's `setup`. */
  readonly aroundStart?: (context: ActorContext<M>, start: () => Behavior<M>) => Behavior<M>
  /** Wraps the handling of each message. Call `receive` at most once, possibly asynchronously. */
  readonly aroundReceive?: (
    message: M,
    context: ActorContext<M>,
    receive: (message: M) => Next<M>,
  ) => Next<M>
  /** Wraps the handling of each signal. `handle` returns `Behaviors.unhandled` if the behavior does not handle it. */
  readonly aroundSignal?: (
    signal: Signal,
    context: ActorContext<M>,
    handle: (signal: Signal) => Behavior<M>,
  ) => Behavior<M>
  /** Returns whether `other` is equivalent, so that only one is kept. Default: object identity. */
  isSame?(other: object): boolean
}
