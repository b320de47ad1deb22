import type { ActorRef } from '../actor-ref.ts'

/**
 * `Stop` ends the actor after everything that came before it. `Observed` is a message of a user with
 * what an observer sent along. `Signal` is one that a behavior sends itself, `Last` a message that has
 * to arrive even if the mailbox is full.
 */
export type SpecialType =
  | 'Timer'
  | 'Terminated'
  | 'Adapted'
  | 'Silence'
  | 'Observed'
  | 'Signal'
  | 'Last'
  | 'Stop'

/** Decides anew, when the turn of a message has come, whether it may be handled. */
export interface Gate {
  /** True when it keeps the message for now: it gives it back to its cell later, or drops it. */
  keeps(message: Special, cell: ActorRef<unknown>): boolean
}

/**
 * What lies in a mailbox among the messages of users without being one: it has to wait its turn
 * there, and is opened when the turn comes.
 */
export class Special {
  readonly type: SpecialType
  /** The timer; the watched ref; the function that makes our message; the gate, if there is one. */
  subject: unknown
  /** The signal; the foreign value; the message. */
  readonly value: unknown
  /** What an observer sent along. */
  readonly carried: unknown
  /** The message that came out when it was opened, for those who report on it. */
  opened: unknown = undefined

  constructor(type: SpecialType, subject?: unknown, value?: unknown, carried?: unknown) {
    this.type = type
    this.subject = subject
    this.value = value
    this.carried = carried
  }
}

/** The outcome of a `pipeToSelf` or `context.ask`. A full mailbox takes it, because the actor waits for it. */
export class OwnResult extends Special {}

/** The message that came out of `taken`, which may be one or contain one. */
export function messageIn(taken: unknown): unknown {
  return taken instanceof Special ? taken.opened : taken
}

/** True for what somebody told the actor; false for what the runtime put among it. */
export function isTold(entry: unknown): boolean {
  return !(entry instanceof Special) || entry.type === 'Observed' || entry.type === 'Adapted'
}

/** What was told, as the sender told it. */
export function untold(entry: unknown): unknown {
  return entry instanceof Special ? entry.value : entry
}

/** How many of them came from a stash with what an observer sent along. */
export function observedAmong(entries: readonly unknown[]): number {
  let count = 0
  for (const entry of entries) {
    if (entry instanceof Special && entry.type === 'Observed') count++
  }
  return count
}
