import { durationMs } from '../duration.ts'
import { checkOptionNames, type StreamRequest } from './stream-client.ts'
import type { SubscribeRequest, Subscription } from './live-client.ts'
import type { User } from '../api/live-types.ts'
import { TroupeError, type TroupeErrorCode, UserError } from '../errors.ts'
import { LinkedList, type ListNode } from '../linked-list.ts'
import { CALL_TIMEOUT_MS, type EntityCall } from './handles.ts'
import { Connection, type Problem } from '../sockets/connection.ts'
import { Close, type SocketPlatform } from '../sockets/platform.ts'
import { TokenPace } from '../sockets/token-pace.ts'
import { decode, encode } from '../values.ts'
import { CallIds } from './call-ids.ts'
import { Identities, type Identity, type TokenSource, type UseIdentities } from './identities.ts'
import {
  CHECKS_MAX,
  CONFIRM_LENGTH,
  frameOf,
  HEAD_LENGTH_MAX,
  LIVE_VERSION,
  TIMEOUT_MS_MAX,
  type ToClient,
  type ToNode,
} from './live-protocol.ts'
import { type DeviceClocks, NodeClock } from './node-clock.ts'
import type { ReadLimits } from './read-limits.ts'
import { refusalPauseMs } from './refusal-pause.ts'
import { RemoteSubscription } from './remote-subscription.ts'

export interface LivePlatform extends SocketPlatform, DeviceClocks {
  /** Keeps the process alive until the returned function is called. */
  hold(): () => void
}

/**
 * The state of a client's WebSocket. It is `'offline'` while the node is unreachable or stopping, or a failed token
 * fetch is being retried. It is `'refused'` after a sign-out or a permanent failure, such as a rejected token.
 */
export type ConnectionStatus = 'connecting' | 'online' | 'offline' | 'refused'

export interface SocketOptions {
  readonly isUser: boolean
  readonly token: TokenSource
  /** The call id generator, shared by a service's connections. */
  readonly ids?: CallIds
  readonly signal?: AbortSignal | undefined
  readonly onStatus?: ((status: ConnectionStatus) => void) | undefined
}

interface OpenCall {
  readonly args: string
  /** Empty while the call's token is being fetched. */
  identities: readonly Identity[]
  /** The call's deadline, on the monotonic clock. */
  deadline: number
  /** Builds an attempt's frame header. For a method call, returns undefined if the deadline has passed. */
  head(ref: number, leftMs: number, nodeNow: number): ToNode | undefined
  progressed(): void
  /** Where the call last joined the queue of unsent calls. */
  place: ListNode<OpenCall> | undefined
  wasSent: boolean
  /** Whether an attempt was in flight when a connection was lost, so that the call may have been applied. */
  isInDoubt: boolean
  end(error: unknown, result?: unknown): void
}

/**
 * Carries calls and subscriptions over one WebSocket, which opens on demand and closes when idle. Runs in browsers too.
 */
export class SocketClient {
  readonly #platform: LivePlatform
  readonly #connection: Connection<TroupeError>
  readonly #options: SocketOptions
  readonly #identities: Identities
  /** A service's call id generator. Users' call ids are random instead. */
  readonly #ids: CallIds | undefined
  #nodes = 1
  /** The identity whose token this client last sent in a `hello` frame. */
  #greeted: Identity
  /** Tokens awaiting a check by the node, oldest first. The value is true once the `check` frame was sent. */
  readonly #checks = new Map<Identity, boolean>()
  readonly #clock: NodeClock
  #unsent = new LinkedList<OpenCall>()
  readonly #calls = new Set<OpenCall>()
  /** The calls in flight by ref, including those that the caller has abandoned. */
  readonly #sent = new Map<number, OpenCall>()
  #sentCharacters = 0
  readonly #subscriptions = new Map<number, RemoteSubscription>()
  /** The node's greeting on the current connection; undefined while there is no connection. */
  #welcome: Welcome | undefined
  /** The user of the latest connection. Empty for a service. */
  #user: string | undefined
  /** The parts of large frames that have arrived so far, by ref. */
  readonly #parts = new Map<number, string>()
  /** The total length of received frames not yet acknowledged. */
  #unconfirmed = 0
  #status: ConnectionStatus | undefined
  #tokenFailures = 0
  /** Decides which polls check for a new token. The others check only for a sign-out. */
  readonly #pace = new TokenPace(TOKEN_BACKOFF_SECONDS_MAX)
  #skippedPolls = 0
  #cancelPoll: (() => void) | undefined
  #wasReached = false
  #lastFailure: TroupeError | undefined
  #refs = 0
  #isStarted = false
  #release: (() => void) | undefined
  #cancelIdle: (() => void) | undefined

