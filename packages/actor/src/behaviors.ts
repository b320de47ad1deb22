import type { ActorContext } from './actor-context.ts'
import type { ActorRef } from './actor-ref.ts'
import type { Behavior, Next } from './behavior.ts'
import { asBehavior, type ErrorClass, type Kind, kindOf } from './cell/behavior-kind.ts'
import { logFields, logMessages, monitor, transform } from './cell/interceptors.ts'
import { wrongType } from './errors.ts'
import type { Interceptor } from './interceptor.ts'
import type { Signal } from './signal.ts'
import type { SupervisorStrategy } from './supervision.ts'

/** Handles one message. While its promise is open the actor takes no further message. */
export type OnMessage<M> = (message: M, context: ActorContext<M>) => Next<M>

/** Handles one signal; returning `Behaviors.unhandled` leaves it to the default. */
export type OnSignal<M> = (signal: Signal, context: ActorContext<M>) => Behavior<M>

/** A behavior that still waits for its strategy. */
export interface Supervise<in M> {
  /**
   * Applies `strategy` when the behavior throws an error of `errorClass` (default: anything).
   * Wrapped several times, the innermost match decides.
   */
  onFailure(strategy: SupervisorStrategy, errorClass?: ErrorClass): Behavior<M>
}

/** How `Behaviors.logMessages` logs. */
export interface LogMessagesOptions {
  /** Default `debug`. */
  readonly level?: 'trace' | 'debug' | 'info'
}

/** What `Behaviors.withLogFields` adds. */
export interface LogFieldsOptions<in M> {
  /** In every line that the actor logs. */
  readonly fixed?: Readonly<Record<string, unknown>>
  /** In the lines that it logs while it handles `message`. */
  readonly perMessage?: (message: M) => Record<string, unknown>
}

/**
 * Creates behaviors. A behavior handles one message of an actor, and returns the behavior for the next. Start with
 * `Behaviors.receive`, and wrap it in `Behaviors.setup` if the actor has mutable state.
 */
