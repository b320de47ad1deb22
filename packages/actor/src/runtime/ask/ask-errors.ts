/** The errors that an ask can end with. */
import { ActorError, type ActorErrorCode, outOfRange } from '../../base/errors.ts'
import type { ActorRef } from '../../refs/actor-ref.ts'
import { typeOf } from '../../api/dead-letters.ts'
import type { SystemCore } from '../system/system-core.ts'
import { errorWithoutStack } from './ask-stack.ts'

export const DEADLOCK =
  'deadlock: the actor has asked itself, and handles no message while its handler awaits. Call a function instead, or use context.ask'

const LOST_REPLIES: ReadonlyMap<string, { readonly code: ActorErrorCode; readonly text: string }> =
  new Map([
    [
      'ReplyTooLarge',
      {
        code: 'MESSAGE_TOO_LARGE',
        text: 'is too large to send; reply with less data or raise messageBytesMax',
      },
    ],
    [
      'ReplyNotSerializable',
      { code: 'NOT_SERIALIZABLE', text: "is not serializable; see the replying node's log" },
    ],
    [
      'ReplyDropped',
      {
        code: 'OUTCOME_UNKNOWN',
        text: 'did not fit into the full link; reply with less data, ask less at once, or raise linkBytesMax or linkQueueMax on its node',
      },
    ],
    [
      'ReplyRefused',
      {
        code: 'INVALID_MESSAGE',
        text: "failed decoding or schema validation; see this node's log",
      },
    ],
  ])

/** The error of an ask whose request was handled, and whose reply was lost. */
export interface LostReplyError extends ActorError {
  /** Whether a full link has dropped the reply. Like a timeout, that is a sign of overload. Logs omit the field. */
  readonly isOverload?: boolean
}

/** Returns undefined unless the dead letter's `reason` concerns the reply. */
export function lostReplyError(
  { path }: ActorRef<never>,
  request: unknown,
  reason: string,
): LostReplyError | undefined {
  const loss = LOST_REPLIES.get(reason)
  if (loss === undefined) return undefined
  const text = `${path} handled ${typeOf(request)}, but its reply ${loss.text}`
  return Object.defineProperty(errorWithoutStack(loss.code, text), 'isOverload', {
    value: reason === 'ReplyDropped',
  })
}

export function invalidStartWithinError(value: unknown): Error {
  const got = typeof value === 'string' ? `the string '${value}'` : String(value)
  return outOfRange(`an ask's startWithinMs must be a number of milliseconds > 0, got ${got}`)
}

export function targetTerminatedError(target: ActorRef<never>): ActorError {
  return new ActorError('TARGET_TERMINATED', `${target.path} has stopped and cannot be asked`)
}

export function systemTerminatedError(system: SystemCore, target: ActorRef<never>): ActorError {
  const text = `the system ${system.name} has terminated; no reply of ${target.path} can reach it`
  return new ActorError('SYSTEM_TERMINATED', text)
}

export function outcomeUnknownError({ path }: ActorRef<never>, request: unknown): ActorError {
  return errorWithoutStack(
    'OUTCOME_UNKNOWN',
    `the node of ${path} is down or unreachable; it may or may not have handled ${typeOf(request)}. Retry only if the request is idempotent`,
  )
}

/**
 * Builds an ask's error from the dead letter's reason. `returns` means that the target is an entity or singleton, which
 * starts again.
 */
export function undeliveredError(
  { path }: ActorRef<never>,
  request: unknown,
  reason: string,
  returns: boolean,
): ActorError {
  const type = typeOf(request)
  switch (reason) {
    case 'MailboxFull':
      return errorWithoutStack(
        'MAILBOX_FULL',
        `the mailbox of ${path} is full, so ${type} was dropped; slow the senders or raise mailboxCapacity`,
      )
    case 'NoRoutees':
      return errorWithoutStack(
        'NO_ROUTEES',
        `${path} has no routees, so ${type} was dropped; retry once one has registered`,
      )
    case 'InvalidMessage':
      return errorWithoutStack(
        'INVALID_MESSAGE',
        `${type} sent to ${path} failed schema validation; see the receiving node's log`,
      )
    case 'NotSerializable':
      return errorWithoutStack(
        'NOT_SERIALIZABLE',
        `${type} is not serializable and was not sent to ${path}; see the sending node's log`,
      )
    case 'MessageTooLarge':
      return errorWithoutStack(
        'MESSAGE_TOO_LARGE',
        `${type} is too large to be sent to ${path}, which is on another node; see messageBytesMax`,
      )
    case 'ActorFailed':
      return errorWithoutStack(
        'TARGET_TERMINATED',
        `${path} failed at ${type}, and has stopped; see its node's log`,
      )
    case 'ActorStopped':
    case 'NoSuchActor':
    case 'NodeRemoved':
    case 'NodeRestarted':
      if (returns) break
      return errorWithoutStack(
        'TARGET_TERMINATED',
        `${path} has stopped, and did not handle ${type} (${reason})`,
      )
  }
  return errorWithoutStack('NOT_DELIVERED', `${type} was not delivered to ${path} (${reason})`)
}
