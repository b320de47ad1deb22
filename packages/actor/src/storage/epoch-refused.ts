import { type EventKind, eventKind } from '../event-stream.ts'

/**
 * A store has refused an actor, because it knows an owner with a higher epoch. For whoever gives epochs
 * out: they may have to go on from there.
 */
export interface EpochRefused {
  readonly type: 'EpochRefused'
  /** Of the actor that was refused. */
  readonly path: string
  readonly epoch: number
  /** The one that the store knows. */
  readonly newer: number
}

/** Published on `system.eventStream` by packages that keep state. */
export const EpochRefusedEvents: EventKind<EpochRefused> = eventKind('EpochRefused')