export const Behaviors: {
  /**
   * Creates a behavior that calls `onMessage` for each message, one at a time. The handler returns the next
   * behavior, usually `Behaviors.same`. If it is async, later messages wait until it has finished. `onSignal` gets
   * lifecycle signals such as `PostStop`.
   *
   * @example
   * ```ts
   * const greeter = Behaviors.receive<{ name: string; replyTo: ActorRef<string> }>((message) => {
   *   message.replyTo.tell(`Hello, ${message.name}`)
   *   return Behaviors.same
   * })
   * ```
   */
  receive<M>(onMessage: OnMessage<M>, onSignal?: OnSignal<NoInfer<M>>): Behavior<M>
  /** Handles signals only; messages are unhandled. */
  receiveSignal<M>(onSignal: OnSignal<M>): Behavior<M>
  /**
   * Runs `factory` when the actor starts, and again after each restart. Create mutable state, timers and
   * subscriptions in it. It must be synchronous; to await something at the start, use `Behaviors.withResource`.
   *
   * @example
   * ```ts
   * const counter = Behaviors.setup<{ replyTo: ActorRef<number> }>(() => {
   *   let count = 0
   *   return Behaviors.receive(({ replyTo }) => {
   *     replyTo.tell(++count)
   *     return Behaviors.same
   *   })
   * })
   * ```
   */
  setup<M>(factory: (context: ActorContext<M>) => Behavior<M>): Behavior<M>
  /**
   * Opens a resource, such as a connection, and then runs `factory` with it. Messages wait in order until
   * `open` has resolved; a rejection fails the actor.
   *
   * `close` runs once for each opened resource: when the actor stops, passivates or moves, when a supervisor
   * around this behavior restarts it, or when `open` resolves too late. The actor's next `open` and a
   * graceful stop of the node wait for it. Each function may be async, and has `handlerTimeoutMs` (30 s).
   *
   * @example
   * const audit = Behaviors.withResource(
   *   { open: () => open('audit.log', 'a'), close: (file) => file.close() },
   *   (file) =>
   *     Behaviors.receive<string>(async (line) => {
   *       await file.write(line)
   *       return Behaviors.same
   *     }),
   * )
   */
  withResource<M, R>(
    resource: {
      /** Acquires the resource. If it fails, `close` is not called. */
      readonly open: () => R | PromiseLike<R>
      /** Releases the resource. If it fails, that is logged and the stop or restart continues. */
      readonly close: (resource: R) => unknown
    },
    factory: (resource: R, context: ActorContext<M>) => Behavior<M>,
  ): Behavior<M>
  /**
   * Chooses what happens when `behavior` throws: the actor resumes, restarts or stops. The failed message is lost
   * in each case.
   *
   * @example
   * ```ts
   * Behaviors.supervise(worker).onFailure(SupervisorStrategy.restart({ limit: 3, withinMs: 60_000 }))
   * ```
   */
  supervise<M>(behavior: Behavior<M>): Supervise<M>
  /**
   * What `first` leaves unhandled goes to `second`. Each changes on its own; when one stops, the actor
   * stops. To supervise or intercept, wrap the pair.
   */
  orElse<M>(first: Behavior<M>, second: Behavior<M>): Behavior<M>
  /** Puts `interceptor` around the behavior and all that follow it. */
  intercept<M>(behavior: Behavior<M>, interceptor: Interceptor<M>): Behavior<M>
  /** Sends `probe` a copy of each message before `behavior` handles it. */
  monitor<M>(probe: ActorRef<M>, behavior: Behavior<M>): Behavior<M>
  /** Logs each message and signal, with the message itself: for debugging, not for secrets. */
  logMessages<M>(behavior: Behavior<M>, options?: LogMessagesOptions): Behavior<M>
  /**
   * Adds fields to what `behavior` logs through `context.log` (the field's name for it: MDC). An async
   * handler that may outlive its deadline keeps its fields if it takes `const { log } = context` before
   * it waits: later `context.log` belongs to whichever handler runs then.
   */
  withLogFields<M>(behavior: Behavior<M>, options: LogFieldsOptions<M>): Behavior<M>
  /**
   * Translates a foreign protocol: `behavior` sees what `transform` makes of each message. A
   * `transform` that throws is a failure of the behavior. At most one around a behavior (INVALID_BEHAVIOR).
   */
  transformMessages<Outer, const Inner>(
    behavior: Behavior<Inner>,
    transform: (message: Outer) => Inner,
  ): Behavior<Outer>
  /** Stop as `stopped` does, and run `postStop` as the very last. What it throws is logged. */
  stoppedWith(postStop: () => void): Behavior<unknown>
  /** Return this from a handler to handle the next message with the same behavior. */
  readonly same: Behavior<unknown>
  /** Return this from a handler to keep the behavior, and have the message counted and published as unhandled. */
  readonly unhandled: Behavior<unknown>
  /**
   * Return this from a handler to stop the actor. Its children stop first, and then it gets `PostStop`. Messages
   * in its mailbox become dead letters, so a sharded actor should call `passivate()` instead.
   */
  readonly stopped: Behavior<unknown>
  /** Stay alive, understand nothing. */
  readonly empty: Behavior<unknown>
  /** Swallow every message. */
  readonly ignore: Behavior<unknown>
} = {
  receive: (onMessage, onSignal) =>
    asBehavior({ tag: 'receive', onMessage, onSignal } as unknown as Kind),
  receiveSignal: (onSignal) =>
    asBehavior({
      tag: 'receive',
      onMessage: () => Behaviors.unhandled,
      onSignal,
    } as unknown as Kind),
  setup: (factory) => asBehavior({ tag: 'setup', factory } as unknown as Kind),
  withResource: (resource, factory) => {
    if ([resource?.open, resource?.close, factory].some((each) => typeof each !== 'function'))
      throw wrongType('Behaviors.withResource needs three functions: ({ open, close }, factory)')
    const [open, close] = [resource.open.bind(resource), resource.close.bind(resource)]
    return asBehavior({ tag: 'resource', open, close, factory } as unknown as Kind)
  },
  supervise: (behavior) => ({
    onFailure: (strategy, errorClass) =>
      asBehavior({ tag: 'supervised', inner: kindOf(behavior), strategy, errorClass }),
  }),
  orElse: (first, second) =>
    asBehavior({ tag: 'orElse', first: kindOf(first), second: kindOf(second) }),
  intercept: (behavior, interceptor) =>
    intercepted(behavior, interceptor as unknown as Interceptor<unknown>),
  monitor: (probe, behavior) => intercepted(behavior, monitor(probe as ActorRef<unknown>)),
  logMessages: (behavior, { level = 'debug' } = {}) => intercepted(behavior, logMessages(level)),
  withLogFields: (behavior, { fixed = {}, perMessage }) =>
    intercepted(
      behavior,
      logFields(fixed, perMessage as ((message: unknown) => object) | undefined),
    ),
  transformMessages: (behavior, into) =>
    intercepted(behavior, transform(into as (message: unknown) => unknown), true),
  stoppedWith: (postStop) => asBehavior({ tag: 'stopped', afterwards: postStop }),
  same: asBehavior({ tag: 'same' }),
  unhandled: asBehavior({ tag: 'unhandled' }),
  stopped: asBehavior({ tag: 'stopped', afterwards: undefined }),
  empty: asBehavior({
    tag: 'receive',
    onMessage: () => Behaviors.unhandled,
    onSignal: undefined,
  }),
  ignore: asBehavior({ tag: 'receive', onMessage: () => Behaviors.same, onSignal: undefined }),
}

function intercepted(
  behavior: Behavior<never>,
  interceptor: Interceptor<unknown>,
  transforms = false,
): Behavior<unknown> {
  return asBehavior({ tag: 'intercepted', inner: kindOf(behavior), interceptor, transforms })
}
