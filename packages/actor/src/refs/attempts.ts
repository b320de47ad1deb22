import type { ActorRef } from '../actor-ref.ts'
import type { Clock } from '../platform.ts'
import { internal } from './internal-ref.ts'
import { Undelivered } from './undelivered.ts'

/** What travels with an attempt from node to node. */
export type AttemptTerms = readonly [
  /** The same in all attempts of a request. Empty for an ask that is not repeated. */
  request: string,
  /** Counts the request's attempts from 1. */
  number: number,
  /** What is left of `startWithinMs`; Infinity without it. */
  leftMs: number,
  /** Another attempt's reply has served this one. */
  isAnswered: boolean,
]

/** The reply ref of an ask, on any node. Its `tell` calls `attempt.replied`. */
export interface ReplyRef extends ActorRef<unknown> {
  attempt: Attempt | undefined
  readonly isTerminated: boolean
}

/** Why a behavior does not get a message. */
export type SkipReason = 'Expired' | 'AlreadyAnswered'

/** One message of an ask that has `attempts` or `startWithinMs`, on one node. */
export class Attempt {
  /** `Gone`: it has left the node, was dropped, or has been given to several actors. */
  state: 'Waiting' | 'Begun' | 'Skipped' | 'Gone' = 'Waiting'
  isAnswered: boolean
  /** Once begun: its reply serves the request's waiting repeats up to this number. */
  servesUpTo = 0
  /** For a waiting repeat: those of its request. Only they keep the set alive. */
  repeats: Set<Attempt> | undefined = undefined
  readonly request: string
  readonly number: number
  readonly expiresAt: number
  readonly replyTo: ReplyRef
  readonly #owner: Attempts

  constructor(owner: Attempts, replyTo: ReplyRef, terms: AttemptTerms, expiresAt: number) {
    this.#owner = owner
    this.replyTo = replyTo
    this.request = terms[0]
    this.number = terms[1]
    this.isAnswered = terms[3]
    this.expiresAt = expiresAt
  }

  replied(reply: unknown): void {
    if (!(reply instanceof Undelivered)) this.#owner.replied(this, reply)
  }
}

/**
 * The attempts on one node that no behavior has seen yet, and the two rules that keep them from adding to a backlog:
 * an attempt past its `startWithinMs` expires, and the reply to an attempt also serves its waiting repeats.
 *
 * Invariants:
 * - Only a `Waiting` attempt is skipped, so a message that the app stashes or forwards always runs.
 * - An attempt is answered only by the reply to another attempt of its request.
 * - All is held weakly, through the message. Nothing remembers a reply, so a repeat that arrives after it runs.
 */
