/** Messages between callers and entities. Values travel encoded, so local and remote calls behave alike. */
import { type ActorRef, reasonOf } from '@troupe/actor'
import { createHash } from 'node:crypto'
import { TroupeError, type TroupeErrorCode, UserError } from '../errors.ts'
import { decode, encode } from '../values.ts'

export type Command =
  | Call
  /** Runs due reminders and sends. */
  | { readonly type: 'Wake'; readonly replyTo: ActorRef<Reply> }
  | { readonly type: 'Inspect'; readonly replyTo: ActorRef<Reply> }
  /** The sender has stored that these sends were delivered, and will not repeat them. */
  | { readonly type: 'Release'; readonly keys: readonly string[] }
  | { readonly type: 'Stop' }

export interface Call {
  readonly type: 'Call'
  readonly method: string
  readonly args: string
  /** The incarnation of the calling node. With `sequence`, the id of the call. */
  readonly caller: string
  readonly sequence: number
  /** The caller no longer waits for calls to this entity with a lower sequence number. */
  readonly floor: number
  readonly isRetry: boolean
  /** When the caller stops retrying, on its wall clock. */
  readonly deadline: number
  readonly key: CallKey | undefined
  /** The entities that are waiting for this call, outermost first. */
  readonly chain: readonly string[] | undefined
  readonly replyTo: ActorRef<Reply>
}

/** The id of a call that another node may repeat. */
export interface CallKey {
  readonly id: string
  /** Until when a retry can come. */
  readonly until: number
  /** A hash of method and arguments, for keys that the application chose. */
  readonly fingerprint?: string | undefined
}

export type Reply =
  | { readonly type: 'Result'; readonly value: string }
  | Failure
  /** The outcome is unknown. The caller repeats the call with the same id. */
  | { readonly type: 'Retry'; readonly reason: string }

export interface Failure {
  readonly type: 'Failure'
  readonly kind: 'User' | 'Troupe' | 'Other'
  readonly message: string
  readonly code?: string
  readonly details?: string
  readonly name?: string
  readonly stack?: string
}

/** A call to make. */
export interface Request {
  readonly type: string
  readonly id: string
  readonly method: string
  readonly args: string
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  readonly key?: CallKey | undefined
  readonly chain?: readonly string[] | undefined
}

/** How long after its deadline a call is still accepted and remembered, to allow for clock skew. */
export const SKEW_MS = 30_000
/** How long idempotency keys are remembered. */
export const KEY_RETENTION_MS: number = 24 * 3_600_000
/** `CallKey.until` of a send, which is remembered until its sender releases it. */
export const UNTIL_RELEASED: number = Number.MAX_SAFE_INTEGER

export function toFailure(error: unknown): Failure {
  const failure = { type: 'Failure', message: text(reasonOf(error)) } as const
  if (error instanceof TroupeError) return { ...failure, kind: 'Troupe', code: error.code }
  if (error instanceof UserError) {
    try {
      // One encoded value, so that it arrives whole or is refused as too large.
      const { code, message } = error
      const details = encode({ code, message, details: error.details }, 'UserError')
      return { ...failure, kind: 'User', details }
    } catch (refusal) {
      return toFailure(refusal)
    }
  }
  const { name = 'Error', message, stack = '', code } = Object(error) as NodeJS.ErrnoException
  return {
    ...failure,
    kind: 'Other',
    name: text(name),
    stack: text(stack),
    ...(typeof message === 'string' && { message: text(message) }),
    ...(typeof code === 'string' && { code: text(code) }),
  }
}

/** The error gets the stack of the code that calls this. The method's stack becomes its cause. */
export function toError({ kind, message, code, details, name, stack }: Failure): Error {
  if (kind === 'Troupe') return new TroupeError(code as TroupeErrorCode, message)
  if (kind === 'User') {
    const sent = decode(details as string) as UserError
    return new UserError(sent.code, sent.message, sent.details)
  }
  const cause = Object.assign(new Error(message), { name, stack })
  return Object.assign(new Error(message, { cause }), { name }, code === undefined ? {} : { code })
}

/** Bounded and well-formed, so that a failure always fits into a reply. */
function text(value: unknown): string {
  return String(value)
    .slice(0, 8_192)
    .replaceAll(/\p{Cs}/gu, '\uFFFD')
}

/** A 132-bit hash in URL-safe characters. */
export function digest(content: string): string {
  return createHash('sha256').update(content).digest('base64url').slice(0, 22)
}
