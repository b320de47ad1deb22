/** Implements `Behaviors.handle`. The compiler quotes the names of these types in its errors, so each states a rule. */
import type { ActorContext } from './actor-context.ts'
import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior } from './behavior.ts'
import { type Handler, isBehavior, SAME, UNHANDLED } from './behavior-kind.ts'
import { wrongType } from '../base/errors.ts'

/** The argument of `Behaviors.handle`: a handler for each `type` of the messages `M`. */
export type HandlerForEachType<M extends { readonly type: string }> = {
  readonly [One in M as One['type']]: HandlerOf<One, M>
}

/** Refuses a message type that was not inferred, because no reply would be checked. `any` passes. */
type HandlerOf<One extends { readonly type: string }, M> = [string, 1] extends [
  One['type'],
  0 extends 1 & M ? 0 : 1,
]
  ? 'name the message type, as in Behaviors.handle<Command>({ ... })'
  : [ReplyToOf<One>] extends [never]
    ? (message: One, context: ActorContext<M>) => NoResultWithoutReplyTo<M>
    : MustReturnReply<[ReplyToOf<One>] extends [ActorRef<infer Reply>] ? Reply : never, One, M>

/** A `replyTo` that is no ref, such as a mail's, is an ordinary field. */
type ReplyToOf<One> = 'replyTo' extends keyof One ? Extract<One['replyTo'], ActorRef<never>> : never

/**
 * Means `(message, context) => ReplyOrBehavior`. Written that way, it would refuse `async () => 'Done'`: the compiler
 * keeps an async function's only literal just if each member of the expected type is a promise. So the first member
 * types the handler's body, and the second checks it. Overloads with different type parameters type no body.
 */
type MustReturnReply<Reply, One, M> =
  | ((message: One, context: ActorContext<M>) => ReturnedOrResolved<Reply | Behavior<M>>)
  | {
      (message: One, context: ActorContext<M>): ReplyOrBehavior<Reply, M>
      <_Unused>(message: One, context: ActorContext<M>): ReplyOrBehavior<Reply, M>
    }

type ReturnedOrResolved<T> = Promise<T> | (T & Promise<T>)

type ReplyOrBehavior<Reply, M> = Reply | Behavior<M> | PromiseLike<Reply | Behavior<M>>

type NoResultWithoutReplyTo<M> = void | Behavior<M> | PromiseLike<void | Behavior<M>>

/** Returns a message handler that calls the function named by the message's `type`, and replies with its result. */
export function dispatchTo(handlers: Readonly<Record<string, Handler>>): Handler {
  if (typeof handlers !== 'object' || handlers === null)
    throw wrongType(
      'Behaviors.handle needs an object with a function for each message type; for one function, use Behaviors.receive',
    )
  return (message, context) => {
    const type = (message as Request | null)?.type
    if (typeof type !== 'string') return UNHANDLED
    const handler = handlers[type]
    if (typeof handler !== 'function' || isInherited(handlers, type)) return UNHANDLED
    const result = handler.call(handlers, message, context)
    // The usual end of a tell.
    if (result === undefined && (message as Request).replyTo === undefined) return SAME
    return typeof result === 'object' &&
      typeof (result as PromiseLike<unknown> | null)?.then === 'function'
      ? replyWhenResolved(message as Request, result)
      : reply(message as Request, result)
  }
}

/** Detects what every object inherits, such as `toString`. A class's methods are handlers. */
function isInherited(handlers: object, type: string): boolean {
  // No such name starts with a capital, so most types need no lookup.
  return type.charCodeAt(0) > CAPITAL_Z && INHERITED.has(type) && !Object.hasOwn(handlers, type)
}

function reply(message: Request, result: unknown): unknown {
  if (isBehavior(result)) return result
  const { replyTo } = message
  if (typeof replyTo?.tell === 'function') replyTo.tell(result)
  return SAME
}

function replyWhenResolved(message: Request, result: unknown): Promise<unknown> {
  return Promise.resolve(result).then((value) => reply(message, value))
}

interface Request {
  readonly type?: unknown
  readonly replyTo?: ActorRef<unknown>
}

const CAPITAL_Z = 0x5a
const INHERITED: ReadonlySet<string> = new Set(Object.getOwnPropertyNames(Object.prototype))
