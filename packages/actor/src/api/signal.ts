import type { ActorRef } from '../refs/actor-ref.ts'

/** A lifecycle event of an actor, or of one that it watches. Signals have a separate handler from messages. */
export type Signal = PostStop | PreRestart | Terminated | ChildFailed | MessageAdaptionFailure

/** The last signal of an actor, after all its children have terminated. */
export type PostStop = { readonly type: 'PostStop' }

/** Sent to the behavior that failed, before a fresh one takes its place. */
export type PreRestart = { readonly type: 'PreRestart' }

/**
 * A watched actor has stopped, or its node was removed from the cluster. Comes after every message
 * the actor sent before. An actor that watches and does not handle this signal stops (death pact).
 */
export type Terminated = {
  readonly type: 'Terminated'
  /** The stopped actor. */
  readonly ref: ActorRef<never>
}

/** A watched child has stopped because it failed. If this is unhandled, the parent receives `Terminated` instead. */
export type ChildFailed = {
  readonly type: 'ChildFailed'
  /** The failed child. */
  readonly ref: ActorRef<never>
  /** The child's error. */
  readonly cause: unknown
}

/** The function of a message adapter threw. Unhandled, it counts as a failure of the actor. */
export type MessageAdaptionFailure = {
  readonly type: 'MessageAdaptionFailure'
  /** The adapter's error. */
  readonly cause: unknown
}
