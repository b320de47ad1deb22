import { randomUUID } from 'node:crypto'
import type { Timeline } from '../../entity/timeline/timeline.ts'
import { TroupeError, type TroupeErrorCode, UserError } from '../../errors.ts'
import type { ActorMessage } from '../../node/actor-tools.ts'
import type { RunningNode } from '../../node/running-node.ts'
import { encode } from '../../values.ts'
import type { Access } from '../access.ts'
import type { Fault, LauncherNotices, NodeAnswer, Query } from '../../client/node-reports.ts'
import type { Duration } from '../../duration.ts'

/** The gateway's backend: one node, or the launcher in front of several. */
export interface Backend extends Pick<RunningNode, 'ids' | 'page' | 'inspect' | 'repair'> {
  call: RunningNode['callEncoded']
  /** Returns the reason to shed a call under overload, if any. The launcher's backend lacks this method and `count`. */
  refusalOf?: RunningNode['refusalOf']
  /** Counts buffered request bytes toward the node's memory budget. */
  count?(bytes: number): void
  /** Whether a failure, such as being downed, stopped the node. */
  hasFailed?(): boolean
  isReady(): boolean
  isCutOff?(): boolean
  missingRoles?(): readonly string[]
  /** Explains why the node is not ready, if it is starting, or waits for an entity type's shard coordinator. */
  whyNotReady?(): string | undefined
  /** Returns the time on the wall clock to which deadlines refer. */
  now(): number
  metrics(): Promise<string>
  gather(query: Query): Promise<readonly NodeAnswer[]>
  /**
   * Injects a fault. Only the launcher implements this. Resolves with the affected node's name, or undefined if all
   * nodes were healed.
   */
  fault?: (
    fault: Fault,
    node: string | undefined,
    options: { hold: boolean; delay: Duration | undefined },
  ) => Promise<string | undefined>
  /** Sends a message to an actor. Only the launcher implements this. For an ask, resolves with the encoded reply. */
  send?(message: ActorMessage, node: string | undefined): Promise<string>
  notices?(): LauncherNotices
  /** The call timeline. Only the launcher has one. */
  readonly timeline?: Timeline
  /** Updates the call timeline with the actor messages and replicated data writes that the nodes have recorded. */
  readonly collectMessages?: () => Promise<unknown>
  logError(fields: object, phrase: string): void
}

export interface HttpReply {
  readonly status: number
  readonly headers: Record<string, string>
  readonly body: string
}

/**
 * Returns JSON reply headers. `Troupe-Time` reports the server's clock, and lets clients distinguish gateway errors
 * from a proxy's.
 */
export function timedHeaders(backend: Backend): Record<string, string> {
  return { ...JSON_HEADERS, 'troupe-time': String(Math.floor(backend.now())) }
}

export function errorReply(
  error: Error,
  path: string,
  backend: Backend,
  access: Access,
): HttpReply {
  const reply = (status: number, fields: object): HttpReply => ({
    status,
    headers: {
      ...timedHeaders(backend),
      ...(status === 401 && CHALLENGE),
      ...(isOverloaded(error) && { 'retry-after': RETRY_AFTER }),
    },
    body: `{"error":${encode(fields, 'error', Infinity)}}`,
  })
  const { message } = error
  if (error instanceof UserError) {
    const { code, details } = error
    return reply(422, { code, message, ...(details !== undefined && { details }) })
  }
  if (error instanceof TroupeError)
    return reply(STATUS[error.code] ?? 500, { code: error.code, message })
  if (access === 'local')
    return reply(500, { code: 'INTERNAL', message: `${error.name}: ${message}` })
  const logId = randomUUID()
  backend.logError({ logId, path, err: error }, 'gateway request failed')
  return reply(500, {
    code: 'INTERNAL',
    message: `internal error; search the log for ${logId}`,
    logId,
  })
}

export function isOverloaded(error: unknown): error is TroupeError {
  return error instanceof TroupeError && error.code === 'OVERLOADED'
}

export function wholeNumber(text: string, name: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  throw badRequest(`${name} must be a whole number from 1 to ${max}`)
}

export function badRequest(message: string): TroupeError {
  return new TroupeError('BAD_REQUEST', message)
}

const STATUS: Partial<Record<TroupeErrorCode, number>> = {
  BAD_REQUEST: 400,
  INVALID_ARGUMENTS: 400,
  INVALID_CURSOR: 400,
  INVALID_ENTITY_ID: 400,
  INVALID_KEY: 400,
  INVALID_SETTING: 400,
  INVALID_VALUE: 400,
  UNAUTHORIZED: 401,
  FORBIDDEN: 403,
  NO_CALLER: 400,
  NOT_FOUND: 404,
  UNKNOWN_ENTITY: 404,
  UNKNOWN_INDEX: 404,
  UNKNOWN_METHOD: 404,
  UNKNOWN_STREAM: 404,
  IDEMPOTENCY_KEY_REUSED: 409,
  INDEX_INCOMPLETE: 409,
  REPAIR_REFUSED: 409,
  STREAM_RESET: 410,
  STREAM_TRIMMED: 410,
  VALUE_TOO_LARGE: 413,
  MAILBOX_FULL: 429,
  OUTBOX_FULL: 429,
  OVERLOADED: 429,
  TOO_MANY_CALL_IDS: 429,
  NODE_STOPPED: 503,
  STORE_UNAVAILABLE: 503,
  CALL_EXPIRED: 504,
  CALL_TIMED_OUT: 504,
  METHOD_TIMED_OUT: 504,
}
/** The `Retry-After` header's value, in seconds. */
export const RETRY_AFTER = '1'
export const CHALLENGE: Readonly<Record<string, string>> = { 'www-authenticate': 'Bearer' }
export const JSON_HEADERS: Readonly<Record<string, string>> = {
  'content-type': 'application/json',
  'cache-control': 'no-store',
}
