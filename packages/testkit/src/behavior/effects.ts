import type { ActorRef, Behavior, SpawnOptions } from '@troupe/actor'

/**
 * A context call that `BehaviorTestKit` recorded. `M` is the behavior's message type. Effects with a later outcome,
 * such as timers, have methods that trigger it immediately.
 */
export type Effect<M> =
  | Spawned
  | SpawnedAnonymous
  | Stopped
  | Watched
  | WatchedWith<M>
  | Unwatched
  | TimerScheduled<M>
  | TimerCancelled
  | AllTimersCancelled
  | ReceiveTimeoutSet<M>
  | ReceiveTimeoutCancelled
  | Scheduled
  | MessageAdapterCreated
  | AskInitiated
  | PipeToSelfInitiated
  | Stashed<M>
  | Unstashed<M>
  | StashCleared
  | Failed

/** The `type` of an effect. */
export type EffectType = Effect<never>['type']

/** The effect whose `type` is `T`. */
export type EffectOf<M, T extends EffectType> = Extract<Effect<M>, { readonly type: T }>

/** A child with a name was started. It does not run; see `childInbox` and `childKit`. */
export type Spawned = { readonly type: 'Spawned' } & SpawnedChild

/** A child was spawned with a generated name. */
export type SpawnedAnonymous = { readonly type: 'SpawnedAnonymous' } & SpawnedChild

/** A spawned child and its spawn arguments. */
export interface SpawnedChild {
  /** The child's name. */
  readonly name: string
  /** The child's address. */
  readonly ref: ActorRef<never>
  /** The child's initial behavior. */
  readonly behavior: Behavior<never>
  /** The spawn options, if any. */
  readonly options: SpawnOptions<never> | undefined
}

/** Records a `context.stop` call. */
export type Stopped = {
  readonly type: 'Stopped'
  /** The stopped child. */
  readonly ref: ActorRef<never>
}

/** Records a `context.watch` call. */
export type Watched = {
  readonly type: 'Watched'
  /** The watched actor. */
  readonly ref: ActorRef<never>
}

/** Records a `context.watchWith` call. */
export type WatchedWith<M> = {
  readonly type: 'WatchedWith'
  /** The watched actor. */
  readonly ref: ActorRef<never>
  /** The message delivered instead of `Terminated`. */
  readonly message: M
}

/** Records a `context.unwatch` call. */
export type Unwatched = {
  readonly type: 'Unwatched'
  /** The formerly watched actor. */
  readonly ref: ActorRef<never>
}

/** Whether and how a timer repeats. */
export type TimerMode = 'Single' | 'FixedDelay' | 'FixedRate'

/** A timer was started. Trigger it with `fire` or `kit.advance`. */
export type TimerScheduled<M> = {
  readonly type: 'TimerScheduled'
  /** The timer's identifying key. */
  readonly key: string
  /** The message to deliver. */
  readonly message: M
  /** How the timer repeats. */
  readonly mode: TimerMode
  /** The interval, or a single timer's delay, in milliseconds. */
  readonly delayMs: number
  /** Milliseconds until the first delivery. */
  readonly initialDelayMs: number
  /** Whether a timer with this key was already active. */
  readonly replaced: boolean
} & Fires

/** Records a `timers.cancel` call, even for an unknown key. */
export type TimerCancelled = {
  readonly type: 'TimerCancelled'
  /** The timer's key. */
  readonly key: string
}

/** Records a `timers.cancelAll` call. */
export type AllTimersCancelled = { readonly type: 'AllTimersCancelled' }

/** Records a `context.setReceiveTimeout` call. */
export type ReceiveTimeoutSet<M> = {
  readonly type: 'ReceiveTimeoutSet'
  /** The idle timeout in milliseconds. */
  readonly delayMs: number
  /** The message delivered on timeout. */
  readonly message: M
} & Fires

/** Records a `context.cancelReceiveTimeout` call. */
export type ReceiveTimeoutCancelled = { readonly type: 'ReceiveTimeoutCancelled' }

/** Records a `context.scheduleOnce` call. */
export type Scheduled = {
  readonly type: 'Scheduled'
  /** The delay in milliseconds. */
  readonly delayMs: number
  /** The recipient. */
  readonly target: ActorRef<never>
  /** The message to deliver. */
  readonly message: unknown
} & Fires

/** An effect whose timer the test can fire. */
export interface Fires {
  /**
   * Advances to the deadline, fires the timer, and runs the behavior on any resulting message. Fails if the timer is
   * inactive.
   */
  fire(): void
}

/** Records a `context.messageAdapter` call. Messages sent to `ref` appear, adapted, in `kit.selfInbox`. */
export type MessageAdapterCreated = {
  readonly type: 'MessageAdapterCreated'
  /** The adapter's address. */
  readonly ref: ActorRef<never>
}

/**
 * Records a `context.ask` call. The request is in the target's inbox. Reply with `respond`, or through the request's
 * reply address, which queues the result in `kit.selfInbox`. Only the first reply counts.
 */
export type AskInitiated = {
  readonly type: 'AskInitiated'
  /** The request's recipient. */
  readonly target: unknown
  /** The request, including its reply address. */
  readonly question: unknown
  /** The ask's timeout in milliseconds. */
  readonly timeoutMs: number
  /** Replies, and runs the behavior on the result of `onReply`. */
  respond(reply: unknown): void
  /** Fails the ask with ASK_TIMED_OUT, and runs the behavior on the result of `onError`. */
  timeout(): void
  /** Fails the ask with `error`. */
  fail(error: unknown): void
}

/**
 * Records a `context.pipeToSelf` call. Supply the outcome with `succeed` or `fail`. If the promise settles first, its
 * outcome waits in `kit.selfInbox`.
 */
export type PipeToSelfInitiated = {
  readonly type: 'PipeToSelfInitiated'
  /** The piped promise. */
  readonly promise: Promise<unknown>
  /** Runs the behavior on `onValue(value)`. */
  succeed(value: unknown): void
  /** Runs the behavior on `onError(error)`. */
  fail(error: unknown): void
}

/** A message was put into the stash. */
export type Stashed<M> = {
  readonly type: 'Stashed'
  /** The stashed message. */
  readonly message: M
}

/** The behavior or a restart unstashed messages. They are handled next, in the same run. */
export type Unstashed<M> = {
  readonly type: 'Unstashed'
  /** The unstashed messages, in handling order. */
  readonly messages: readonly M[]
}

/** The stash was cleared, and its messages became dead letters. */
export type StashCleared = { readonly type: 'StashCleared' }

/** The behavior failed, and supervision kept the actor alive. Fatal failures are rethrown to the test instead. */
export type Failed = {
  readonly type: 'Failed'
  /** The thrown error or rejection reason. */
  readonly cause: unknown
  /** The supervisor's decision. */
  readonly decision: 'Resume' | 'Restart'
}
