import { durationMs } from '../duration.ts'
import { secret } from '../sockets/websocket-platform.ts'
import { CallIds } from './call-ids.ts'
import { findPath } from './find-client.ts'
import { TroupeError, type TroupeErrorCode, UserError } from '../errors.ts'
import { CALL_TIMEOUT_MS, type EntityCall, type Transport } from './handles.ts'
import { TIMEOUT_MS_MAX } from './live-protocol.ts'
import type { ReadLimits } from './read-limits.ts'
import { refusalPauseMs } from './refusal-pause.ts'
import { decode, encode } from '../values.ts'
import { ACCEPT_WITH_PLACEHOLDER, pathWithId } from './http-ids.ts'

export type Send = (
  url: URL,
  init: { method?: string; headers: Record<string, string>; body?: string; signal: AbortSignal },
) => Promise<Reply>
type Reply = Pick<Response, 'status' | 'url' | 'text'> & { headers: Pick<Headers, 'get' | 'has'> }

/** A gateway client that needs only `fetch`. Runs in browsers too. */
export class GatewayClient implements Omit<Transport, 'subscribe'> {
  readonly callIds: CallIds = new CallIds(secret)
  send: Send = (url, init) => fetch(url, init)
  readonly #base: URL
  readonly #headers: Record<string, string>
  readonly #closed: AbortSignal | undefined
  /**
   * The abort callbacks of open requests and sleeps. They share one listener on `#closed`, because Node.js warns above
   * ten listeners.
   */
  readonly #aborts = new Set<() => void>()
  readonly #abortAll = (): void => this.#aborts.forEach((abort) => abort())
  #wasReached = false
  /** The gateway's clock minus the local clock, according to the latest `Troupe-Time` header. */
  #clockOffsetMs = 0
  /**
   * Whether this client sees the `Troupe-Time` header, which it needs to correct its deadlines. A proxy may hide the
   * header. If a call expires before any reply had it, the client assumes `'hidden'` and stops sending
   * `Troupe-Deadline`.
   */
  #time: 'unknown' | 'shown' | 'hidden' = 'unknown'
  #deadline: 'unknown' | 'allowed' | 'refused' = 'unknown'

  constructor(url: string | URL, token: string | undefined, closed?: AbortSignal) {
    this.#closed = closed
    this.#base = gatewayUrl(url)
    if (token && !/^[ -~]+$/.test(token))
      throw new TroupeError('INVALID_SETTING', 'the token must be printable ASCII')
    this.#headers = token ? { authorization: `Bearer ${token}` } : {}
  }

