import type { TestProbe } from '../test-probe.ts'

/** A message to an actor of the app. A sharded entity is named `TYPE/ID`, and any other actor by its path below the guardian. */
export interface SentMessage<M = unknown> {
  /** The recipient's node. */
  readonly node: string
  /** The sender's name. Absent for senders outside any actor, such as the test. */
  readonly from?: string
  /** The recipient's name. */
  readonly to: string
  /** The message itself, not a copy. For an `entity()` call it is `{ type, args }`, with the method as `type`. */
  readonly message: M
}

/** A message that an actor has received, or that was dropped on its way there. */
export interface ReceivedMessage<M = unknown> extends SentMessage<M> {
  /** The time of receipt, in milliseconds on the test's clock. */
  readonly at: number
  /** `Failed`: the handler threw. `Dropped`: the test dropped it, or it became a dead letter. */
  readonly outcome: 'Handled' | 'Unhandled' | 'Failed' | 'Dropped'
}

/** A message that `intercept` holds before it enters the mailbox. */
export interface HeldMessage<M = unknown> extends SentMessage<M> {
  /** Drops the message without notifying its sender. */
  drop(): void
  /** Delivers the message, unless the recipient's node has gone down. Call twice to duplicate it. */
  deliver(): void
}

/** Selects messages. Each field that is given has to match. */
export interface MessageFilter {
  /** The recipient's whole name, or its part before a `/`. */
  readonly to?: string
  /** The sender's whole name, or its part before a `/`. */
  readonly from?: string
  /** The message's `type`, the message itself if it is a string, or the method of an `entity()` call. */
  readonly type?: string
  /** The recipient's node. */
  readonly node?: string
}

/** Which messages `diagram` draws. */
export interface DiagramFilter extends MessageFilter {
  /** How many recent messages to draw. Default 50. */
  readonly last?: number
  /** Includes the writes of replicated data, to `replicator/KEY`, and their acknowledgements. Default false. */
  readonly writes?: boolean
}

/* oxlint-disable typescript/no-explicit-any -- a test reads the fields of a message without naming its type */
/** Observes and intercepts the app's messages, excluding the runtime's own. */
export interface MessageTools {
  /** Starts a probe on the first running node. Its expectations advance virtual time. */
  createProbe<M>(this: void, name?: string): TestProbe<M>
  /** Returns the received messages, oldest first. The latest 10,000 are kept. */
  messages<M = any>(
    this: void,
    filter?: MessageFilter | ((received: ReceivedMessage<any>) => boolean),
  ): ReceivedMessage<M>[]
  /**
   * Holds the next matching message before it enters its mailbox; later ones overtake it. Call it before that
   * message is sent. Awaiting the result runs virtual time, and fails after a minute with the messages that came
   * instead. If nothing awaits it, a filter that matches in no run fails the test at its end.
   *
   * @example
   * ```ts
   * const next = t.intercept({ to: 'mailer', type: 'Send' })
   * mailer.tell({ type: 'Send', to: 'ann@example.com' })
   * const held = await next
   * held.drop() // or held.deliver()
   * ```
   */
  intercept<M = any>(
    this: void,
    filter: MessageFilter | ((sent: SentMessage<any>) => boolean),
  ): Promise<HeldMessage<M>>
  /** Renders the latest messages as a Mermaid sequence diagram. */
  diagram(
    this: void,
    filter?: DiagramFilter | ((received: ReceivedMessage<any>) => boolean),
  ): string
}
