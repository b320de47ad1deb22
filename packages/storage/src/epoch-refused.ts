import { type EventKind, eventKind } from '@troupe/actor'

/**
 * A store has rejected an actor, because it knows an owner with a higher epoch. The component that assigns epochs may
 * need to continue above that one.
 */
export interface EpochRefused {
  readonly type: 'EpochRefused'
  /** The rejected actor's path. */
  readonly path: string
  readonly epoch: number
  /** The higher epoch in the store. */
  readonly newer: number
}

/** Published on `system.eventStream` by packages that keep state. */
export const EpochRefusedEvents: EventKind<EpochRefused> = eventKind('EpochRefused')
