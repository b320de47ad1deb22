import type { ActorRef } from '../refs/actor-ref.ts'
import { type EventKind, eventKind } from './event-stream.ts'

/** A supervisor's response to a failure. */
export type FailureDecision = 'Resume' | 'Stop' | 'Restart'

/** Published for every actor failure, whether or not the actor is watched. Parents can use it to observe restarts. */
export interface ActorFailed {
  readonly type: 'ActorFailed'
  readonly ref: ActorRef<never>
  readonly cause: unknown
  readonly decision: FailureDecision
}

/** The event kind for actor failures on `system.eventStream`. */
export const ActorFailedEvents: EventKind<ActorFailed> = eventKind('ActorFailed')
