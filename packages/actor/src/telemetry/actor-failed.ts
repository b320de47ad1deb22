import type { ActorRef } from '../actor-ref.ts'
import { type EventKind, eventKind } from '../event-stream.ts'

/** What supervision made of a failure. */
export type FailureDecision = 'Resume' | 'Stop' | 'Restart'

/** An actor has failed. Published for each failure, whoever watches or not; parents see restarts here. */
export interface ActorFailed {
  readonly type: 'ActorFailed'
  readonly ref: ActorRef<never>
  readonly cause: unknown
  readonly decision: FailureDecision
}

/** Subscribe to it on `system.eventStream`. */
export const ActorFailedEvents: EventKind<ActorFailed> = eventKind('ActorFailed')
