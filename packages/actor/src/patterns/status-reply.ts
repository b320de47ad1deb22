import type { Askable } from '../actor-context.ts'
import type { ActorRef, AskOptions } from '../actor-ref.ts'
import { ActorError, reasonOf } from '../errors.ts'

/**
 * The answer to a question that may be refused: a value, or the reason why there is none. Plain data
 * that crosses to other nodes as it is; of an error only the text goes along, never a stack or a cause.
 *
 * `askWithStatus` turns a refusal into a rejection. Inside an actor, either tell the two apart in
 * `onReply` of `context.ask`, or use `context.pipeToSelf(askWithStatus(…), onValue, onError)`.
 */
export type StatusReply<T> =
  | { readonly type: 'Success'; readonly value: T }
  | { readonly type: 'Error'; readonly text: string }

/** Makes the two kinds of answers. */
export const StatusReply: {
  /** The question is answered with `value`. */
  success<T>(value: T): StatusReply<T>
  /** The question is refused; the asker sees `reason`, of an error its message. */
  error(reason: string | Error): StatusReply<never>
} = {
  success: (value) => ({ type: 'Success', value }),
  error: (reason) => ({ type: 'Error', text: reasonOf(reason) }),
}

/**
 * Asks for a `StatusReply`: resolves with its value, and rejects with STATUS_ERROR and the text when
 * the target refuses. Otherwise as `ask` of a ref: ASK_TIMED_OUT, TARGET_TERMINATED, or the reason of
 * the signal.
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