  constructor(urls: readonly string[], platform: LivePlatform, options: SocketOptions) {
    this.#platform = platform
    this.#options = options
    if (!options.isUser) this.#ids = options.ids ?? new CallIds(() => platform.secret())
    this.#identities = new Identities(options.token, platform, (cause) =>
      this.#connection.lackToken(cause),
    )
    this.#greeted = this.#identities.latest
    this.#clock = new NodeClock(platform)
    this.#connection = new Connection(urls, platform, {
      ping: frameOf({ t: 'ping' }),
      backoffMsMax: 5_000,
      hello: async () => {
        const [token, identity] = await this.#identities.forHello(this.#welcome !== undefined)
        this.#greeted = identity
        return frameOf({
          t: 'hello',
          version: LIVE_VERSION,
          token,
          isRefusable: true,
          confirms: true,
        })
      },
      receive: (frame) => this.#receive(frame as string),
      failure: (problem, cause, url) => this.#failureOf(problem, cause, url),
      lost: (failure) => this.#lost(failure),
    })
  }

  /** The size of the cluster, as the node last reported it. Undefined while there is no connection. */
  get nodes(): number | undefined {
    return this.#welcome && this.#nodes
  }

  /** Connects before the first call, and disconnects if no call comes within `IDLE_MS`. */
  open(): void {
    this.#cancelIdle = this.#platform.after(IDLE_MS, () => this.#stop())
    this.#start()
  }

  /** Sends a call, retrying under one call id across reconnects until its timeout. */
  call(call: EntityCall): Promise<unknown> {
    const attempts = (callId: string): Promise<unknown> => this.#attempts(call, callId)
    return this.#ids?.run(call.id, attempts) ?? attempts(this.#platform.secret())
  }

  async #attempts(
    { type, id, method: name, args, options = {} }: EntityCall,
    callId: string,
  ): Promise<unknown> {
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
    const { as } = addressOf({ type, id, name, as: options.as })
    let latestDeadline: number | undefined
    return await this.#request(
      `${type}.${name}`,
      encode(args, 'arguments'),
      timeoutMs,
      signal,
      (call, ref, leftMs, nodeNow) => {
        // The monotonic clock may stop while a device sleeps, which would extend the deadline. Cap the deadline, or a
        // retry could arrive after the result stored for deduplication has expired.
        latestDeadline ??= nodeNow + leftMs + SKEW_MS_MAX
        const deadline = Math.floor(Math.min(nodeNow + leftMs, latestDeadline))
        if (deadline - nodeNow < 1) return undefined
        return {
          t: 'call',
          ref,
          type,
          id,
          name,
          as,
          key,
          callId,
          isRetry: call.wasSent,
          timeout: leftMs,
          deadline,
        }
      },
    )
  }

  async page(request: StreamRequest, { timeoutMs, signal }: ReadLimits = {}): Promise<unknown> {
    const { type, name, after, before, last, era } = request
    const head = { ...addressOf(request), after, before, last, era }
    const ms = timeoutMs && Math.min(timeoutMs, TIMEOUT_MS_MAX)
    return await this.#request(`${type}.${name}`, '', ms, signal, (_, ref) => ({
      t: 'page',
      ref,
      ...head,
    }))
  }

  subscribe(request: SubscribeRequest): Subscription {
    addressOf(request)
    const ref = ++this.#refs
    const tell = (t: 'more' | 'close'): void => {
      if (subscription.isSent && this.#subscriptions.has(ref)) this.#send({ t, ref })
    }
    // A subscription that resumes has no timeout: it waits until a node is reachable again.
    const cancel = request.isRetry
      ? undefined
      : this.#platform.after(CALL_TIMEOUT_MS, () => {
          if (!subscription.isSent)
            this.#endSubscription(ref, this.#timedOut(`${request.type}.${request.name}`, false))
        })
    const subscription: RemoteSubscription = new RemoteSubscription(
      request,
      () => this.#mayShow(subscription.identities),
      () => tell('more'),
      () => {
        cancel?.()
        tell('close')
        this.#subscriptions.delete(ref)
        this.#parts.delete(ref)
        this.#adjust()
      },
    )
    const begin = (identities: readonly Identity[]): void => {
      if (!this.#subscriptions.has(ref)) return
      subscription.identities = identities
      if ([...identities, this.#identities.latest].some(isSignedOut))
        return this.#endSubscription(ref, unauthenticated(SIGNED_OUT))
      this.#sendSubscription(ref, subscription)
      this.#flush()
    }
    if (this.#options.signal?.aborted) subscription.close()
    else {
      this.#subscriptions.set(ref, subscription)
      if (request.identities) begin(request.identities)
      else this.#identify(begin)
      this.#adjust()
    }
    return subscription
  }

  /**
   * Queues a call or page request. Without `timeoutMs`, the default timeout restarts whenever a chunk of the reply
   * arrives.
   */
  #request(
    label: string,
    args: string,
    timeoutMs: number | undefined,
    signal: AbortSignal | undefined,
    head: (call: OpenCall, ref: number, leftMs: number, nodeNow: number) => ToNode | undefined,
  ): Promise<unknown> {
    signal?.throwIfAborted()
    this.#options.signal?.throwIfAborted()
    return new Promise((resolve, reject) => {
      const abort = (): void => call.end(signal?.reason)
      let cancel: (() => void) | undefined
      const startTimeout = (ms: number = CALL_TIMEOUT_MS): void => {
        cancel?.()
        call.deadline = this.#platform.elapsed() + ms
        // Allow 500 ms extra for the node to report why it timed out.
        cancel = this.#platform.after(ms + 500, () => call.end(this.#timedOut(label, call.wasSent)))
      }
      const call: OpenCall = {
        args,
        identities: [],
        deadline: 0,
        head: (ref, leftMs, nodeNow) => head(call, ref, leftMs, nodeNow),
        progressed: () => {
          if (timeoutMs === undefined && this.#calls.has(call)) startTimeout()
        },
        place: undefined,
        wasSent: false,
        isInDoubt: false,
        end: (error, result) => {
          if (!this.#calls.delete(call)) return
          if (call.place !== undefined) this.#unsent.remove(call.place)
          cancel?.()
          signal?.removeEventListener('abort', abort)
          if (error === undefined) resolve(result)
          else reject(error as Error)
          this.#adjust()
        },
      }
      startTimeout(timeoutMs)
      signal?.addEventListener('abort', abort)
      this.#calls.add(call)
      call.place = this.#unsent.push(call)
      this.#identify((identities) => {
        call.identities = identities
        if (identities.some(isSignedOut)) call.end(unauthenticated(SIGNED_OUT))
        else this.#needsCheck(identities)
        this.#flush()
      })
      this.#adjust()
    })
  }

  #mayShow(identities: readonly Identity[]): boolean {
    if (this.#options.signal?.aborted) return false
    if (this.#identities.latest.token === '') throw unauthenticated(SIGNED_OUT)
    if (!this.#areConnected(identities)) throw unauthenticated(OTHER_USER)
    return true
  }

  /** Checks whether a request's tokens are known to be those of the latest connection's user. */
  #areConnected(identities: readonly Identity[]): boolean {
    return identities.length > 0 && identities.every(({ user }) => user === this.#user)
  }

  /** Passes a new request's identities to `use`. If the token is new, the next `#flush` asks the node to check it. */
  #identify(use: UseIdentities): void {
    this.#identities.identify((identities) => {
      this.#actOnToken()
      use(identities)
    })
  }

  #noticeSignOut(): void {
    this.#identities.noticeSignOut(() => {
      this.#actOnToken()
      this.#flush()
    })
  }

  #actOnToken(): void {
    const { latest } = this.#identities
    if (latest.token !== '') return this.#needsCheck([latest])
    this.#endSubscriptions(unauthenticated(SIGNED_OUT))
    this.#report('refused')
  }

  #needsCheck(identities: readonly Identity[]): void {
    for (const identity of identities)
      if (this.#welcome && identity.user === undefined && !this.#checks.has(identity))
        this.#checks.set(identity, false)
  }

  /** Polls for sign-outs and new tokens while subscriptions are open. */
  #poll(): void {
    this.#cancelPoll = this.#platform.after(POLL_MS, () => {
      this.#poll()
      if (this.#subscriptions.size === 0) return
      if (++this.#skippedPolls < this.#pace.seconds) return this.#noticeSignOut()
      this.#skippedPolls = 0
      const before = this.#identities.latest
      const began = this.#platform.elapsed()
      this.#identify(([identity]) => {
        const waitedMs = this.#identities.isSynchronous ? 0 : this.#platform.elapsed() - began
        this.#pace.record(identity !== before, waitedMs)
        this.#flush()
      })
    })
  }

  #flush(): void {
    const welcome = this.#welcome
    if (welcome === undefined) return
    this.#sendCalls(welcome)
    if (this.#checks.size === 0) return
    let open = 0
    for (const [identity, isAsked] of this.#checks) {
      if (++open > CHECKS_MAX) return
      if (isAsked) continue
      const { order: ref, token = '' } = identity
      this.#checks.set(identity, true)
      this.#send({ t: 'check', ref, token, isNewer: ref >= this.#greeted.order })
    }
  }

  /**
   * Sends queued calls in order, within the node's `limits`. A call also waits until its token is checked and the
   * node's time is known.
   */
  #sendCalls(limits: Welcome): void {
    if (this.#unsent.size > 0 && this.#clock.hasJumped) this.#askForTime()
    const nodeNow = this.#clock.now
    for (let call; (call = this.#unsent.first) !== undefined;) {
      if (
        nodeNow === undefined ||
        !this.#areConnected(call.identities) ||
        this.#sent.size >= limits.calls ||
        this.#sentCharacters + call.args.length > limits.characters
      )
        return
      this.#unsent.shift()
      const leftMs = Math.min(Math.floor(call.deadline - this.#platform.elapsed()), TIMEOUT_MS_MAX)
      const ref = ++this.#refs
      const head = leftMs < 1 ? undefined : call.head(ref, leftMs, nodeNow)
      if (head === undefined) continue
      this.#send(head, call.args)
      call.wasSent = true
      this.#sent.set(ref, call)
      this.#sentCharacters += call.args.length
    }
  }

  #askForTime(): void {
    this.#clock.reset()
    this.#send({ t: 'ping' })
  }

  /**
   * Sends a subscription once the node has confirmed that its token belongs to the connection's user. Ends the
   * subscription if the token is another user's.
   */
  #sendSubscription(ref: number, subscription: RemoteSubscription): void {
    const { request, identities } = subscription
    if (this.#welcome === undefined || identities.length === 0 || subscription.isSent) return
    if (identities.some(({ user }) => user === undefined)) return this.#needsCheck(identities)
    if (!this.#areConnected(identities))
      return this.#endSubscription(ref, unauthenticated(OTHER_USER))
    subscription.isSent = true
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
    this.#unconfirmed += frame.length
    if (this.#welcome && this.#unconfirmed >= CONFIRM_LENGTH) {
      this.#send({ t: 'got', length: this.#unconfirmed })
      this.#unconfirmed = 0
    }
    this.#handle(frame)
  }

  #handle(frame: string): void {
    const [first = '', ...values] = frame.split('\n')
    const head = JSON.parse(first) as ToClient
    if (head.t === 'renew') return this.#connection.greet()
    if (head.t === 'welcome') return this.#opened(head)
    if (head.t === 'checked') return this.#checked(head.ref, head.user)
    if (head.t === 'part') return this.#join(head, frame.slice(first.length + 1))
    if (head.t === 'pong') {
      this.#clock.heard(head.time)
      this.#nodes = head.nodes || 1
      return this.#flush()
    }
    if (this.#subscriptions.has(head.ref)) this.#noticeSignOut()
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

  #join({ ref, isLast }: ToClient & { readonly t: 'part' }, text: string): void {
    const call = this.#sent.get(ref)
    const joined = (this.#parts.get(ref) ?? '') + text
    this.#parts.delete(ref)
    if (call === undefined && !this.#subscriptions.has(ref)) return
    call?.progressed()
    if (isLast) this.#handle(joined)
    else this.#parts.set(ref, joined)
  }

  #opened(welcome: Welcome): void {
    const { user = '' } = welcome
    this.#identities.confirm(this.#greeted, user)
    this.#welcome = welcome
    this.#nodes = welcome.nodes || 1
    this.#user = user
    this.#wasReached = true
    this.#lastFailure = undefined
    this.#clock.reset()
    this.#clock.heard(welcome.time)
    this.#report('online')
    if (typeof this.#options.token === 'function') this.#poll()
    for (const { identities } of this.#calls) this.#needsCheck(identities)
    // Fail calls begun by another user. Call ids are scoped by user, so retrying as the new user could apply a call
    // twice.
    this.#endCalls(unauthenticated(OTHER_USER), (each) => (each.user ?? user) !== user)
    for (const [ref, subscription] of this.#subscriptions) this.#sendSubscription(ref, subscription)
    this.#flush()
  }

  /** Handles the reply to a token check. `named` is the token's user, or undefined if the token was rejected. */
  #checked(order: number, named: string | undefined): void {
    let identity: Identity | undefined
    for (identity of this.#checks.keys()) if (identity.order === order) break
    if (identity?.order !== order) throw new Error('no such check is open')
    this.#checks.delete(identity)
    // If the page loaded with a stale token and then refreshed it, run the stale token's requests as the current user.
    const user = named ?? (this.#identities.wasRefreshedAtLoad(identity) ? this.#user : undefined)
    identity.user = user
    const isLatest = identity === this.#identities.latest
    if (user === this.#user) {
      if (isLatest) this.#report('online')
      for (const [ref, each] of this.#subscriptions) this.#sendSubscription(ref, each)
    } else if (user !== undefined && order >= this.#greeted.order) {
      this.#endSubscriptions(unauthenticated(OTHER_USER), (each) => each.user === this.#user)
      return this.#reconnect()
    } else {
      const error = unauthenticated(user === undefined ? REFUSED : OTHER_USER)
      if (isLatest) this.#report('refused')
      this.#endSubscriptions(error, (each) => isLatest || each === identity)
      this.#endCalls(error, (each) => each === identity)
    }
    this.#flush()
  }

  #reconnect(): void {
    this.#connection.stop()
    this.#connection.start()
  }

  #finish(ref: number, error: Error | undefined, result?: unknown): void {
    const call = this.#sent.get(ref)
    if (call === undefined) return
    this.#sent.delete(ref)
    this.#sentCharacters -= call.args.length
    if (error === undefined) this.#connection.resetBackoff()
    const code = error instanceof TroupeError ? error.code : undefined
    if (code === 'CALL_EXPIRED') this.#askForTime()
    if (code === 'OVERLOADED') this.#refused(call, error as TroupeError)
    // Resend rather than fail: TOO_MANY_REQUESTS would tell the caller "not applied", but an earlier attempt may have
    // been applied.
    else if (call.isInDoubt && code === 'TOO_MANY_REQUESTS')
      this.#sendLater(call, RESEND_MS * (1 + this.#platform.random()))
    else call.end(error, result)
    this.#flush()
  }

  /**
   * Resends a call after OVERLOADED and a backoff, if time remains. The resend is marked as a retry only if an earlier
   * attempt may have been applied.
   */
  #refused(call: OpenCall, error: TroupeError): void {
    const pauseMs = refusalPauseMs(
      call.deadline - this.#platform.elapsed(),
      this.#platform.random(),
    )
    call.wasSent = call.isInDoubt
    if (pauseMs !== undefined) this.#sendLater(call, pauseMs)
    else if (!call.isInDoubt) call.end(error)
  }

  #sendLater(call: OpenCall, delayMs: number): void {
    const welcome = this.#welcome
    this.#platform.after(delayMs, () => {
      // Skip calls that have ended, or that a reconnect resends anyway.
      if (this.#welcome !== welcome || !this.#calls.has(call)) return
      call.place = this.#unsent.push(call)
      this.#flush()
    })
  }

  #endCalls(error: TroupeError, selects: (identity: Identity) => boolean): void {
    for (const call of this.#calls) {
      if (!call.identities.some(selects)) continue
      call.end(
        call.wasSent
          ? new TroupeError(error.code, error.message + APPLIED, { cause: error })
          : error,
      )
    }
  }

  #endSubscriptions(error: Error, selects: (identity: Identity) => boolean = () => true): void {
    for (const [ref, { identities, isSent }] of this.#subscriptions) {
      if (!identities.some(selects)) continue
      if (isSent && this.#welcome) this.#send({ t: 'close', ref })
      this.#endSubscription(ref, error)
    }
  }

  #endSubscription(ref: number, ending: Error | { readonly type: 'Lost' }): void {
    const subscription = this.#subscriptions.get(ref)
    if (subscription === undefined) return
    this.#subscriptions.delete(ref)
    this.#parts.delete(ref)
    subscription.push(ending)
    // After a `Lost` event, the reader resubscribes immediately. Skip `#adjust`, which could stop the connection and so
    // reset the reconnect backoff.
    if (ending instanceof Error) this.#adjust()
  }

  #lost(failure: TroupeError | undefined): void {
    this.#welcome = undefined
    this.#lastFailure = failure
    this.#cancelPoll?.()
    this.#checks.clear()
    this.#parts.clear()
    this.#unconfirmed = 0
    this.#identities.discardFetched()
    for (const call of this.#sent.values()) call.isInDoubt = true
    this.#sent.clear()
    this.#sentCharacters = 0
    this.#unsent = new LinkedList()
    for (const call of this.#calls) call.place = this.#unsent.push(call)
    // Until a node was reached, a refused connection is more likely a wrong URL than a restart.
    const isTransient =
      failure?.code === 'NODE_STOPPED' ||
      (failure?.code === 'UNREACHABLE' &&
        (this.#wasReached || this.#tokenFailures > 0 || !WRONG_URL.test(failure.message)))
    if (failure !== undefined && !isTransient) {
      // If a token was rejected, fail only the requests made with that token or earlier ones, because a later token may
      // work.
      const { order } =
        failure.code === 'UNAUTHENTICATED' && this.#tokenFailures === 0
          ? this.#greeted
          : this.#identities.latest
      this.#report(failure.code === 'UNREACHABLE' ? 'offline' : 'refused')
      this.#endSubscriptions(failure, (each) => each.order <= order)
      this.#endCalls(failure, (each) => each.order <= order)
      if (this.#calls.size + this.#subscriptions.size === 0) return this.#stop()
    } else if (this.#isStarted) this.#report(failure === undefined ? 'connecting' : 'offline')
    // An unsent subscription stays. If its reader began it again, it would lose its timeout and could get the next
    // user's token.
    for (const [ref, { isSent }] of this.#subscriptions)
      if (isSent) this.#endSubscription(ref, LOST)
  }

  #failureOf(problem: Problem, cause: unknown, url: string): TroupeError {
    const reason = cause instanceof Error ? cause.message : String(cause)
    const fail = (code: TroupeErrorCode, context: string): TroupeError =>
      new TroupeError(code, `${context}: ${reason}`, { cause })
    if (problem === 'Dial') return fail('INVALID_SETTING', `cannot connect to ${url}`)
    if (problem === 'Token') {
      // A token function that keeps failing from the start probably means that no user is signed in.
      const isFinal = !this.#wasReached && ++this.#tokenFailures >= TOKEN_ATTEMPTS
      return fail(isFinal ? 'UNAUTHENTICATED' : 'UNREACHABLE', 'cannot get a token')
    }
    if (problem === Close.unauthorized)
      return fail(this.#options.isUser ? 'UNAUTHENTICATED' : 'UNAUTHORIZED', url)
    return fail((typeof problem === 'number' && CODES[problem]) || 'UNREACHABLE', url)
  }

  #timedOut(label: string, wasSent: boolean): TroupeError {
    const cause = this.#lastFailure
    const message = `${label} timed out${wasSent ? ' and may or may not be applied' : ''}: ${cause?.message ?? 'no reply in time'}`
    return new TroupeError('CALL_TIMED_OUT', message, { cause })
  }

  #adjust(): void {
    const isBusy = this.#calls.size + this.#subscriptions.size > 0
    if (isBusy !== (this.#release !== undefined)) {
      this.#release?.()
      this.#cancelIdle?.()
      this.#release = isBusy ? this.#platform.hold() : undefined
      const lingers = this.#welcome !== undefined && this.#identities.latest.token !== ''
      if (!isBusy)
        this.#cancelIdle = this.#platform.after(lingers ? IDLE_MS : 0, () => this.#stop())
    }
    if (isBusy && !this.#isStarted) this.#start()
  }

  #start(): void {
    this.#isStarted = true
    this.#options.signal?.addEventListener('abort', this.#close)
    this.#report('connecting')
    this.#connection.start()
  }

  #stop(): void {
    this.#isStarted = false
    this.#tokenFailures = 0
    this.#options.signal?.removeEventListener('abort', this.#close)
    this.#connection.stop()
  }

  readonly #close = (): void => {
    for (const subscription of this.#subscriptions.values()) subscription.close()
    for (const call of this.#calls) call.end(this.#options.signal?.reason)
    this.#cancelIdle?.()
    this.#stop()
  }

  /** Reports a status change in a microtask, so `onStatus` cannot disrupt the client by calling it or throwing. */
  #report(status: ConnectionStatus): void {
    const { onStatus, signal } = this.#options
    if (status === this.#status) return
    this.#status = status
    if (onStatus) void Promise.resolve().then(() => signal?.aborted || onStatus(status))
  }
}

type Welcome = ToClient & { readonly t: 'welcome' }

function isSignedOut({ token }: Identity): boolean {
  return token === ''
}

function unauthenticated(message: string): TroupeError {
  return new TroupeError('UNAUTHENTICATED', message)
}

/** Validates a request's address fields, because a malformed frame makes the node close the connection. */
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
const SIGNED_OUT = 'userToken has no token any more'
const OTHER_USER = "the token is now another user's"
const REFUSED = 'the token is wrong or expired'
/**
 * The number of failed token fetches after which a client that has never connected gives up. The backoffs total 6 to 11
 * seconds.
 */
const TOKEN_ATTEMPTS = 7
const POLL_MS = 1_000
const TOKEN_BACKOFF_SECONDS_MAX = 30
/** How far a retry may extend a call's deadline: half the clock skew that nodes tolerate. */
const SKEW_MS_MAX = 15_000
const IDLE_MS = 30_000
const RESEND_MS = 500
