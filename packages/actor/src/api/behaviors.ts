import type { ActorContext } from './actor-context.ts'
import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior, Next } from './behavior.ts'
import {
  asBehavior,
  type ErrorClass,
  type Kind,
  kindOf,
  receiveBehavior,
  SAME,
  UNHANDLED,
} from './behavior-kind.ts'
import { logFields, logMessages, monitor, transform } from './built-in-interceptors.ts'
import { wrongType } from '../base/errors.ts'
import { dispatchTo, type HandlerForEachType } from './handlers.ts'
import type { Interceptor } from './interceptor.ts'
import type { Signal } from './signal.ts'
import type { SupervisorStrategy } from './supervision.ts'

/** Handles one message. While a returned promise is pending, later messages wait. */
export type OnMessage<M> = (message: M, context: ActorContext<M>) => Next<M>

/** Handles one signal, and cannot be async. Return `Behaviors.unhandled` for the default handling. */
export type OnSignal<M> = (signal: Signal, context: ActorContext<M>) => Behavior<M>

/** The result of `Behaviors.supervise`. Call `onFailure` to choose the strategy. */
export interface Supervise<in M> {
  /**
   * Applies `strategy` when the behavior throws an error of `errorClass` (default: anything).
   * Wrapped several times, the innermost match decides.
   */
  onFailure(strategy: SupervisorStrategy, errorClass?: ErrorClass): Behavior<M>
}

/** Options for `Behaviors.logMessages`. */
export interface LogMessagesOptions {
  /** The log level. Default `debug`. */
  readonly level?: 'trace' | 'debug' | 'info'
}

/** Options for `Behaviors.withLogFields`. */
export interface LogFieldsOptions<in M> {
  /** Fields added to every line that the actor logs. */
  readonly fixed?: Readonly<Record<string, unknown>>
  /** Returns fields for the lines logged while handling `message`. */
  readonly perMessage?: (message: M) => Record<string, unknown>
}

/**
 * Creates behaviors. A {@link Behavior} handles one message of an actor, and returns the behavior for the next. Start
 * with {@link Behaviors.handle}, or with {@link Behaviors.receive} for one function that takes every message. Wrap it
 * in {@link Behaviors.setup} to use the context when the actor starts.
 *
 * @example
 * ```ts
 * type Command = { type: 'Greet'; name: string; replyTo: ActorRef<string> } | { type: 'Stop' }
 * const greeter = Behaviors.handle<Command>({
 *   Greet: ({ name }) => `Hello, ${name}`, // the result is the reply
 *   Stop: () => Behaviors.stopped,
 * })
 * ```
 */
