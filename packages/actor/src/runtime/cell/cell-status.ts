import { ActorError } from '../../base/errors.ts'

/** The cell accepts messages, and is not queued at the dispatcher. */
export const IDLE = 0
/** Queued at the dispatcher, or running. */
export const READY = 1
/** User messages are suspended (see `extras.suspension`), and the cell is not queued. */
export const HELD = 2
/** User messages are suspended, but the cell is queued or running for a system message. */
export const HELD_READY = 3
export const DEAD = 4

/** The handler of a cell until its initial behavior runs, and between a failure and the restart. */
export function NOT_STARTED(): never {
  throw new ActorError(
    'INTERNAL_ERROR',
    'broken invariant: an actor without a behavior takes no messages',
  )
}
