import type { ActorRef, AskOptions } from './actor-ref.ts'
import type { ActorSystem } from './actor-system.ts'
import type { Behavior, Next, SpawnOptions } from './behavior.ts'
import type { Logger } from './logger.ts'
import type { StashBuffer } from './stash.ts'
import type { TimerScheduler } from './timers.ts'

/**
 * An actor's access to its own ref, timers, children, logger and system. Handlers get it as their second argument,
 * and `Behaviors.setup` as its first. Use it only while one of them runs, which for an async handler lasts until
 * its promise settles. Elsewhere it throws OUTSIDE_OF_TURN.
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
   * Starts a child. Its name must be unique among the children, those still stopping included (NAME_TAKEN);
   * without a name it gets one (`$a`, `$b`, …).
   */
  spawn<C>(behavior: Behavior<C>, name?: string, options?: SpawnOptions<NoInfer<C>>): ActorRef<C>
  /** Stops a child before its next message, without waiting for an async handler. Other actors cannot be stopped from outside (NOT_A_CHILD). */
  stop(child: ActorRef<never>): void
  /** The children, those still stopping included. */
  readonly children: readonly ActorRef<never>[]
  /** The child of that name, also while it is stopping; undefined when there is none. */
  child(name: string): ActorRef<never> | undefined

  /** Asks for one `Terminated` (or `ChildFailed`) when `ref` stops; at once if it already has. Throws NOT_WATCHABLE for a sharded actor's ref. */
  watch(ref: ActorRef<never>): void
  /**
   * The same with a message of our own protocol instead of the signal. Again with a message that says the
   * same changes nothing; with another one it throws WATCHED_OTHERWISE.
   */
  watchWith(ref: ActorRef<never>, message: M): void
  /** Afterwards nothing of `ref` is heard, even if its end was already in the mailbox. */
  unwatch(ref: ActorRef<never>): void

  /** Sends this actor messages after a delay. All its timers end when it stops or restarts. */
  readonly timers: TimerScheduler<M>
  /**
   * Sends ourselves `message` whenever nothing else was handled for `delayMs` (> 0), again and again.
   * Each message and signal starts the wait anew, except messages that `ignoring` picks. Ends with
   * `cancelReceiveTimeout`, a restart, or the actor; a new one replaces it. One that is out of date
   * by the time its turn comes is not delivered.
   */
  setReceiveTimeout(delayMs: number, message: M, options?: ReceiveTimeoutOptions<M>): void
  /** Afterwards no receive timeout is delivered, even if one waits in the mailbox. */
  cancelReceiveTimeout(): void
  /** The stash of this actor, of which there is one, with room for `capacity` messages: the last call counts. */
  stash(capacity: number): StashBuffer<M>

  /**
   * An address for foreign replies: `adapt` turns each into a message of ours, in our own turn.
   * Make one per foreign protocol and keep it; it lives as long as the actor. When an adapter from a
   * restarted `setup` subscribes to a topic, key or service, that replaces its predecessor's subscription.
   */
  messageAdapter<R>(adapt: (reply: R) => M): ActorRef<R>
  /**
   * Asks another actor. `onReply` turns the reply, `onError` the failure (ASK_TIMED_OUT, …), into a
   * message of ours, in our own turn.
   */
  ask<const T, Reply = never>(
    target: Askable<T>,
    create: (replyTo: ActorRef<Reply>) => T,
    options: AskOptions,
    onReply: (reply: Reply) => M,
    onError: (error: unknown) => M,
  ): undefined
  /**
   * Sends this actor a message when `promise` settles: the result of `onValue` or of `onError`. Unlike an `await`
   * in the handler, it lets the actor handle other messages meanwhile. Both functions run as part of the actor, so
   * they may use its state.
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
   * Handles `message` with `behavior` instead of the current one, and returns what comes next. A
   * behavior that stays the same stands for itself then.
   */
  delegate(behavior: Behavior<M>, message: M): Next<M>
  /** Sends `message` to `target` after `delayMs`, whatever becomes of this actor meanwhile. */
  scheduleOnce<T>(delayMs: number, target: ActorRef<T>, message: NoInfer<T>): void
}

/** How `setReceiveTimeout` counts. */
export interface ReceiveTimeoutOptions<in M> {
  /** Messages that do not count as a sign of life. Default: none. */
  readonly ignoring?: (message: M) => boolean
}

/** What can be asked: refs of actors and of entities alike. */
export interface Askable<in T> {
  /** As `ActorRef.ask`: rejects when no reply came within `timeoutMs`. */
  // A property, as `tell` of `ActorRef` and for the same reason.
  readonly ask: <Reply = never>(
    create: (replyTo: ActorRef<Reply>) => T,
    options: AskOptions,
  ) => Promise<Reply>
}