export const Behaviors: {
  /**
   * Creates a behavior with one handler for each message `type`. A handler's result, awaited if it is a promise, is
   * the reply to the message's `replyTo`. A returned behavior becomes the next one instead, and no reply is sent.
   * Messages of other types are unhandled. `onSignal` is as in {@link Behaviors.receive}.
   *
   * The message type comes from the surrounding `actor<M>`, `EntityType.create<M>` or `Behavior<M>`. Elsewhere, as
   * under {@link Behaviors.supervise}, write `Behaviors.handle<M>`.
   *
   * @example
   * ```ts
   * type Command = { type: 'Add'; amount: number; replyTo: ActorRef<number> } | { type: 'Reset' }
   * const counter = Behaviors.setup<Command>(() => {
   *   let count = 0
   *   return Behaviors.handle({
   *     Add: ({ amount }) => (count += amount),
   *     Reset() {
   *       count = 0
   *     },
   *   })
   * })
   * ```
   */
  handle<M extends { readonly type: string }>(
    handlers: NoInfer<HandlerForEachType<M>>,
    onSignal?: OnSignal<NoInfer<M>>,
  ): Behavior<M>
  /**
   * Prefer {@link Behaviors.handle}, unless the messages have no `type`, or one function should take them all.
   *
   * Creates a behavior that calls `onMessage` for each message, one at a time. The handler returns the next behavior,
   * usually {@link Behaviors.same}. If it is async, later messages wait until it has finished. `onSignal` gets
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
   * Runs `factory` with the {@link ActorContext} when the actor starts, and again after each restart. Create mutable
   * state, timers and subscriptions in it. It must be synchronous; to await something at the start, use
   * {@link Behaviors.withResource}.
   *
   * @example
   * ```ts
   * const counter = Behaviors.setup<{ type: 'Next'; replyTo: ActorRef<number> }>(() => {
   *   let count = 0
   *   return Behaviors.handle({ Next: () => ++count })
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
   * `close` runs after the actor's children have stopped, and after the signal `PostStop` or `PreRestart`. Nested
   * resources close innermost first. Put this behavior around an `orElse` or a `context.delegate`, not inside one.
   *
   * @example
   * ```ts
   * const audit = Behaviors.withResource(
   *   { open: () => open('audit.log', 'a'), close: (file) => file.close() },
   *   (file) =>
   *     Behaviors.handle<{ type: 'Append'; line: string }>({
   *       async Append({ line }) {
   *         await file.write(line)
   *       },
   *     }),
   * )
   * ```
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
   * Chooses a {@link SupervisorStrategy} for when `behavior` throws: the actor resumes, restarts or stops. The failed
   * message is lost in each case.
   *
   * @example
   * ```ts
   * Behaviors.supervise(worker).onFailure(SupervisorStrategy.restart({ limit: 3, withinMs: 60_000 }))
   * ```
   */
  supervise<M>(behavior: Behavior<M>): Supervise<M>
  /**
   * Combines two behaviors: `second` receives whatever `first` leaves unhandled. Each changes independently, and either
   * can stop the actor. To supervise or intercept, wrap the pair.
   */
  orElse<M>(first: Behavior<M>, second: Behavior<M>): Behavior<M>
  /** Wraps `behavior` and its successors in `interceptor`. */
  intercept<M>(behavior: Behavior<M>, interceptor: Interceptor<M>): Behavior<M>
  /** Sends `probe` a copy of each message before `behavior` handles it. */
  monitor<M>(probe: ActorRef<M>, behavior: Behavior<M>): Behavior<M>
  /** Logs each message and signal for debugging. The log includes message contents, even secrets. */
  logMessages<M>(behavior: Behavior<M>, options?: LogMessagesOptions): Behavior<M>
  /**
   * Adds fields to the lines that `behavior` logs through `context.log` (also known as MDC). An async handler that may
   * outlive its timeout should read `const { log } = context` before awaiting, because `context.log` later has another
   * handler's fields.
   */
  withLogFields<M>(behavior: Behavior<M>, options: LogFieldsOptions<M>): Behavior<M>
  /**
   * Converts each message with `transform` before `behavior` receives it. If `transform` throws, the behavior fails.
   * Nesting two such wrappers throws INVALID_BEHAVIOR.
   */
  transformMessages<Outer, const Inner>(
    behavior: Behavior<Inner>,
    transform: (message: Outer) => Inner,
  ): Behavior<Outer>
  /** Stops the actor like `Behaviors.stopped`, and runs `postStop` last. An error from `postStop` is logged. */
  stoppedWith(postStop: () => void): Behavior<unknown>
  /**
   * Return this from a handler to keep the current behavior. A handler of {@link Behaviors.handle} needs it only to
   * send no reply yet. See also {@link Behaviors.stopped}.
   *
   * @example
   * ```ts
   * Behaviors.receive<string>(() => Behaviors.same)
   * ```
   */
  readonly same: Behavior<unknown>
  /** Return this from a handler to keep the behavior, and have the message counted and published as unhandled. */
  readonly unhandled: Behavior<unknown>
  /**
   * Return this from a handler to stop the actor. Its children stop first, and then it gets `PostStop`. Messages
   * in its mailbox become dead letters, so a sharded actor should call `passivate()` instead.
   */
  readonly stopped: Behavior<unknown>
  /** A behavior that treats every message as unhandled. */
  readonly empty: Behavior<unknown>
  /** A behavior that silently discards every message. */
  readonly ignore: Behavior<unknown>
} = {
  handle: (handlers, onSignal) => receiveBehavior(dispatchTo(handlers as never), onSignal),
  receive: receiveBehavior,
  receiveSignal: (onSignal) => receiveBehavior(() => UNHANDLED, onSignal),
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
    withInterceptor(behavior, interceptor as unknown as Interceptor<unknown>),
  monitor: (probe, behavior) => withInterceptor(behavior, monitor(probe as ActorRef<unknown>)),
  logMessages: (behavior, { level = 'debug' } = {}) =>
    withInterceptor(behavior, logMessages(level)),
  withLogFields: (behavior, { fixed = {}, perMessage }) =>
    withInterceptor(
      behavior,
      logFields(fixed, perMessage as ((message: unknown) => object) | undefined),
    ),
  transformMessages: (behavior, into) =>
    withInterceptor(behavior, transform(into as (message: unknown) => unknown), true),
  stoppedWith: (postStop) => asBehavior({ tag: 'stopped', postStop: postStop }),
  same: SAME,
  unhandled: UNHANDLED,
  stopped: asBehavior({ tag: 'stopped', postStop: undefined }),
  empty: receiveBehavior(() => UNHANDLED, undefined),
  ignore: receiveBehavior(() => SAME, undefined),
}

function withInterceptor(
  behavior: Behavior<never>,
  interceptor: Interceptor<unknown>,
  transforms = false,
): Behavior<unknown> {
  return asBehavior({ tag: 'intercepted', inner: kindOf(behavior), interceptor, transforms })
}
