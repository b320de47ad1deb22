import { durationMs } from '../duration.ts'
import { checkOptionNames, type StreamRequest } from './stream-client.ts'
import type { SubscribeRequest, Subscription } from './live-client.ts'
import type { User } from '../api/live-types.ts'
import { TroupeError, type TroupeErrorCode, UserError } from '../errors.ts'
import { CALL_TIMEOUT_MS, type EntityCall } from './handles.ts'
import { Connection, type Problem } from '../sockets/connection.ts'
import { Close, type SocketPlatform } from '../sockets/platform.ts'
import { decode, encode } from '../values.ts'
import {
  frameOf,
  HEAD_LENGTH_MAX,
  LIVE_VERSION,
  TIMEOUT_MS_MAX,
  type ToClient,
  type ToNode,
} from './live-protocol.ts'
import { refusalPauseMs } from './refusal-pause.ts'
import { RemoteSubscription } from './remote-subscription.ts'

export interface LivePlatform extends SocketPlatform {
  /** A clock that goes on while the device sleeps. */
  now(): number
  /** Keeps the process alive until the returned function is called. */
  hold(): () => void
}

export interface Credentials {
  readonly isUser: boolean
  token(): string | undefined | Promise<string | undefined>
}

interface OpenCall {
  readonly args: string
  readonly deadline: number
  head(ref: number, leftMs: number): ToNode
  wasSent: boolean
  /** It was sent on a connection that has been lost, so it may have been applied. */
  isInDoubt: boolean
  end(error: unknown, result?: unknown): void
}

/** Carries calls and subscriptions over one WebSocket, which is open while there are any. Runs in browsers too. */
export class SocketClient {
  readonly #platform: LivePlatform
  readonly #connection: Connection<TroupeError>
  readonly #isUser: boolean
  /** Oldest first. */
  readonly #unsent = new Set<OpenCall>()
  readonly #calls = new Set<OpenCall>()
  /** What the node has open, also after the caller has stopped waiting. */
  readonly #sent = new Map<number, OpenCall>()
  #sentCharacters = 0
  readonly #subscriptions = new Map<number, RemoteSubscription>()
  /** Undefined while there is no connection. */
  #welcome: (ToClient & { readonly t: 'welcome' }) | undefined
  #user: string | undefined
  #clockOffsetMs = 0
  #wasReached = false
  #lastFailure: TroupeError | undefined
  #refs = 0
  #isStarted = false
  #release: (() => void) | undefined
  #cancelIdle: (() => void) | undefined