export class Attempts {
  /** While it is 0, messages are not looked up. One that is lost unnoticed stays counted, which costs only that lookup. */
  waiting = 0
  expired = 0
  skippedRepeats = 0
  /** Routers and proxies. They pass a request on without beginning it. */
  readonly relays: WeakSet<object> = new WeakSet()
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #byMessage = new WeakMap<object, Attempt>()
  /** By request. A first attempt is listed only behind a router, so a healthy node has few entries. */
  readonly #repeats = new Map<string, WeakRef<Set<Attempt>>>()
  readonly #lost = new FinalizationRegistry<string>((request) => {
    if (this.#repeatsOf(request) === undefined) this.#repeats.delete(request)
  })

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** How many requests have waiting repeats. */
  get repeated(): number {
    return this.#repeats.size
  }

  /** `message` was created on this node, or has arrived here. It is ignored if its reply ref is nested. */
  add(message: unknown, replyTo: ReplyRef, terms: AttemptTerms): void {
    if (!isRequestOf(message, replyTo)) return
    const leftMs = terms[2]
    const expiresAt = leftMs === Infinity ? leftMs : this.#clock.monotonicMs() + leftMs
    const attempt = (replyTo.attempt = new Attempt(this, replyTo, terms, expiresAt))
    this.forget(message)
    this.#byMessage.set(message, attempt)
    this.waiting++
    if (attempt.number > 1) this.#list(attempt)
  }

  #list(attempt: Attempt): void {
    let repeats = this.#repeatsOf(attempt.request)
    if (repeats === undefined) {
      this.#repeats.set(attempt.request, new WeakRef((repeats = new Set())))
      this.#lost.register(repeats, attempt.request, repeats)
    }
    attempt.repeats = repeats.add(attempt)
  }

  /** The attempt that `message` is, if it is waiting. */
  of(message: unknown): Attempt | undefined {
    if (this.waiting === 0) return undefined
    const attempt = this.#byMessage.get(message as object)
    return attempt?.state === 'Waiting' ? attempt : undefined
  }

  /** Sends a message that may be an attempt. */
  tell<M>(target: ActorRef<M>, message: M): void {
    const ref = this.of(message) && internal(target)
    if (ref?.tellAttempt === undefined) target.tell(message)
    else ref.tellAttempt(message)
  }

  /** The same for a router. Another routee may reply to a repeat first, and that reply then serves this message. */
  route<M>(routee: ActorRef<M>, message: M): void {
    const attempt = this.of(message)
    if (attempt === undefined) return routee.tell(message)
    if (attempt.number === 1 && attempt.request !== '' && internal(routee).isLocal)
      this.#list(attempt)
    this.tell(routee, message)
  }

  /** `copy` is delivered in place of `message`. */
  copied(message: unknown, copy: unknown): void {
    const attempt = this.of(message)
    if (attempt !== undefined && isRequestOf(copy, attempt.replyTo))
      this.#byMessage.set(copy, attempt)
  }

  /** From now on, `message` is an ordinary message on this node. */
  forget(message: unknown): void {
    const attempt = this.of(message)
    if (attempt !== undefined) this.#end(attempt, 'Gone')
  }

  /** A repeat that a test holds has not arrived, so no reply serves it. It can still expire. */
  held(message: unknown): void {
    const attempt = this.of(message)
    if (attempt !== undefined) this.#unlist(attempt)
  }

  termsOf(attempt: Attempt): AttemptTerms {
    return [attempt.request, attempt.number, this.#leftMs(attempt), attempt.isAnswered]
  }

  /** At the attempt's turn: ends it if it must not run, and returns why. */
  skip(attempt: Attempt): SkipReason | undefined {
    if (!attempt.isAnswered && this.#leftMs(attempt) >= 0) return undefined
    this.#end(attempt, 'Skipped')
    if (attempt.isAnswered) {
      this.skippedRepeats++
      return 'AlreadyAnswered'
    }
    this.expired++
    attempt.replyTo.tell(new Undelivered('', 'Expired'))
    return 'Expired'
  }

  /** Without a backlog, a repeat that arrives during the handler runs: it may do better than a slow failure. */
  begin(attempt: Attempt, hasBacklog: boolean): void {
    this.#end(attempt, 'Begun')
    if (hasBacklog) attempt.servesUpTo = Infinity
    else
      for (const { number } of this.#repeatsOf(attempt.request) ?? NONE)
        attempt.servesUpTo = Math.max(attempt.servesUpTo, number)
  }

  /** The repeats get the reply now, because by their own turn they would have timed out too. */
  replied(attempt: Attempt, reply: unknown): void {
    const { request, servesUpTo } = attempt
    attempt.replyTo.attempt = undefined
    // The runtime has replied in place of a behavior, as to `EntityRef.start`.
    if (attempt.state === 'Waiting' && !attempt.isAnswered) this.#end(attempt, 'Gone')
    const repeats = this.#repeatsOf(request)
    if (repeats === undefined || isFailure(reply)) return
    let newest = attempt
    for (const repeat of repeats) {
      if (repeat.isAnswered || repeat.number > servesUpTo) continue
      repeat.isAnswered = true
      if (repeat.number > newest.number) newest = repeat
    }
    // A caller waits only for its newest attempt.
    if (newest !== attempt && !newest.replyTo.isTerminated) newest.replyTo.tell(reply)
  }

  #end(attempt: Attempt, state: Attempt['state']): void {
    attempt.state = state
    this.waiting--
    this.#unlist(attempt)
  }

  #unlist(attempt: Attempt): void {
    const { repeats } = attempt
    attempt.repeats = undefined
    repeats?.delete(attempt)
    if (repeats?.size !== 0) return
    this.#repeats.delete(attempt.request)
    this.#lost.unregister(repeats)
  }

  #leftMs({ expiresAt }: Attempt): number {
    return expiresAt === Infinity ? expiresAt : expiresAt - this.#clock.monotonicMs()
  }

  #repeatsOf(request: string): Set<Attempt> | undefined {
    return this.#repeats.size === 0 ? undefined : this.#repeats.get(request)?.deref()
  }
}

/** Whether `message` is the reply ref, or has it as a top-level field. */
function isRequestOf(message: unknown, replyTo: ReplyRef): message is object {
  if (typeof message !== 'object' || message === null) return false
  if (message === replyTo || ('replyTo' in message && message.replyTo === replyTo)) return true
  return Object.values(Object.getOwnPropertyDescriptors(message)).some(
    ({ value }) => value === replyTo,
  )
}

/** An `Error` or a `StatusReply.error`. As after a throw, a repeat may do better. */
function isFailure(reply: unknown): boolean {
  return reply instanceof Error || (reply as { readonly type?: unknown } | null)?.type === 'Error'
}

const NONE: readonly Attempt[] = []
