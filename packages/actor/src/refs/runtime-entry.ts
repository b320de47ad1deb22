import type { ActorRef } from './actor-ref.ts'

/**
 * `Stop` stops the actor after all earlier entries. `Observed` is a user message with an observer's context. `Signal`
 * is a signal from the actor to itself. `Last` is a message that bypasses the mailbox's capacity.
 */
export type RuntimeEntryType =
  | 'Timer'
  | 'Terminated'
  | 'Adapted'
  | 'ReceiveTimeout'
  | 'Observed'
  | 'Signal'
  | 'Last'
  | 'Stop'

/** Decides whether a message may be handled, at the moment it is dequeued. */
export interface Gate {
  /** Returns true to withhold the message. The gate later requeues or drops it. */
  withholds(message: RuntimeEntry, cell: ActorRef<unknown>): boolean
}

/** A runtime mailbox entry, such as a timer or wrapped message, that is processed in order with user messages. */
export class RuntimeEntry {
  readonly type: RuntimeEntryType
  /** Depending on `type`: the timer, watch, adapter function or optional gate. */
  subject: unknown
  /** Depending on `type`: the signal, value to adapt, or message. */
  readonly value: unknown
  /** The observer's context, such as a trace. */
  readonly carried: unknown
  /** The message that this entry delivered, kept for error reports. */
  deliveredMessage: unknown = undefined

  constructor(type: RuntimeEntryType, subject?: unknown, value?: unknown, carried?: unknown) {
    this.type = type
    this.subject = subject
    this.value = value
    this.carried = carried
  }
}

/** The outcome of a `pipeToSelf` or `context.ask`. A full mailbox takes it, because the actor waits for it. */
export class PipedResult extends RuntimeEntry {}

/** Returns the message that a processed mailbox entry delivered. */
export function deliveredMessageOf(taken: unknown): unknown {
  return taken instanceof RuntimeEntry ? taken.deliveredMessage : taken
}

/** Returns true for a user message, even if wrapped, and false for a runtime entry. */
export function isUserMessage(entry: unknown): boolean {
  return !(entry instanceof RuntimeEntry) || entry.type === 'Observed' || entry.type === 'Adapted'
}

/** Unwraps an entry to the message as sent. */
export function messageOf(entry: unknown): unknown {
  return entry instanceof RuntimeEntry ? entry.value : entry
}

export function countObservedEntries(entries: readonly unknown[]): number {
  let count = 0
  for (const entry of entries) {
    if (entry instanceof RuntimeEntry && entry.type === 'Observed') count++
  }
  return count
}
