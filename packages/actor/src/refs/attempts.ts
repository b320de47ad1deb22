import type { ActorRef } from '../actor-ref.ts'
import type { Clock } from '../platform.ts'
import { internal } from './internal-ref.ts'
import { Undelivered } from './undelivered.ts'

/** The metadata sent with an ask's attempt to another node. */
export type AttemptTerms = readonly [
  /** The id shared by all attempts of a request. Empty for an ask without retries. */
  request: string,
  /** Counts the request's attempts from 1. */
  number: number,
  /** The remainder of `startWithinMs`, or Infinity if unset. */
  leftMs: number,
  /** Whether the reply to another attempt has already satisfied this one. */
  isAnswered: boolean,
]

/** The reply ref of an ask, on any node. Its `tell` calls `attempt.replied`. */
export interface ReplyRef extends ActorRef<unknown> {
  attempt: Attempt | undefined
  readonly isTerminated: boolean
}

/** Why a queued request is skipped. */
export type SkipReason = 'Expired' | 'AlreadyAnswered'

/** One node's record of a message from an ask with `attempts` or `startWithinMs`. */
export class Attempt {
  /** `Gone` means that the message left the node, was dropped, or was broadcast. */
  state: 'Waiting' | 'Begun' | 'Skipped' | 'Gone' = 'Waiting'
  isAnswered: boolean
  /** The highest number of a waiting retry that this attempt's reply also satisfies. Set when handling begins. */
  servesUpTo = 0
  /** The waiting retries of the same request. These fields are the set's only strong references. */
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
 * Tracks the ask attempts that are queued on this node. Two rules keep them from adding to a backlog: an attempt past
 * its `startWithinMs` expires, and a reply also satisfies the request's waiting retries.
 *
 * Invariants:
 * - Only a `Waiting` attempt is skipped, so a message that the app stashes or forwards always runs.
 * - An attempt is satisfied only by the reply to another attempt of its request.
 * - All state is held weakly, through the message. Replies are not cached, so a retry that arrives later runs.
 */
export class Attempts {
  /**
   * The number of waiting attempts. At 0, messages need no lookup. A silently lost attempt stays counted, which costs
   * only that lookup.
   */
  waiting = 0
  expired = 0
  skippedRepeats = 0
  /** Routers and proxies, which forward a request without marking it as begun. */
  readonly relays: WeakSet<object> = new WeakSet()
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #byMessage = new WeakMap<object, Attempt>()
  /**
   * The waiting retries, by request id. First attempts are included only behind a router, so a healthy node has few
   * entries.
   */
  readonly #repeats = new Map<string, WeakRef<Set<Attempt>>>()
  readonly #lost = new FinalizationRegistry<string>((request) => {
    if (this.#repeatsOf(request) === undefined) this.#repeats.delete(request)
  })

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** The number of requests with waiting retries. */
  get repeated(): number {
    return this.#repeats.size
  }

  /** Starts tracking a new or received message. Ignores it if its reply ref is nested below the top level. */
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

  /** Returns the attempt for `message`, if it is still waiting. */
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

  /** Sends a router's message. If another routee replies to a retry first, that reply also satisfies this message. */
  route<M>(routee: ActorRef<M>, message: M): void {
    const attempt = this.of(message)
    if (attempt === undefined) return routee.tell(message)
    if (attempt.number === 1 && attempt.request !== '' && internal(routee).isLocal)
      this.#list(attempt)
    this.tell(routee, message)
  }

  /** Tracks `copy`, which is delivered in place of `message`, as the same attempt. */
  copied(message: unknown, copy: unknown): void {
    const attempt = this.of(message)
    if (attempt !== undefined && isRequestOf(copy, attempt.replyTo))
      this.#byMessage.set(copy, attempt)
  }

  /** Stops tracking `message` on this node. */
  forget(message: unknown): void {
    const attempt = this.of(message)
    if (attempt !== undefined) this.#end(attempt, 'Gone')
  }

  /** Treats a retry that a test has intercepted as not yet arrived, so no reply satisfies it. It can still expire. */
  held(message: unknown): void {
    const attempt = this.of(message)
    if (attempt !== undefined) this.#unlist(attempt)
  }

  termsOf(attempt: Attempt): AttemptTerms {
    return [attempt.request, attempt.number, this.#leftMs(attempt), attempt.isAnswered]
  }

  /** Ends a dequeued attempt if it must not run, and returns the reason. */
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

  /**
   * Marks an attempt as begun. Unless the actor has a backlog, retries that arrive from now on still run, because this
   * attempt may be failing slowly.
   */
  begin(attempt: Attempt, hasBacklog: boolean): void {
    this.#end(attempt, 'Begun')
    if (hasBacklog) attempt.servesUpTo = Infinity
    else
      for (const { number } of this.#repeatsOf(attempt.request) ?? NONE)
        attempt.servesUpTo = Math.max(attempt.servesUpTo, number)
  }

  /**
   * Passes a reply to the request's waiting retries immediately, because they would time out before reaching the actor.
   */
  replied(attempt: Attempt, reply: unknown): void {
    const { request, servesUpTo } = attempt
    attempt.replyTo.attempt = undefined
    // The runtime replied instead of a behavior, as it does for `EntityRef.start`.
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

/** Detects an `Error` or `StatusReply.error`. Such a reply does not satisfy retries, which may still succeed. */
function isFailure(reply: unknown): boolean {
  return reply instanceof Error || (reply as { readonly type?: unknown } | null)?.type === 'Error'
}

const NONE: readonly Attempt[] = []
