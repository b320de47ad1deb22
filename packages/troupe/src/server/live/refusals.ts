/** Decides which error details a client may see. Pure. */
import { TroupeError, type TroupeErrorCode, UserError } from '../../errors.ts'
import { encode } from '../../values.ts'

/** The kind of client. `Local` is a service under `troupe dev`. */
export type Audience = 'User' | 'Service' | 'Local'

export interface Refusal {
  readonly code: string
  readonly message: string
  readonly details?: string
}

/**
 * Converts an error to what the client may see, or returns undefined if the error should be logged instead. `name` is
 * the requested method, query or stream.
 */
export function refusalOf(error: unknown, audience: Audience, name: string): Refusal | undefined {
  if (error instanceof UserError) {
    const { code, message } = error
    return { code, message, details: encode(error.details, 'details', Infinity) }
  }
  if (!(error instanceof TroupeError))
    return audience === 'Local' ? { code: 'INTERNAL', message: String(error) } : undefined
  const { code, message } = error
  if (audience !== 'User') return { code, message }
  // Show a validation error only if it concerns the user's own call. A nested call's error would reveal another entity
  // or method.
  const isOwn =
    message.startsWith(`${name} has no schema`) ||
    /^invalid arguments for [\w-]+\.(.*?): /s.exec(message)?.[1] === name
  if (code === 'INVALID_ARGUMENTS' && isOwn) return { code, message }
  const fixed = FOR_USERS[code]
  return fixed === undefined ? undefined : { code, message: fixed }
}

const MAYBE = 'the call may or may not be applied'
const FOR_USERS: Partial<Record<TroupeErrorCode, string>> = {
  BAD_REQUEST: 'the arguments must be an encoded array',
  CALL_EXPIRED: 'the request arrived after its deadline; another attempt may have been applied',
  CALL_TIMED_OUT: `no reply came in time; ${MAYBE}`,
  FORBIDDEN:
    'the caller may not do this; users reach only the names whose access rule returns true',
  IDEMPOTENCY_KEY_REUSED: 'this idempotency key was already used for another call; use a new key',
  INVALID_ENTITY_ID: 'an entity id must be a well-formed string of 1 to 256 characters',
  MAILBOX_FULL: 'the entity is busy, so the call was not applied; retry later',
  METHOD_TIMED_OUT: 'the method took too long, and its changes were discarded',
  NODE_STOPPED: `the node has stopped; ${MAYBE}`,
  OVERLOADED: 'the node is overloaded, so this attempt was not started; retry later',
  STORE_UNAVAILABLE: 'the stream cannot be read now; retry later',
  STREAM_RESET: 'the stream was deleted, or does not reach this position; read it from its start',
  STREAM_TRIMMED:
    'entries after this position were trimmed; read again without after, or with last',
  TOO_MANY_REQUESTS: 'too many calls are open, so this one was not applied; retry later',
  TOO_MANY_SUBSCRIPTIONS: 'too many subscriptions are open; close some, or retry later',
  VALUE_TOO_LARGE: 'a value exceeds its limit, so the call changed nothing; send less',
}
