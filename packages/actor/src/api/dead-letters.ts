import type { ActorRef } from '../refs/actor-ref.ts'
import { type EventKind, eventKind, type EventStream } from './event-stream.ts'
import { notifyAskerOfLoss, Undelivered } from '../refs/undelivered.ts'
import type { Logger } from '../base/logger.ts'
import type { Clock } from '../platform/platform.ts'

/** Why a message was not delivered. Other packages add their own reasons. */
export type DropReason =
  | 'ActorStopped'
  | 'AdaptedToNothing'
  | 'LateReply'
  | 'MailboxFull'
  | 'NoRoutees'
  | 'NoSubscribers'
  | 'NoSuchActor'
  | 'NotSerializable'
  | 'ServiceNotLocal'
  | 'SpawnRefused'
  | 'StashCleared'
  | 'StashFull'
  | 'SystemTerminated'
  | 'UndefinedMessage'
  | (string & {})

/** An undelivered message. It is published on the event stream, counted, and logged with a rate limit. */
export interface DeadLetter {
  readonly type: 'DeadLetter'
  /** The original message, not a copy. */
  readonly message: unknown
  /** The intended recipient. */
  readonly recipient: ActorRef<never>
  /** Why delivery failed. */
  readonly reason: DropReason
}

/** A message that its receiver left unhandled. It is published on the event stream and counted. */
export interface UnhandledMessage {
  readonly type: 'UnhandledMessage'
  /** The original message, not a copy. */
  readonly message: unknown
  /** The actor that returned `Behaviors.unhandled`. */
  readonly recipient: ActorRef<never>
}

/** The event kind for dead letters on `system.eventStream`. */
export const DeadLetterEvents: EventKind<DeadLetter> = eventKind('DeadLetter')
/** The event kind for unhandled messages on `system.eventStream`. */
export const UnhandledMessageEvents: EventKind<UnhandledMessage> = eventKind('UnhandledMessage')
/** The event kind for harmless dead letters; see `SUPPRESS_DEAD_LETTER`. */
export const SuppressedDeadLetterEvents: EventKind<DeadLetter> = eventKind('SuppressedDeadLetter')

/**
 * Marks a message whose loss need not be reported, such as a heartbeat. Its loss counts under `deadLetters.suppressed`.
 * Write it as `{ type: 'Tick', [SUPPRESS_DEAD_LETTER]: true }`. The mark is not sent to other nodes.
 */
export const SUPPRESS_DEAD_LETTER: unique symbol = Symbol('suppress dead letter')

/** The `ActorSettings` that control dead letter logging. */
export interface DeadLetterLogging {
  /** How many dead letters are logged before logging pauses. */
  readonly deadLettersLoggedMax: number
  /** How long logging pauses, in milliseconds. */
  readonly deadLettersQuietMs: number
  readonly deadLettersLoggedInShutdown: boolean
}

/**
 * Counts undelivered messages by reason, and publishes them. By default, the first ten are logged. Logging then pauses
 * for five minutes, except for the first message of each type, and reports how many it omitted. During a shutdown, dead
 * letters are expected and not logged.
 *
 * A dropped request fails its ask immediately, unless another actor may still reply.
 *
 * This class never throws, retains no message, and reads only a message's type and reply ref.
 */
export class DeadLetters {
  /** Set by a message tracer. @internal */
  onDrop: ((message: unknown, recipient: ActorRef<never>, reason: string) => void) | undefined
  readonly #eventStream: EventStream
  readonly #log: Logger
  readonly #clock: Clock
  readonly #logSettings: DeadLetterLogging
  readonly #isShuttingDown: () => boolean
  readonly #forgetAttempt: ((message: unknown) => void) | undefined
  readonly #counts = new Map<string, number>()
  readonly #suppressedCounts = new Map<string, number>()
  /** The published `DeadLetter` events. Losing one of them must not publish another. */
  readonly #publishedLetters = new WeakSet<DeadLetter>()
  #isPublishing = false
  /** The message types dropped in the current logging period. */
  readonly #seenTypes = new Set<string>()
  #loggedCount = 0
  #unloggedCount = 0
  #logPausedUntil = 0

  /** @internal */
  constructor(
    events: EventStream,
    log: Logger,
    clock: Clock,
    logging: DeadLetterLogging,
    isShuttingDown: () => boolean,
    forget?: (message: unknown) => void,
  ) {
    this.#forgetAttempt = forget
    this.#eventStream = events
    this.#log = log
    this.#clock = clock
    this.#logSettings = logging
    this.#isShuttingDown = isShuttingDown
  }

  /** How many messages were dropped so far, by reason, without those that are suppressed. */
  get counts(): ReadonlyMap<DropReason, number> {
    return this.#counts
  }

