import type { ActorRef } from './actor-ref.ts'
import { internal, type InternalRef } from './internal-ref.ts'

/**
 * A notice that an ask's request was not delivered, so that the ask can fail before its timeout. It is sent to the
 * reply ref like a reply, also between nodes.
 */
export class Undelivered {
  /** The intended recipient's path, without the node address. */
  readonly path: string
  /** The dead letter's reason, or `ActorFailed` if the actor failed while handling the request. */
  readonly reason: string
  /** If present, the ask fails with this code and message, whichever actor it was sent to. */
  readonly failure: AskFailure | undefined

  constructor(path: string, reason: string, failure?: AskFailure) {
    this.path = path
    this.reason = reason
    this.failure = failure
  }
}

/** The reason why an ask gets no reply. Any error with a `code` fits this type. */
export interface AskFailure {
  /** Becomes the `code` of the caller's error. */
  readonly code: string
  /** Becomes the `message` of the caller's error. */
  readonly message: string
  /** Becomes the `cause` of a local caller's error. If this failure is an `Error`, it is the cause itself. */
  readonly cause?: unknown
}

/**
 * Rejects a waiting ask, local or remote, with an `ActorError` that has the code and message of
 * `failure`. `request` is the ask's reply ref, or a message with that ref as a top-level field. Does
 * nothing if it is neither, or if the ask has settled. Returns whether `request` has a reply ref.
 */
export function failAsk(request: unknown, failure: AskFailure): boolean {
  try {
    const replyTo = isReplyRef(request) ? request : replyRefIn(request)
    replyTo?.tell(new Undelivered(replyTo.path, failure.code, failure))
    return replyTo !== undefined
  } catch {
    // A getter of the message threw: the ask times out instead.
    return false
  }
}

/** Notifies the ask that sent `message`, if the drop means that `recipient` will never reply. */
export function notifyAskerOfLoss(
  message: unknown,
  recipient: ActorRef<never>,
  reason: string,
): void {
  const isFinal = GONE.has(reason) && internal(recipient).isTerminated
  if (!isFinal && !REFUSED.has(reason)) return
  try {
    replyRefIn(message)?.tell(new Undelivered(recipient.path, reason))
  } catch {
    // Inspecting a user's message can throw, for example in a getter.
  }
}

/** Finds an ask's reply ref among the message's top-level fields. */
export function replyRefIn(message: unknown): ActorRef<Undelivered> | undefined {
  if (typeof message !== 'object' || message === null || ArrayBuffer.isView(message))
    return undefined
  let left = FIELDS_MAX
  for (const name in message) {
    const value = (message as Readonly<Record<string, unknown>>)[name]
    if (isReplyRef(value)) return value
    if (--left === 0) break
  }
  return undefined
}

function isReplyRef(value: unknown): value is InternalRef {
  if (typeof value !== 'object' || value === null || !('isReplyRef' in value)) return false
  return value.isReplyRef === true && 'tellSystem' in value
}

/** Drop reasons that fail an ask even if its recipient is alive. */
const REFUSED: ReadonlySet<string> = new Set([
  'EntityTypeNotStarted',
  'InvalidMessage',
  'LinkQueueFull',
  'MailboxFull',
  'MessageTooLarge',
  'NoRoutees',
  'NodeLeftCluster',
  'NodeRemoved',
  'NodeRestarted',
  'NodeStalled',
  'NotSerializable',
  'ServiceNotLocal',
  'ShardBufferFull',
  'ShardCountDiffers',
  'ShardRegionStopped',
  'SingletonBufferFull',
  'SpawnRefused',
  'StashFull',
  'StateNotLoaded',
  'UnknownMessageType',
])
const GONE: ReadonlySet<string> = new Set(['ActorStopped', 'NoSuchActor'])
/** Limits the search for a reply ref, so that dropping messages under overload stays cheap. */
const FIELDS_MAX = 32
