import { decodeText } from '@troupe/actor/text'
import { randomUUID } from 'node:crypto'
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import { type Attempt, checkDeadline } from '../../node/attempt.ts'
import { NOTHING } from '../../record/protocol.ts'
import { refusalText, TroupeError } from '../../errors.ts'
import { CALL_TIMEOUT_MS } from '../../client/handles.ts'
import { decodeArguments, VALUE_BYTES_MAX } from '../../values.ts'
import { type Access, hasToken, isLocalRequest } from '../access.ts'
import {
  type Backend,
  badRequest,
  errorReply,
  type HttpReply,
  isOverloaded,
  RETRY_AFTER,
  timedHeaders,
  wholeNumber,
} from './http-replies.ts'

/**
 * Serves a simple, authorized entity call without the router, which would take a third of the call's time. Returns
 * undefined for requests that need the router.
 */
export function serveCall(
  backend: Backend,
  access: Access,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> | undefined {
  const { headers, url = '' } = request
  const [, type, id = '', method = ''] = (request.method === 'POST' && PLAIN_CALL.exec(url)) || []
  if (type === undefined || !(Number(headers['content-length']) <= VALUE_BYTES_MAX))
    return undefined
  const isAllowed =
    access === 'local'
      ? isLocalRequest(headers.host, headers.origin)
      : hasToken(headers.authorization, access.token)
  if (!isAllowed) return undefined
  const send = (reply: HttpReply): void => {
    reply.headers['content-length'] = String(Buffer.byteLength(reply.body))
    response.writeHead(reply.status, reply.headers).end(reply.body)
  }
  return callReply(backend, request, { type, id: () => id, method }).then(send, (error: Error) =>
    send(errorReply(error, url, backend, access)),
  )
}

/** `id` is a function, so that invalid headers are reported before an invalid id. */
export async function callReply(
  backend: Backend,
  request: IncomingMessage,
  {
    type,
    id,
    method,
  }: { readonly type: string; readonly id: () => string; readonly method: string },
): Promise<HttpReply> {
  const key = request.headers['idempotency-key'] as string | undefined
  const timeout = numberHeader(request.headers['troupe-timeout'], 'Troupe-Timeout', 3_600_000)
  const options = { idempotencyKey: key && percentDecoded(key), timeout }
  const attempt = attemptOf(request.headers)
  const target = { type, id: id(), method }
  const refusal = backend.refusalOf?.(target, timeout)
  if (refusal !== undefined) return refused(backend, refusalText(refusal))
  const args = argumentsOf(await bodyOf(request, backend))
  if (attempt?.deadline !== undefined)
    checkDeadline(attempt.deadline, timeout ?? CALL_TIMEOUT_MS, backend.now())
  let result: string
  const { socket } = request
  const hasHungUp = (): boolean => socket.destroyed
  try {
    result = await backend.call({
      type,
      id: target.id,
      method,
      args,
      options,
      attempt,
      isRefusable: true,
      hasHungUp,
    })
  } catch (error) {
    if (isOverloaded(error)) return refused(backend, error.message)
    throw error
  }
  const headers = timedHeaders(backend)
  const isEmpty = result === NOTHING.value
  if (isEmpty) headers['troupe-result'] = 'undefined'
  return { status: 200, headers, body: `{"result":${isEmpty ? 'null' : result}}` }
}

function refused(backend: Backend, message: string): HttpReply {
  const headers = timedHeaders(backend)
  headers['retry-after'] = RETRY_AFTER
  return { status: 429, headers, body: JSON.stringify({ error: { code: 'OVERLOADED', message } }) }
}

function attemptOf(headers: IncomingHttpHeaders): Attempt | undefined {
  const callId = headers['troupe-call-id'] as string | undefined
  if (callId !== undefined && !/^[\w-]{16,64}$/.test(callId))
    throw badRequest('Troupe-Call-Id must be 16 to 64 letters, digits, - and _')
  const isRetry = headers['troupe-retry'] !== undefined
  const deadline = numberHeader(
    headers['troupe-deadline'],
    'Troupe-Deadline',
    Number.MAX_SAFE_INTEGER,
  )
  if (callId === undefined && !isRetry && deadline === undefined) return undefined
  return { callId: callId ?? randomUUID(), isRetry, deadline }
}

/** Reads the request body as text. Its bytes count toward the node's memory budget while it is being read. */
export async function bodyOf(request: IncomingMessage, backend: Backend): Promise<string> {
  const chunks: Buffer[] = []
  let length = 0
  try {
    await new Promise((resolve, reject) => {
      const refuse = (): void => {
        request.off('data', add).pause()
        reject(
          new TroupeError(
            'VALUE_TOO_LARGE',
            `the request body exceeds the limit of ${VALUE_BYTES_MAX} bytes`,
          ),
        )
      }
      const add = (chunk: Buffer): void => {
        backend.count?.(chunk.length)
        if ((length += chunk.length) > VALUE_BYTES_MAX) refuse()
        else chunks.push(chunk)
      }
      if (Number(request.headers['content-length']) > VALUE_BYTES_MAX) return refuse()
      request.on('data', add)
      request.on('end', resolve)
      request.on('error', (error) =>
        reject(badRequest(`the request body was cut off: ${error.message}`)),
      )
    })
  } finally {
    backend.count?.(-length)
  }
  const bytes = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
  try {
    return decodeText(bytes, 'the request body')
  } catch (error) {
    throw badRequest((error as Error).message)
  }
}

function argumentsOf(body: string): unknown[] {
  const expected = 'the body must be a JSON array of arguments, such as [500]'
  let args: unknown
  try {
    args = decodeArguments(body || '[]')
  } catch (error) {
    throw badRequest(`${expected}: ${(error as Error).message}`)
  }
  if (Array.isArray(args)) return args
  throw badRequest(expected)
}

function numberHeader(
  text: string | string[] | undefined,
  name: string,
  max: number,
): number | undefined {
  return text === undefined ? undefined : wholeNumber(String(text), name, max)
}

/** Clients percent-encode idempotency keys, because headers hold only ASCII. */
function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

const PLAIN_CALL = /^\/_troupe\/entities\/([\w-]+)\/([\w:-][\w.:-]*)\/(\w+)$/
