/** Messages between callers and entities. Values travel encoded, so local and remote calls behave alike. */
import type { ActorRef } from '@troupe/actor'
import { createHash } from 'node:crypto'
import type { Failure } from './failure.ts'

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

export type Outcome = { readonly type: 'Result'; readonly value: string } | Failure

export type Reply =
  /** `isVolatile`: the outcome was not stored, so a second attempt that is under way could end differently. */
  | (Outcome & { readonly isVolatile?: true })
  /** The outcome is unknown. The caller repeats the call with the same id. */
  | { readonly type: 'Retry'; readonly reason: string }

/** A call to make. */
export interface Request {
  readonly type: string
  readonly id: string
  readonly method: string
  readonly args: string
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  readonly key?: CallKey | undefined
  /** The key of a client's call, when `key` holds an idempotency key. */
  readonly attemptKey?: CallKey | undefined
  readonly chain?: readonly string[] | undefined
  /** An earlier attempt went through another node. */
  readonly isRetry?: boolean
}

/** How long after its deadline a call is still accepted and remembered, to allow for clock skew. */
export const SKEW_MS = 30_000
/** Starts the keys of clients outside the cluster, each of which stands for exactly one call. */
export const CLIENT_KEY = 'client:'
/** Starts the keys that the application chose. */
export const IDEMPOTENCY_KEY = 'key:'
/** How long idempotency keys are remembered. */
export const KEY_RETENTION_MS: number = 24 * 3_600_000
/** `CallKey.until` of a send, which is remembered until its sender releases it. */
export const UNTIL_RELEASED: number = Number.MAX_SAFE_INTEGER

/** An encoded result, or a failure. */
export type StoredOutcome = string | Failure

export function toStored(outcome: Outcome): StoredOutcome {
  return outcome.type === 'Result' ? outcome.value : outcome
}

export function fromStored(value: StoredOutcome): Outcome {
  return typeof value === 'string' ? { type: 'Result', value } : value
}

/** A 132-bit hash in URL-safe characters. */
export function digest(content: string): string {
  return createHash('sha256').update(content).digest('base64url').slice(0, 22)
}