  /**
   * Sends a call. If a previously reached gateway is unavailable, retries under the same call id until the call's
   * timeout.
   */
  readonly call: Transport['call'] = (call) =>
    this.callIds.run(call.id, (callId) => this.#attempts(call, callId))

  async #attempts(
    { type, id, method, args, options = {} }: EntityCall,
    callId: string,
  ): Promise<unknown> {
    const { idempotencyKey, timeout = CALL_TIMEOUT_MS, signal, ...others } = options
    const [unknown] = Object.keys(others)
    if (unknown !== undefined)
      throw new TroupeError(
        'INVALID_SETTING',
        `${unknown} is not an option; use idempotencyKey, timeout or signal`,
      )
    const deadline = performance.now() + durationMs(timeout, 'timeout', 1)
    const path = entityPath(type, id, method)
    const body = encode(args, 'arguments')
    const headers: Record<string, string> = {
      'content-type': 'application/json',
      'troupe-call-id': callId,
      ...(idempotencyKey !== undefined && {
        'idempotency-key': encodeURIComponent(idempotencyKey),
      }),
    }
    for (let pauseMs = 25; ; pauseMs = Math.min(2 * pauseMs, 500)) {
      const leftMs = Math.max(Math.ceil(deadline - performance.now()), 1)
      headers['troupe-timeout'] = String(leftMs)
      const offsetMs = this.#clockOffsetMs
      const hasDeadline = this.#deadline !== 'refused' && this.#time !== 'hidden'
      const added = hasDeadline
        ? { 'troupe-deadline': String(Math.max(Date.now() + offsetMs + leftMs, 1)) }
        : { accept: ACCEPT_WITH_PLACEHOLDER }
      const init = { method: 'POST', headers: { ...headers, ...added }, body }
      let waitMs: number
      try {
        // Allow 500 ms extra for the gateway to report why it timed out.
        return await this.request(path, init, leftMs + 500, signal)
      } catch (error) {
        // An attempt refused with OVERLOADED never started, so resend without adding `troupe-retry`.
        if (isRefusal(error)) {
          if (await this.#pauseAfterRefusal(deadline, signal)) continue
          if (!('troupe-retry' in headers)) throw error
          throw timedOut(`${type}.${method}`, error)
        }
        // If the CORS preflight was rejected, the call was never sent, so resend without adding `troupe-retry`.
        if (
          hasDeadline &&
          isFetchFailure(error) &&
          (await this.#isDeadlineRefused(deadline, signal))
        )
          continue
        const reply =
          error instanceof TroupeError && error.cause instanceof ForeignReply
            ? error.cause
            : undefined
        if (hasDeadline && this.#time !== 'shown' && isExpired(error)) this.#time = 'hidden'
        else if (!this.#mayRetry(error, offsetMs)) {
          if (reply !== undefined && 'troupe-retry' in headers)
            (error as Error).message += '. An earlier attempt may have been applied'
          throw error
        }
        waitMs = Math.max(pauseMs, reply?.retryAfterMs ?? 0)
        if (performance.now() + waitMs >= deadline) throw timedOut(`${type}.${method}`, error)
      }
      headers['troupe-retry'] = '1'
      await this.#sleep(waitMs, signal)
    }
  }

  readonly ids: Transport['ids'] = (type, { tag, after }, limit, limits) => {
    const query = new URLSearchParams({
      limit: String(limit),
      ...(tag !== undefined && { tag }),
      ...(after !== undefined && { after }),
    })
    return this.repeat(`entities/${encodeURIComponent(type)}?${query.toString()}`, {}, limits)
  }

  readonly page: Transport['page'] = (request, limits) => {
    if (request.kind === 'Find') return this.repeat(findPath(request), {}, limits)
    const { type, id, name, after, before, last, era } = request
    const path = pathWithId(['streams', type], id, name)
    const query = new URLSearchParams()
    for (const [option, value] of Object.entries({ after, before, last, era }))
      if (value !== undefined) query.set(option, String(value))
    return this.repeat(`${path}${path.includes('?') ? '&' : '?'}${query.toString()}`, {}, limits)
  }

  async repeat<T>(
    path: string,
    init: { method?: string } = {},
    { timeoutMs = CALL_TIMEOUT_MS, signal, onRetry }: ReadLimits = {},
  ): Promise<T> {
    const deadline = performance.now() + Math.min(timeoutMs, TIMEOUT_MS_MAX)
    for (let pauseMs = 25; ; pauseMs = Math.min(2 * pauseMs, 500)) {
      try {
        return await this.request<T>(path, init, Math.max(deadline - performance.now(), 1), signal)
      } catch (error) {
        if (!signal?.aborted) onRetry?.(error as Error)
        if (isRefusal(error) && (await this.#pauseAfterRefusal(deadline, signal))) continue
        if (signal?.aborted || !this.#mayRetry(error, this.#clockOffsetMs)) throw error
        const waitMs = Math.max(
          pauseMs,
          error.cause instanceof ForeignReply ? error.cause.retryAfterMs : 0,
        )
        if (performance.now() + waitMs >= deadline) throw error
        await this.#sleep(waitMs, signal)
      }
    }
  }

  async request<T>(
    path: string,
    init: { method?: string; headers?: object; body?: string } = {},
    timeoutMs: number = CALL_TIMEOUT_MS,
    signal?: AbortSignal,
  ): Promise<T> {
    signal?.throwIfAborted()
    this.#closed?.throwIfAborted()
    const controller = new AbortController()
    const abort = (): void => controller.abort(new Error('no reply in time'))
    const timer = setTimeout(abort, timeoutMs)
    const unlisten = this.#listen(signal, abort)
    let response: Reply
    let text: string
    try {
      const headers = { ...this.#headers, ...init.headers }
      response = await this.send(new URL(path, this.#base), {
        ...init,
        headers,
        signal: controller.signal,
      })
      this.#wasReached = true
      if ('troupe-deadline' in headers) this.#deadline = 'allowed'
      const time = Number(response.headers.get('troupe-time'))
      if (Number.isSafeInteger(time) && time > 0) {
        this.#clockOffsetMs = time - Date.now()
        this.#time = 'shown'
      }
      text = await response.text()
    } catch (error) {
      signal?.throwIfAborted()
      this.#closed?.throwIfAborted()
      const cause = ((error as Error).cause ?? error) as Error & { code?: string }
      // The errors matched here suggest a wrong URL. After any other error, assume that the gateway exists, which
      // enables retries.
      if (!/^(ECONNREFUSED|ENOTFOUND|bad port)$|CERT|SSL/.test(cause.code ?? cause.message))
        this.#wasReached = true
      throw new TroupeError(
        'UNREACHABLE',
        `cannot reach ${this.#base.origin} (${cause.code ?? cause.message}); check the URL, and that the app is running`,
        { cause },
      )
    } finally {
      clearTimeout(timer)
      unlisten()
    }
    return resultOf(response, text) as T
  }

  #listen(signal: AbortSignal | undefined, abort: () => void): () => void {
    signal?.addEventListener('abort', abort)
    if (this.#aborts.add(abort).size === 1) this.#closed?.addEventListener('abort', this.#abortAll)
    return () => {
      signal?.removeEventListener('abort', abort)
      this.#aborts.delete(abort)
      if (this.#aborts.size === 0) this.#closed?.removeEventListener('abort', this.#abortAll)
    }
  }

  #sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer)
        unlisten()
        resolve()
      }
      const timer = setTimeout(end, signal?.aborted || this.#closed?.aborted ? 0 : ms)
      const unlisten = this.#listen(signal, end)
    })
  }

  /** Backs off after OVERLOADED. Returns false immediately if too little time remains for another attempt. */
  async #pauseAfterRefusal(deadline: number, signal?: AbortSignal): Promise<boolean> {
    const ms = refusalPauseMs(deadline - performance.now(), Math.random())
    if (ms === undefined) return false
    await this.#sleep(ms, signal)
    return true
  }

  /**
   * Probes whether CORS rejects `Troupe-Deadline`. Browsers report a CORS rejection like a network failure, so the
   * probe compares harmless requests with and without the header.
   */
  async #isDeadlineRefused(until: number, signal: AbortSignal | undefined): Promise<boolean> {
    const origin = (globalThis as { location?: { origin: string } }).location?.origin
    if (origin === undefined || origin === this.#base.origin) return false
    for (const name of ['troupe-timeout', 'troupe-deadline', 'troupe-timeout', 'troupe-deadline']) {
      if (this.#deadline !== 'unknown') return this.#deadline === 'refused'
      const leftMs = Math.max(until - performance.now(), 1)
      const hasFailed = await this.request(
        'alive',
        { headers: { [name]: '1' } },
        leftMs,
        signal,
      ).then(() => false, isFetchFailure)
      if (hasFailed !== (name === 'troupe-deadline')) return false
    }
    if (this.#deadline === 'unknown') this.#deadline = 'refused'
    return this.#deadline === 'refused'
  }

  /** Decides whether to retry. The failed attempt computed its deadline with clock offset `offsetMs`. */
  #mayRetry(error: unknown, offsetMs: number): error is TroupeError {
    if (!this.#wasReached || !(error instanceof TroupeError)) return false
    // The attempt may have expired early because of a wrong clock offset, so retry if the offset has since changed
    // substantially.
    if (error.code === 'CALL_EXPIRED' || error.code === 'CALL_TIMED_OUT')
      return Math.abs(this.#clockOffsetMs - offsetMs) > CLOCK_ERROR_MS_MAX
    return error.code === 'UNREACHABLE' || error.code === 'NODE_STOPPED'
  }
}

function timedOut(label: string, cause: TroupeError): TroupeError {
  const message = `${label} timed out and may or may not be applied: ${cause.message}`
  return new TroupeError('CALL_TIMED_OUT', message, { cause })
}

function isRefusal(error: unknown): error is TroupeError & { readonly code: 'OVERLOADED' } {
  return error instanceof TroupeError && error.code === 'OVERLOADED'
}

function isFetchFailure(error: unknown): boolean {
  return error instanceof TroupeError && error.cause instanceof TypeError
}

function isExpired(error: unknown): error is TroupeError {
  return error instanceof TroupeError && error.code === 'CALL_EXPIRED'
}

/**
 * An expired call is retried if `#clockOffsetMs` has since changed by more than this: half the clock skew that gateways
 * tolerate.
 */
const CLOCK_ERROR_MS_MAX = 15_000

/**
 * Behind a proxy that hides `Troupe-Time`, these error codes distinguish the gateway's 429 and 5xx replies from the
 * proxy's.
 */
const GATEWAY_CODE =
  /^(CALL_(CYCLE|ENDED|EXPIRED|TIMED_OUT)|INTERNAL|INVALID_DEFINITION|(MAIL|OUT)BOX_FULL|METHOD_TIMED_OUT|NODE_STOPPED|START_FAILED|STATE_(REFUSED|TOO_NEW|UNREADABLE)|TOO_MANY_CALL_IDS|UNKNOWN_REMINDER|UNREACHABLE)$/

export function gatewayUrl(url: string | URL): URL {
  if (!/^https?:\/\/[^/@]+(\/|$)/i.test(String(url)) || !URL.canParse(String(url)))
    throw new TroupeError('INVALID_SETTING', 'the URL must look like http://127.0.0.1:7070')
  const base = new URL(url)
  base.pathname = base.pathname.replace(/(\/_troupe)?\/*$/, '/_troupe/')
  return base
}

export function entityPath(type: string, id: string, method?: string): string {
  return pathWithId(['entities', type], id, ...(method === undefined ? [] : [method]))
}

/** Marks an HTTP reply that came from a proxy or another server instead of Troupe. Used as an error's `cause`. */
class ForeignReply extends Error {
  /** The delay from the `Retry-After` header, which holds seconds or a date; 0 without that header. */
  readonly retryAfterMs: number

  constructor({ status, headers }: Reply) {
    super(`status ${status}`)
    const text = headers.get('retry-after') ?? ''
    const now = Date.parse(headers.get('date') ?? '') || Date.now()
    const ms = /^\d+(\.\d+)?$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - now
    this.retryAfterMs = ms > 0 ? ms : 0
  }
}

function resultOf(response: Reply, text: string): unknown {
  const { status, headers, url } = response
  let body: { result?: unknown; error?: Partial<UserError> } = {}
  try {
    body = Object(decode(text)) as typeof body
  } catch {
    // Not JSON: a proxy or another server replied.
  }
  if (status === 200 && 'result' in body)
    return headers.has('troupe-result') ? undefined : body.result
  const { code, message = '', details } = body.error ?? {}
  const isTransient = status === 408 || status === 429 || status >= 500
  // Check that the error comes from Troupe, because third-party API gateways use the same JSON shape.
  if (
    typeof code === 'string' &&
    (!isTransient || headers.has('troupe-time') || GATEWAY_CODE.test(code))
  ) {
    throw status === 422
      ? new UserError(code, message, details)
      : new TroupeError(code as TroupeErrorCode, message)
  }
  const cause = new ForeignReply(response)
  const wait =
    cause.retryAfterMs > 0 ? ` (retry after ${Math.ceil(cause.retryAfterMs / 1_000)} s)` : ''
  throw new TroupeError(
    isTransient ? 'UNREACHABLE' : 'NOT_FOUND',
    `${url} replied with status ${status}${wait}, and not as a Troupe gateway; check the ${isTransient ? 'proxy and the ' : ''}URL`,
    { cause },
  )
}
