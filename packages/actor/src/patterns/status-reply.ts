import type { Askable } from '../api/actor-context.ts'
import type { ActorRef, AskOptions } from '../refs/actor-ref.ts'
import { ActorError, reasonOf } from '../base/errors.ts'

/**
 * A reply that holds either a value or an error message. It is plain data, so it can cross nodes. An error's stack and
 * cause are never included.
 *
 * `askWithStatus` turns an error reply into a rejection. Inside an actor, check `type` in the `onReply` of
 * `context.ask`, or use `context.pipeToSelf(askWithStatus(…), onValue, onError)`.
 */
export type StatusReply<T> =
  | { readonly type: 'Success'; readonly value: T }
  | { readonly type: 'Error'; readonly text: string }

/** Creates success and error replies. */
export const StatusReply: {
  /** Creates a successful reply with `value`. */
  success<T>(value: T): StatusReply<T>
  /** Creates an error reply from a string or an error's message. */
  error(reason: string | Error): StatusReply<never>
} = {
  success: (value) => ({ type: 'Success', value }),
  error: (reason) => ({ type: 'Error', text: reasonOf(reason) }),
}

/**
 * Asks for a `StatusReply`, and resolves with its value. An error reply rejects with STATUS_ERROR and its text. Other
 * failures are those of `ActorRef.ask`, such as ASK_TIMED_OUT, TARGET_TERMINATED or the signal's abort reason.
 */
export async function askWithStatus<const T, Value = never>(
  target: Askable<T>,
  create: (replyTo: ActorRef<StatusReply<Value>>) => T,
  options: AskOptions,
): Promise<Value> {
  const reply = await target.ask(create, options)
  if (reply.type === 'Success') return reply.value
  throw new ActorError('STATUS_ERROR', reply.text)
}
