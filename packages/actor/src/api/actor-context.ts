import type { ActorRef, AskOptions } from '../refs/actor-ref.ts'
import type { ActorSystem } from './actor-system.ts'
import type { Behavior, Next, SpawnOptions } from './behavior.ts'
import type { Logger } from '../base/logger.ts'
import type { StashBuffer } from './stash.ts'
import type { TimerScheduler } from './timers.ts'

/**
 * An actor's access to its own ref, timers, children, logger and system. Handlers of {@link Behaviors.handle} get it
 * as their second argument, and {@link Behaviors.setup} as its first. Use it only while one of them runs, which for an
 * async handler lasts until its promise settles. Elsewhere, most methods throw OUTSIDE_OF_TURN.
 *
 * @example
 * ```ts
 * Behaviors.handle<{ type: 'Greet'; name: string }>({
 *   Greet({ name }, context) {
 *     context.log.info({ name }, 'greeted')
 *   },
 * })
 * ```
 */
export interface ActorContext<in M> {
  /** The ref of this actor. Put it in a message as `replyTo` to get the reply in this actor's mailbox. */
  readonly self: ActorRef<M>
  /** The system this actor lives in. */
  readonly system: ActorSystem
  /** Logs with the actor's path. */
  readonly log: Logger
  /** Names the logger: its lines get a field `logger`. */
  setLoggerName(name: string): void

  /**
   * Starts a child, and returns its {@link ActorRef}. The name must be unique among the children, including those still
   * stopping (NAME_TAKEN). By default it is generated (`$a`, `$b`, …). See also {@link stop} and {@link watch}.
   *
   * @example
   * ```ts
   * const child = context.spawn(worker, 'worker')
   * ```
   */
  spawn<C>(behavior: Behavior<C>, name?: string, options?: SpawnOptions<NoInfer<C>>): ActorRef<C>
  /** Stops a child before its next message, without waiting for an async handler. Other actors cannot be stopped from outside (NOT_A_CHILD). */
  stop(child: ActorRef<never>): void
  /** The children, those still stopping included. */
  readonly children: readonly ActorRef<never>[]
  /** Returns the child with this name, even while it is stopping, or undefined. */
  child(name: string): ActorRef<never> | undefined

  /**
   * Subscribes to one `Terminated` (or `ChildFailed`) signal, sent when `ref` stops, or at once if it already has.
   * Throws NOT_WATCHABLE for a sharded actor's ref.
   */
  watch(ref: ActorRef<never>): void
  /**
   * Watches `ref`, but delivers `message` instead of a signal. Repeating the call with an equal message does nothing; a
   * different message throws WATCHED_OTHERWISE.
   */
  watchWith(ref: ActorRef<never>, message: M): void
  /** Stops watching `ref`, and discards its termination notice if that is already queued. */
  unwatch(ref: ActorRef<never>): void

  /**
   * Sends this actor messages after a delay. All its timers end when it stops or restarts. See {@link TimerScheduler}.
   *
   * @example
   * ```ts
   * context.timers.startSingleTimer('close', { type: 'Close' }, 500)
   * ```
   */
  readonly timers: TimerScheduler<M>
  /**
   * Sends this actor `message` each time it has been idle for `delayMs` (> 0). Every message and signal resets the
   * timeout, except messages that match `ignoring`. It lasts until `cancelReceiveTimeout`, a restart, a stop or the
   * next call. A queued timeout that has become stale is not delivered.
   */
  setReceiveTimeout(delayMs: number, message: M, options?: ReceiveTimeoutOptions<M>): void
  /** Cancels the receive timeout, even if its message is already queued. */
  cancelReceiveTimeout(): void
  /**
   * Returns this actor's single {@link StashBuffer}, which holds messages for later. Each call sets its `capacity`.
   *
   * @example
   * ```ts
   * context.stash(100).stash(message)
   * ```
   */
  stash(capacity: number): StashBuffer<M>

  /**
   * Creates a ref that accepts another protocol's replies. `adapt` converts each to this actor's message type, in this
   * actor's turn. Create one per protocol and keep it; it lives as long as the actor. When an adapter from a restarted
   * `setup` subscribes to a topic, key or service, that replaces its predecessor's subscription.
   *
   * After a restart, replies still reach the old adapter. Its subscription continues if the new `setup` does not repeat
   * it, or if a message handler created the adapter.
   */
  messageAdapter<R>(adapt: (reply: R) => M): ActorRef<R>
  /**
   * Sends a request, and delivers the outcome to this actor as a message. `onReply` converts the reply, and `onError` a
   * failure such as ASK_TIMED_OUT, in this actor's turn. To await the reply instead, use {@link request}.
   *
   * @example
   * ```ts
   * context.ask(
   *   campaign,
   *   (replyTo: ActorRef<number>) => ({ type: 'Bid', replyTo }),
   *   { timeoutMs: 500 },
   *   (cents) => ({ type: 'Loaded', cents }),
   *   (error) => ({ type: 'Failed', reason: String(error) }),
   * )
   * ```
   */
  ask<const T, Reply = never>(
    target: Askable<T>,
    create: (replyTo: ActorRef<Reply>) => T,
    options: AskOptions,
    onReply: (reply: Reply) => M,
    onError: (error: unknown) => M,
  ): undefined
  /**
   * Sends this actor a message when `promise` settles: the result of `onValue` or of `onError`. Unlike an `await` in
   * the handler, it lets the actor handle other messages meanwhile. Both functions run as part of the actor, so they
   * may use its state. For an actor's reply, use {@link ask}.
   *
   * @example
   * ```ts
   * context.pipeToSelf(
   *   loadPrice(),
   *   (cents) => ({ type: 'Loaded', cents }),
   *   (error) => ({ type: 'Failed', reason: String(error) }),
   * )
   * ```
   */
  pipeToSelf<T>(promise: Promise<T>, onValue: (value: T) => M, onError: (error: unknown) => M): void
  /**
   * Handles `message` with `behavior` instead of the current one, and returns the next behavior. A result of
   * `Behaviors.same` is replaced by `behavior`.
   */
  delegate(behavior: Behavior<M>, message: M): Next<M>
  /** Sends `message` to `target` after `delayMs`, even if this actor stops meanwhile. */
  scheduleOnce<T>(delayMs: number, target: ActorRef<T>, message: NoInfer<T>): void
}

/** Options for `setReceiveTimeout`. */
export interface ReceiveTimeoutOptions<in M> {
  /** Selects messages that do not reset the timeout. Default: none. */
  readonly ignoring?: (message: M) => boolean
}

/** A ref that supports `ask`: an actor's or an entity's. */
export interface Askable<in T> {
  /** Sends a request, like `ActorRef.ask`. Rejects if no reply arrives within `timeoutMs`. */
  // Declared as a property, because TypeScript checks method parameters only bivariantly.
  readonly ask: <Reply = never>(
    create: (replyTo: ActorRef<Reply>) => T,
    options: AskOptions,
  ) => Promise<Reply>
}
