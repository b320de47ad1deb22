import { checkDeadline } from '../../node/attempt.ts'
import { forbidden } from '../../entity/subscriptions/access.ts'
import {
  type LiveEvent,
  type Subscription,
  WATCH_ARGUMENT_BYTES_MAX,
} from '../../client/live-client.ts'
import type { User } from '../../api/live-types.ts'
import { TroupeError } from '../../errors.ts'
import { decode, decodeArguments, encode } from '../../values.ts'
import { checkCost } from './argument-cost.ts'
import { FOLLOW_WINDOW, frameOf, type ToNode } from '../../client/live-protocol.ts'
import type { Downlink } from './downlink.ts'
import { type Audience, refusalOf } from './refusals.ts'
import type { Sessions } from './sessions.ts'

export interface Channel {
  readonly downlink: Downlink
}

export interface Limits {
  readonly calls: number
  /** The limit on the total characters in the arguments of unanswered calls. */
  readonly characters: number
  readonly subscriptions: number
}

type Request<T extends ToNode['t']> = ToNode & { readonly t: T }

interface Open {
  readonly subscription: Subscription
  /** The length of this subscription's arguments, as counted toward the user's character limit. */
  readonly characters: number
  /** How many more batches of stream entries may be sent before the client requests more. */
  credit: number
  resume?: (() => void) | undefined
}

export class Requests {
  readonly limits: Limits
  readonly #sessions: Sessions
  readonly #channel: Channel
  readonly #audience: Audience
  #user: User | undefined
  readonly #open = new Map<number, Open>()
  #calls = 0
  #characters = 0
  #isStopped = false
  readonly #hasHungUp = (): boolean => this.#isStopped

  constructor(sessions: Sessions, channel: Channel, audience: Audience, user: User | undefined) {
    this.limits = user === undefined ? SERVICE_LIMITS : USER_LIMITS
    this.#sessions = sessions
    this.#channel = channel
    this.#audience = audience
    this.#user = user
  }

  receive(head: Exclude<ToNode, { t: 'hello' | 'ping' | 'got' | 'check' }>, value: string): void {
    if (head.t === 'call' || head.t === 'page') return void this.#call(head, value)
    if (head.t === 'watch' || head.t === 'follow') return this.#subscribe(head, value)
    const open = this.#open.get(head.ref)
    if (open === undefined) return
    if (head.t === 'close') return this.#close(head.ref, open)
    open.credit = Math.min(open.credit + FOLLOW_WINDOW / 2, FOLLOW_WINDOW)
    open.resume?.()
  }

  actAs(user: User): void {
    this.#user = user
  }

