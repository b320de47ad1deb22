import type { TestProbe } from '../test-probe.ts'

/** A message to an actor of the app. A sharded entity is named `TYPE/ID`, and any other actor by its path below the guardian. */
export interface SentMessage<M = unknown> {
  /** The node that it has reached. */
  readonly node: string
  /** The actor that sent it. Absent if it was sent from outside any actor, as by the test. */
  readonly from?: string
  /** The actor that it is for. */
  readonly to: string
  /** The message itself, not a copy. For an `entity()` call it is `{ type, args }`, with the method as `type`. */
  readonly message: M
}

/** A message that an actor has received, or that was dropped on its way there. */
export interface ReceivedMessage<M = unknown> extends SentMessage<M> {
  /** When it was received, on the test's clock. */
  readonly at: number
  /** `Failed`: the handler threw. `Dropped`: the test dropped it, or it became a dead letter. */
  readonly outcome: 'Handled' | 'Unhandled' | 'Failed' | 'Dropped'
}

/** A message that `intercept` has stopped in front of its mailbox. */
export interface HeldMessage<M = unknown> extends SentMessage<M> {
  /** Loses the message. Its sender is not told. */
  drop(): void
  /** Lets the message in. Call it twice to duplicate the message. If its node has gone down meanwhile, it is dropped. */
  deliver(): void
}

/** Selects messages. Each field that is given has to match. */
export interface MessageFilter {
  /** The recipient's whole name, or its part before a `/`. */
  readonly to?: string
  /** The same for the sender. */
  readonly from?: string
  /** The message's `type`, the message itself if it is a string, or the method of an `entity()` call. */
  readonly type?: string
  /** The recipient's node. */
  readonly node?: string
}

/** Which messages `diagram` draws. */
export interface DiagramFilter extends MessageFilter {
  /** Only this many of the latest. Default 50. */
  readonly last?: number
  /** Includes the writes of replicated data, to `replicator/KEY`, and their acknowledgements. Default false. */
  readonly writes?: boolean
}

/* oxlint-disable typescript/no-explicit-any -- a test reads the fields of a message without naming its type */
/** Observes and disturbs the messages of the app's actors. The runtime's own messages are left out. */
export interface MessageTools {
  /** Starts a probe on the first running node. Its expectations run the cluster. */
  createProbe<M>(this: void, name?: string): TestProbe<M>
  /** What the actors have received, oldest first. The latest 10,000 messages are kept. */
  messages<M = any>(
    this: void,
    filter?: MessageFilter | ((received: ReceivedMessage<any>) => boolean),
  ): ReceivedMessage<M>[]
  /**
   * Holds the next matching message before it enters its mailbox; later ones overtake it. Call it before that
   * message is sent. Awaiting the result runs virtual time, and fails after a minute with the messages that came
   * instead.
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
  /** The latest messages as a Mermaid sequence diagram. */
  diagram(
    this: void,
    filter?: DiagramFilter | ((received: ReceivedMessage<any>) => boolean),
  ): string
}