  /** The sum of `counts`. */
  get total(): number {
    return sum(this.#counts)
  }

  /** The number of suppressed dead letters, by reason. */
  get suppressed(): ReadonlyMap<DropReason, number> {
    return this.#suppressedCounts
  }

  /**
   * Records that `message` did not reach `recipient`. `reason` must come from a small fixed set: beyond 100 reasons,
   * further ones count as `OtherReasons`.
   */
  drop(message: unknown, recipient: ActorRef<never>, reason: DropReason): void {
    if (isSuppressed(message) || this.#publishedLetters.has(message as DeadLetter)) {
      this.suppress(message, recipient, reason)
      return
    }
    countReason(this.#counts, reason)
    this.#forgetAttempt?.(message)
    this.onDrop?.(message, recipient, reason)
    this.#publish(DeadLetterEvents, message, recipient, reason)
    this.#logRateLimited(message, recipient, reason)
    notifyAskerOfLoss(message, recipient, reason)
  }

  /** Records a harmless loss, which is counted separately and never logged. */
  suppress(message: unknown, recipient: ActorRef<never>, reason: DropReason): void {
    countReason(this.#suppressedCounts, reason)
    this.#forgetAttempt?.(message)
    if (!this.#publishedLetters.has(message as DeadLetter)) {
      this.#publish(SuppressedDeadLetterEvents, message, recipient, reason)
    }
  }

  #publish(
    kind: EventKind<DeadLetter>,
    message: unknown,
    recipient: ActorRef<never>,
    reason: DropReason,
  ): void {
    // Avoid recursion when a subscriber's full mailbox drops the event itself.
    if (this.#isPublishing || this.#eventStream.subscriberCount(kind) === 0) return
    const letter: DeadLetter = { type: 'DeadLetter', message, recipient, reason }
    this.#publishedLetters.add(letter)
    this.#isPublishing = true
    this.#eventStream.publish(kind, letter)
    this.#isPublishing = false
  }

  /**
   * Records a message type, and returns whether it is new. Types beyond TYPES_MAX count as seen, which bounds memory.
   */
  #addTypeIfNew(messageType: string): boolean {
    if (this.#seenTypes.has(messageType) || this.#seenTypes.size >= TYPES_MAX) return false
    this.#seenTypes.add(messageType)
    return true
  }

  #logRateLimited(message: unknown, recipient: ActorRef<never>, reason: DropReason): void {
    const { deadLettersLoggedMax, deadLettersQuietMs, deadLettersLoggedInShutdown } =
      this.#logSettings
    const now = this.#clock.monotonicMs()
    if (this.#loggedCount >= deadLettersLoggedMax && now >= this.#logPausedUntil) {
      this.#loggedCount = 0
      this.#seenTypes.clear()
    }
    const messageType = typeOf(message)
    // A flood of one message type, as after a crash, must not hide other types.
    const isFirst = this.#addTypeIfNew(messageType) && deadLettersLoggedMax > 0
    const isQuiet = this.#loggedCount >= deadLettersLoggedMax && !isFirst
    if (isQuiet || (!deadLettersLoggedInShutdown && this.#isShuttingDown())) {
      this.#unloggedCount++
      return
    }
    const isLast = ++this.#loggedCount === deadLettersLoggedMax
    if (isLast) this.#logPausedUntil = now + deadLettersQuietMs
    const fields = {
      recipient: recipient.path,
      messageType,
      reason,
      ...(this.#unloggedCount > 0 ? { unlogged: this.#unloggedCount } : {}),
      ...(isLast ? { quietMs: deadLettersQuietMs } : {}),
    }
    this.#unloggedCount = 0
    this.#log.info(fields, 'dead letter')
  }
}

function isSuppressed(message: unknown): boolean {
  if (typeof message !== 'object' || message === null) return false
  if (message instanceof Undelivered) return true
  try {
    return (message as { readonly [SUPPRESS_DEAD_LETTER]?: unknown })[SUPPRESS_DEAD_LETTER] === true
  } catch {
    return false
  }
}

/** Counts `reason`. Reasons beyond REASONS_MAX share one key, so dynamic reasons cannot grow the map forever. */
function countReason(counts: Map<string, number>, reason: string): void {
  const key = counts.has(reason) || counts.size < REASONS_MAX ? reason : 'OtherReasons'
  counts.set(key, (counts.get(key) ?? 0) + 1)
}

function sum(counts: ReadonlyMap<string, number>): number {
  let all = 0
  for (const each of counts.values()) all += each
  return all
}

const REASONS_MAX = 100
const TYPES_MAX = 100

/**
 * Returns a message's name for logs and errors: its `type`, or else its class, truncated to 100 characters. Never
 * reveals content, and never throws.
 */
export function typeOf(message: unknown): string {
  if (message === null) return 'null'
  if (typeof message !== 'object') return typeof message
  try {
    const type: unknown = 'type' in message ? message.type : undefined
    if (typeof type === 'string') return type.slice(0, TYPE_LENGTH_MAX)
    // Use the prototype, because `message.constructor` could be user data.
    const { name } = (Object.getPrototypeOf(message) as object).constructor
    return name === 'Object' ? 'object' : name.slice(0, TYPE_LENGTH_MAX)
  } catch {
    return 'object'
  }
}

const TYPE_LENGTH_MAX = 100