  stop(): void {
    this.#isStopped = true
    for (const [ref, open] of this.#open) this.#close(ref, open)
  }

  async #call(head: Request<'call' | 'page'>, value: string): Promise<void> {
    const characters = value.length
    try {
      this.#count(1, characters)
      this.#checkName(head)
      const result =
        head.t === 'call'
          ? await this.#callEntity(head, value)
          : encode(await this.#readPage(head), 'result', Infinity)
      this.#channel.downlink.reply(head.ref, frameOf({ t: 'result', ref: head.ref }, [result]))
    } catch (error) {
      this.#refuse(head, error)
    }
    this.#count(-1, -characters)
  }

  /** Counts a call's start (1) or end (-1). If a start exceeds a limit, this throws, but the call is still counted. */
  #count(calls: 1 | -1, characters: number): void {
    const { limits } = this
    const sessions = this.#sessions
    this.#calls += calls
    this.#characters += characters
    const usage = this.#user && sessions.use(this.#user.id, { calls, characters })
    const exceeds = (open: { calls: number; characters: number }, factor: number): boolean =>
      open.calls > factor * limits.calls || open.characters > factor * limits.characters
    const isOver =
      exceeds({ calls: this.#calls, characters: this.#characters }, 1) ||
      (usage !== undefined && (exceeds(usage, USER_FACTOR) || sessions.fillsNode(usage)))
    if (calls < 0 || !isOver) return
    throw new TroupeError(
      'TOO_MANY_REQUESTS',
      `a connection may have ${limits.calls} calls open; wait for their replies`,
    )
  }

  #callEntity(head: Request<'call'>, value: string): Promise<string> {
    const { node } = this.#sessions
    const { type, id, name: method, callId, isRetry = false, deadline, key: idempotencyKey } = head
    const { timeout } = head
    checkDeadline(deadline, timeout, node.timers.now())
    const as = this.#callerOf(head)
    const options = as === undefined ? { timeout, idempotencyKey } : { as, timeout, idempotencyKey }
    return node.callEncoded({
      type,
      id,
      method,
      args: this.#argumentsOf(value),
      options,
      attempt: { callId, isRetry, deadline },
      isRefusable: true,
      hasHungUp: this.#hasHungUp,
    })
  }

  #readPage(head: Request<'page'>): Promise<unknown> {
    const { type, id, name, after, before, last, era } = head
    this.#sessions.node.budget.admit()
    return this.#sessions.node.page({
      kind: 'Stream',
      type,
      id,
      name,
      after,
      before,
      last,
      era,
      as: this.#callerOf(head),
    })
  }

  /** Opens a subscription synchronously: an async function would retain the frame for the subscription's lifetime. */
  #subscribe(head: Request<'watch' | 'follow'>, value: string): void {
    try {
      const open = this.#openOf(head, value)
      this.#open.set(head.ref, open)
      if (this.#user) this.#sessions.use(this.#user.id, { characters: open.characters })
      void this.#deliver(head, open)
    } catch (error) {
      this.#refuse(head, error)
    }
  }

  async #deliver(head: Request<'watch' | 'follow'>, open: Open): Promise<void> {
    const { ref } = head
    try {
      for (let isOpen = true; isOpen;) isOpen = await this.#deliverNext(ref, open)
    } catch (error) {
      this.#close(ref, open)
      this.#refuse(head, error)
    }
  }

  /**
   * Delivers one event, and returns false if the subscription has ended. If inlined in the loop of `#deliver`, this
   * code would keep each event in memory until the next event arrives.
   */
  async #deliverNext(ref: number, open: Open): Promise<boolean> {
    const event = await open.subscription.next()
    if (event === undefined) return false
    if (event.type === 'Lost') throw new TroupeError('NODE_STOPPED', 'the node has stopped')
    if (this.#open.get(ref) !== open) return false
    // While this event waits to be sent, a watch skips intermediate results, and a stream subscription falls behind.
    await this.#channel.downlink.event(ref, eventFrame(ref, event))
    if (this.#open.get(ref) !== open) return false
    if (event.type === 'Entries' && --open.credit === 0)
      await new Promise<void>((resolve) => (open.resume = resolve))
    return true
  }

  #openOf(head: Request<'watch' | 'follow'>, value: string): Open {
    const { ref, type, id, name, isRetry } = head
    const earlier = this.#open.get(ref)
    if (earlier !== undefined) this.#close(ref, earlier)
    this.#checkName(head)
    if (this.#open.size >= this.limits.subscriptions) {
      const message = `a connection may have ${this.limits.subscriptions} subscriptions open; close some`
      throw new TroupeError('TOO_MANY_SUBSCRIPTIONS', message)
    }
    const target = { type, id, name, isRetry, as: this.#callerOf(head) }
    const args =
      head.t === 'watch'
        ? encode(this.#argumentsOf(value), 'the arguments of a watch', WATCH_ARGUMENT_BYTES_MAX)
        : ''
    // Do not count short arguments, because the limit on subscriptions already bounds their total.
    const characters = args.length > 1_024 ? args.length : 0
    const sessions = this.#sessions
    if (characters > 0 && this.#user !== undefined) {
      // The arguments of a user's calls and watches share one size limit. To leave room for calls, refuse the watch if
      // over half is used.
      const isOver =
        sessions.use(this.#user.id, {}).characters > (USER_FACTOR / 2) * this.limits.characters
      if (isOver || !sessions.hasRoom)
        throw new TroupeError(
          'TOO_MANY_SUBSCRIPTIONS',
          'the arguments of open watches are too large',
        )
    }
    const subscription = sessions.node.subscribe(
      head.t === 'watch'
        ? { ...target, kind: 'Watch', args }
        : { ...target, kind: 'Follow', after: head.after, last: head.last, era: head.era },
    )
    return { subscription, characters, credit: FOLLOW_WINDOW }
  }

  #close(ref: number, open: Open): void {
    if (this.#open.get(ref) === open) {
      this.#open.delete(ref)
      this.#channel.downlink.remove(ref)
      if (this.#user) this.#sessions.use(this.#user.id, { characters: -open.characters })
    }
    open.subscription.close()
    open.resume?.()
  }

  /**
   * Throws FORBIDDEN if a user requests an undeclared method, query or stream. This keeps internal names unreachable.
   */
  #checkName({ t, type, name }: Request<'call' | 'page' | 'watch' | 'follow'>): void {
    if (this.#user === undefined) return
    const definition = this.#sessions.node.caller.types.get(type)?.definition
    const isKnown =
      t === 'page' || t === 'follow'
        ? definition?.streams.has(name)
        : definition?.queries.has(name) || (t === 'call' && definition?.methods.has(name))
    if (isKnown !== true) throw forbidden(name)
  }

  #argumentsOf(text: string): unknown[] {
    try {
      if (this.#user !== undefined) checkCost(text)
      const args = decodeArguments(text)
      if (Array.isArray(args)) return args
    } catch (error) {
      if (error instanceof TroupeError && error.code === 'VALUE_TOO_LARGE') throw error
    }
    throw new TroupeError(
      'BAD_REQUEST',
      'the arguments must be an encoded array, at most 100 levels deep',
    )
  }

  #callerOf({ as }: { readonly as?: string | undefined }): User | undefined {
    if (as === undefined) return this.#user
    if (this.#user !== undefined) throw new TroupeError('FORBIDDEN', 'a user cannot pass as')
    // If `as` decodes to null, return an invalid user, so that the request is rejected rather than run as the service.
    return (decode(as) ?? {}) as User
  }

  #refuse({ ref, type, name }: Request<'call' | 'page' | 'watch' | 'follow'>, err: unknown): void {
    const { log, metrics, node } = this.#sessions
    metrics.refusals++
    let refusal = refusalOf(err, this.#audience, name)
    if (refusal === undefined) {
      const logId = node.system.platform.random.id()
      log.error(
        { logId, entity: type.slice(0, 100), method: name.slice(0, 100), err },
        'WebSocket request failed',
      )
      refusal = { code: 'INTERNAL', message: `internal error; search the log for ${logId}` }
    }
    const { code, message, details } = refusal
    this.#channel.downlink.reply(
      ref,
      frameOf({ t: 'error', ref, code, message }, details === undefined ? [] : [details]),
    )
  }
}

function eventFrame(ref: number, event: Exclude<LiveEvent, { type: 'Lost' }>): string {
  if (event.type === 'Value') return frameOf({ t: 'value', ref }, [event.value])
  return frameOf({ t: 'entries', ref, after: event.after, era: event.era }, event.entries)
}

const MIB = 1024 * 1024
const USER_LIMITS: Limits = { calls: 64, characters: 2 * MIB, subscriptions: 100 }
const SERVICE_LIMITS: Limits = { calls: 4_096, characters: 64 * MIB, subscriptions: 100_000 }
/** All connections of one user together may use this multiple of one connection's call limits. */
const USER_FACTOR = 8