  constructor(urls: readonly string[], platform: LivePlatform, credentials: Credentials) {
    this.#platform = platform
    this.#isUser = credentials.isUser
    this.#connection = new Connection(urls, platform, {
      ping: frameOf({ t: 'ping' }),
      backoffMsMax: 5_000,
      hello: async () =>
        frameOf({
          t: 'hello',
          version: LIVE_VERSION,
          token: await credentials.token(),
          isRefusable: true,
        }),
      receive: (frame) => this.#receive(frame as string),
      failure: (problem, cause, url) => this.#failureOf(problem, cause, url),
      lost: (failure) => this.#lost(failure),
    })
  }

  /** Repeats the call under one id until its timeout, across connections. */
  async call({ type, id, method: name, args, options = {} }: EntityCall): Promise<unknown> {
    checkOptionNames(options, ['idempotencyKey', 'timeout', 'signal', 'as'])
    const { idempotencyKey: key, timeout = CALL_TIMEOUT_MS, signal } = options
    const timeoutMs = durationMs(timeout, 'timeout', 1)
    if (timeoutMs > TIMEOUT_MS_MAX)
      throw new TroupeError('INVALID_SETTING', 'timeout must be at most an hour')
    if (key !== undefined && !(typeof key === 'string' && key.length >= 1 && key.length <= 255))
      throw new TroupeError(
        'INVALID_SETTING',
        'idempotencyKey must be a string of 1 to 255 characters',
      )
    const target = {
      ...addressOf({ type, id, name, as: options.as }),
      key,
      callId: this.#platform.secret(),
    }
    return await this.#request(
      `${type}.${name}`,
      encode(args, 'arguments'),
      timeoutMs,
      signal,
      (call, ref, leftMs) => {
        const deadline = Math.max(Math.floor(call.deadline + this.#clockOffsetMs), 0)
        return { t: 'call', ref, ...target, isRetry: call.wasSent, timeout: leftMs, deadline }
      },
    )
  }

  async page(request: StreamRequest): Promise<unknown> {
    const { type, name, after, before, last, era } = request
    const head = { ...addressOf(request), after, before, last, era }
    return await this.#request(`${type}.${name}`, '', CALL_TIMEOUT_MS, undefined, (_, ref) => ({
      t: 'page',
      ref,
      ...head,
    }))
  }

  subscribe(request: SubscribeRequest): Subscription {
    addressOf(request)
    const ref = ++this.#refs
    const tell = (t: 'more' | 'close'): void => {
      if (this.#welcome && this.#subscriptions.has(ref)) this.#send({ t, ref })
    }
    // A subscription that resumes waits for as long as it takes.
    const cancel = request.isRetry
      ? undefined
      : this.#platform.after(CALL_TIMEOUT_MS, () => {
          if (this.#welcome === undefined)
            this.#endSubscription(ref, this.#timedOut(`${request.type}.${request.name}`, false))
        })
    const subscription = new RemoteSubscription(
      request,
      () => tell('more'),
      () => {
        cancel?.()
        tell('close')
        this.#subscriptions.delete(ref)
        this.#adjust()
      },
    )
    this.#subscriptions.set(ref, subscription)
    if (this.#welcome) this.#sendSubscription(ref, request)
    this.#adjust()
    return subscription
  }

  #request(
    label: string,
    args: string,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    head: (call: OpenCall, ref: number, leftMs: number) => ToNode,
  ): Promise<unknown> {
    signal?.throwIfAborted()
    return new Promise((resolve, reject) => {
      const abort = (): void => call.end(signal?.reason)
      // The node gets time to report the cause of a timeout.
      const cancel = this.#platform.after(timeoutMs + 500, () =>
        call.end(this.#timedOut(label, call.wasSent)),
      )
      const call: OpenCall = {
        args,
        deadline: this.#platform.now() + timeoutMs,
        head: (ref, leftMs) => head(call, ref, leftMs),
        wasSent: false,
        isInDoubt: false,
        end: (error, result) => {
          if (!this.#calls.delete(call)) return
          this.#unsent.delete(call)
          cancel()
          signal?.removeEventListener('abort', abort)
          if (error === undefined) resolve(result)
          else reject(error as Error)
          this.#adjust()
        },
      }
      signal?.addEventListener('abort', abort)
      this.#calls.add(call)
      this.#unsent.add(call)
      this.#sendCalls()
      this.#adjust()
    })
  }

  /** Sends as many as the node allows. */
  #sendCalls(): void {
    const limits = this.#welcome
    if (limits === undefined) return
    for (const call of this.#unsent) {
      if (
        this.#sent.size >= limits.calls ||
        this.#sentCharacters + call.args.length > limits.characters
      )
        return
      this.#unsent.delete(call)
      const leftMs = Math.min(Math.floor(call.deadline - this.#platform.now()), TIMEOUT_MS_MAX)
      if (leftMs < 1) continue
      const ref = ++this.#refs
      this.#send(call.head(ref, leftMs), call.args)
      call.wasSent = true
      this.#sent.set(ref, call)
      this.#sentCharacters += call.args.length
    }
  }

  #sendSubscription(ref: number, request: SubscribeRequest): void {
    const head = { ref, ...addressOf(request), isRetry: request.isRetry }
    if (request.kind === 'Watch') this.#send({ t: 'watch', ...head }, request.args)
    else
      this.#send({
        t: 'follow',
        ...head,
        after: request.after,
        last: request.last,
        era: request.era,
      })
  }

  #send(head: ToNode, value = ''): void {
    this.#connection.sendFrame(frameOf(head, value === '' ? [] : [value]))
  }

  #receive(frame: string): void {
    const [first = '', ...values] = frame.split('\n')
    const head = JSON.parse(first) as ToClient
    if (head.t === 'renew') return this.#connection.greet()
    if (head.t === 'welcome' || head.t === 'pong')
      this.#clockOffsetMs = head.time - this.#platform.now()
    if (head.t === 'welcome') return this.#opened(head)
    if (head.t === 'pong') return
    const [value] = values
    if (head.t === 'value')
      this.#subscriptions.get(head.ref)?.push({ type: 'Value', value: value as string })
    else if (head.t === 'entries')
      this.#subscriptions
        .get(head.ref)
        ?.push({ type: 'Entries', era: head.era, after: head.after, entries: values })
    else if (head.t === 'result') this.#finish(head.ref, undefined, decode(value as string))
    else if (head.t === 'error') {
      const { ref, code, message } = head
      const error =
        value === undefined
          ? new TroupeError(code as TroupeErrorCode, message)
          : new UserError(code, message, decode(value))
      if (error instanceof TroupeError && code === 'NODE_STOPPED')
        return this.#connection.fail(error)
      this.#endSubscription(ref, error)
      this.#finish(ref, error)
    }
  }

  #opened(welcome: ToClient & { readonly t: 'welcome' }): void {
    // Call ids belong to a user, so another user's retry would be a second call.
    if (this.#wasReached && welcome.user !== this.#user) {
      for (const call of this.#calls)
        call.end(
          new TroupeError(
            'UNAUTHENTICATED',
            `the token is now another user's${call.wasSent ? APPLIED : ''}`,
          ),
        )
    }
    this.#welcome = welcome
    this.#user = welcome.user
    this.#wasReached = true
    this.#lastFailure = undefined
    for (const [ref, { request }] of this.#subscriptions) this.#sendSubscription(ref, request)
    this.#sendCalls()
  }

  #finish(ref: number, error: Error | undefined, result?: unknown): void {
    const call = this.#sent.get(ref)
    if (call === undefined) return
    this.#sent.delete(ref)
    this.#sentCharacters -= call.args.length
    if (error === undefined) this.#connection.resetBackoff()
    const code = error instanceof TroupeError ? error.code : undefined
    if (code === 'OVERLOADED') this.#refused(call, error as TroupeError)
    // This refusal promises that the call was not applied, and the node knows only its own attempt.
    else if (call.isInDoubt && code === 'TOO_MANY_REQUESTS')
      this.#sendLater(call, RESEND_MS * (1 + this.#platform.random()))
    else call.end(error, result)
    this.#sendCalls()
  }

  /** The attempt was not started, so the next one is a retry only if an earlier one is in doubt. */
  #refused(call: OpenCall, error: TroupeError): void {
    const pauseMs = refusalPauseMs(call.deadline - this.#platform.now(), this.#platform.random())
    call.wasSent = call.isInDoubt
    if (pauseMs !== undefined) this.#sendLater(call, pauseMs)
    else if (!call.isInDoubt) call.end(error)
  }

  #sendLater(call: OpenCall, delayMs: number): void {
    const welcome = this.#welcome
    this.#platform.after(delayMs, () => {
      // A new connection has sent it already.
      if (this.#welcome !== welcome || !this.#calls.has(call)) return
      this.#unsent.add(call)
      this.#sendCalls()
    })
  }

  #endSubscription(ref: number, ending: Error | { readonly type: 'Lost' }): void {
    const subscription = this.#subscriptions.get(ref)
    if (subscription === undefined) return
    this.#subscriptions.delete(ref)
    subscription.push(ending)
    // After a loss the reader subscribes again at once, and the backoff must go on.
    if (ending instanceof Error) this.#adjust()
  }

  #lost(failure: TroupeError | undefined): void {
    const wasOpen = this.#welcome !== undefined
    this.#welcome = undefined
    this.#lastFailure = failure
    for (const call of this.#sent.values()) call.isInDoubt = true
    this.#sent.clear()
    this.#sentCharacters = 0
    this.#unsent.clear()
    for (const call of this.#calls) this.#unsent.add(call)
    // Until a node was reached, a refused connection is more likely a wrong URL than a restart.
    const isTransient =
      failure?.code === 'NODE_STOPPED' ||
      (failure?.code === 'UNREACHABLE' && (this.#wasReached || !WRONG_URL.test(failure.message)))
    if (failure === undefined || isTransient) {
      if (wasOpen) for (const ref of this.#subscriptions.keys()) this.#endSubscription(ref, LOST)
      return
    }
    for (const ref of this.#subscriptions.keys()) this.#endSubscription(ref, failure)
    for (const call of this.#calls)
      call.end(
        call.wasSent
          ? new TroupeError(failure.code, failure.message + APPLIED, { cause: failure })
          : failure,
      )
    this.#stop()
  }

  #failureOf(problem: Problem, cause: unknown, url: string): TroupeError {
    const reason = cause instanceof Error ? cause.message : String(cause)
    const fail = (code: TroupeErrorCode, context: string): TroupeError =>
      new TroupeError(code, `${context}: ${reason}`, { cause })
    if (problem === 'Dial') return fail('INVALID_SETTING', `cannot connect to ${url}`)
    if (problem === 'Token')
      return fail(this.#wasReached ? 'UNREACHABLE' : 'UNAUTHENTICATED', 'cannot get a token')
    if (problem === Close.unauthorized)
      return fail(this.#isUser ? 'UNAUTHENTICATED' : 'UNAUTHORIZED', url)
    return fail((typeof problem === 'number' && CODES[problem]) || 'UNREACHABLE', url)
  }

  #timedOut(label: string, wasSent: boolean): TroupeError {
    const cause = this.#lastFailure
    const message = `${label} timed out${wasSent ? ' and may or may not be applied' : ''}: ${cause?.message ?? 'no reply in time'}`
    return new TroupeError('CALL_TIMED_OUT', message, { cause })
  }

  /** Connects when there is work, and disconnects a while after the last. */
  #adjust(): void {
    const isBusy = this.#calls.size + this.#subscriptions.size > 0
    if (isBusy !== (this.#release !== undefined)) {
      this.#release?.()
      this.#cancelIdle?.()
      this.#release = isBusy ? this.#platform.hold() : undefined
      if (!isBusy)
        this.#cancelIdle = this.#platform.after(this.#welcome ? IDLE_MS : 0, () => this.#stop())
    }
    if (!isBusy || this.#isStarted) return
    this.#isStarted = true
    this.#connection.start()
  }

  #stop(): void {
    this.#isStarted = false
    this.#connection.stop()
  }
}

/** Checked here, because the node closes the connection after a malformed frame. */
function addressOf({
  type,
  id,
  name,
  as,
}: {
  type: string
  id: string
  name: string
  as?: User | undefined
}): { type: string; id: string; name: string; as: string | undefined } {
  if (typeof id !== 'string' || id.length > 256)
    throw new TroupeError(
      'INVALID_ENTITY_ID',
      'an entity id must be a string of 1 to 256 characters',
    )
  if (typeof name !== 'string' || type.length + name.length > 1_000)
    throw new TroupeError(
      'INVALID_SETTING',
      'the name of a type, method or stream must be a short string',
    )
  return {
    type,
    id,
    name,
    as: as === undefined ? as : encode(as, 'the caller', HEAD_LENGTH_MAX / 4),
  }
}

const CODES: Readonly<Record<number, TroupeErrorCode>> = {
  [Close.forbidden]: 'FORBIDDEN',
  [Close.notFound]: 'NOT_FOUND',
  [Close.malformed]: 'BAD_REQUEST',
  [Close.tooLarge]: 'VALUE_TOO_LARGE',
}
const WRONG_URL = /ECONNREFUSED|ENOTFOUND|certificate|SSL|response: (404|[23]0\d)/
const LOST = { type: 'Lost' } as const
const APPLIED = '. An earlier attempt may have been applied'
const IDLE_MS = 30_000
const RESEND_MS = 500
