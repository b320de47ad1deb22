import type { ActorRef } from '../actor-ref.ts'
import { internal, type InternalRef } from './internal-ref.ts'

/**
 * Tells an asker that the question has reached nobody, so that the ask need not wait until its time is
 * up. It goes to the address of the question, as a reply would, and crosses links as one.
 */
export class Undelivered {
  /** Who did not get the question; without the address of the node. */
  readonly path: string
  /** Why, as for the dead letter that the question became; ActorFailed if it was handled, and became none. */
  readonly reason: string
  /** If present, the ask fails with this code and message, whichever actor it was sent to. */
  readonly failure: AskFailure | undefined

  constructor(path: string, reason: string, failure?: AskFailure) {
    this.path = path
    this.reason = reason
    this.failure = failure
  }
}

/** Why an ask will get no reply. Any error with a code is one. */
export interface AskFailure {
  /** Becomes the `code` of the caller's error. */
  readonly code: string
  /** Becomes the `message` of the caller's error. */
  readonly message: string
}

/**
 * Rejects a waiting ask, local or remote, with an `ActorError` that has the code and message of
 * `failure`. `request` is the ask's reply ref, or a message with that ref as a top-level field. Does
 * nothing if it is neither, or if the ask has settled.
 */
export function failAsk(request: unknown, failure: AskFailure): void {
  try {
    const replyTo = isQuestion(request) ? request : addressIn(request)
    replyTo?.tell(new Undelivered(replyTo.path, failure.code, failure))
  } catch {
    // A getter of the message threw: the ask times out instead.
  }
}

/**
 * `message` was dropped, or `recipient` failed at it: if it is a question whose receiver will never
 * answer it, its asker hears of it.
 */
export function tellAsker(message: unknown, recipient: ActorRef<never>, reason: string): void {
  const isFinal = GONE.has(reason) && internal(recipient).isTerminated
  if (!isFinal && !REFUSED.has(reason)) return
  try {
    addressIn(message)?.tell(new Undelivered(recipient.path, reason))
  } catch {
    // A message may be anything, also something that throws when it is looked at.
  }
}

/** Whom to answer: a question has the address among its own fields. */
export function addressIn(message: unknown): ActorRef<Undelivered> | undefined {
  if (typeof message !== 'object' || message === null || ArrayBuffer.isView(message))
    return undefined
  let left = FIELDS_MAX
  for (const name in message) {
    const value = (message as Readonly<Record<string, unknown>>)[name]
    if (isQuestion(value)) return value
    if (--left === 0) break
  }
  return undefined
}

function isQuestion(value: unknown): value is InternalRef {
  if (typeof value !== 'object' || value === null || !('isQuestion' in value)) return false
  return value.isQuestion === true && 'tellSystem' in value
}

/** Whoever is there, this message does not get to him. */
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
const GONE: ReadonlySet<string> = new Set(['ActorFailed', 'ActorStopped', 'NoSuchActor'])
/** What is dropped for lack of room must not cost much more. */
const FIELDS_MAX = 32
