import type { ActorRef } from '../../refs/actor-ref.ts'
import type { Clock } from '../../platform/platform.ts'
import { internal } from '../../refs/internal-ref.ts'
import { Undelivered } from '../../refs/undelivered.ts'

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

/** The reply ref of an ask, on any node. Its `tell` calls `attempt.onReply`. */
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
  hasReply: boolean
  /** The highest number of a waiting retry that this attempt's reply also satisfies. Set when handling begins. */
  lastCoveredRetry = 0
  /** The waiting retries of the same request. These fields are the set's only strong references. */
  waitingRetries: Set<Attempt> | undefined = undefined
  readonly requestId: string
  readonly number: number
  readonly expiresAt: number
  readonly replyTo: ReplyRef
  readonly #owner: Attempts

  constructor(owner: Attempts, replyTo: ReplyRef, terms: AttemptTerms, expiresAt: number) {
    this.#owner = owner
    this.replyTo = replyTo
    this.requestId = terms[0]
    this.number = terms[1]
    this.hasReply = terms[3]
    this.expiresAt = expiresAt
  }

  onReply(reply: unknown): void {
    if (!(reply instanceof Undelivered)) this.#owner.onReply(this, reply)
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
  waitingCount = 0
  expiredCount = 0
  skippedRetryCount = 0
  /** Routers and proxies, which forward a request without marking it as begun. */
  readonly forwardingActors: WeakSet<object> = new WeakSet()
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #byMessage = new WeakMap<object, Attempt>()
  /**
   * The waiting retries, by request id. First attempts are included only behind a router, so a healthy node has few
   * entries.
   */
  readonly #retriesByRequest = new Map<string, WeakRef<Set<Attempt>>>()
  readonly #finalizer = new FinalizationRegistry<string>((request) => {
    if (this.#retriesOf(request) === undefined) this.#retriesByRequest.delete(request)
  })

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** The number of requests with waiting retries. */
  get retriedRequestCount(): number {
    return this.#retriesByRequest.size
  }

  /** Starts tracking a new or received message. Ignores it if its reply ref is nested below the top level. */
  add(message: unknown, replyTo: ReplyRef, terms: AttemptTerms): void {
    if (!hasReplyRef(message, replyTo)) return
    const leftMs = terms[2]
    const expiresAt = leftMs === Infinity ? leftMs : this.#clock.monotonicMs() + leftMs
    const attempt = (replyTo.attempt = new Attempt(this, replyTo, terms, expiresAt))
    this.forget(message)
    this.#byMessage.set(message, attempt)
    this.waitingCount++
    if (attempt.number > 1) this.#addToRetries(attempt)
  }

  #addToRetries(attempt: Attempt): void {
    let retries = this.#retriesOf(attempt.requestId)
    if (retries === undefined) {
      this.#retriesByRequest.set(attempt.requestId, new WeakRef((retries = new Set())))
      this.#finalizer.register(retries, attempt.requestId, retries)
    }
    attempt.waitingRetries = retries.add(attempt)
  }

  /** Returns the attempt for `message`, if it is still waiting. */
  waitingAttemptOf(message: unknown): Attempt | undefined {
    if (this.waitingCount === 0) return undefined
    const attempt = this.#byMessage.get(message as object)
    return attempt?.state === 'Waiting' ? attempt : undefined
  }

  /** Sends a message that may be an attempt. */
  tell<M>(target: ActorRef<M>, message: M): void {
    const ref = this.waitingAttemptOf(message) && internal(target)
    if (ref?.tellAttempt === undefined) target.tell(message)
    else ref.tellAttempt(message)
  }

  /** Sends a router's message. If another routee replies to a retry first, that reply also satisfies this message. */
  tellRoutee<M>(routee: ActorRef<M>, message: M): void {
    const attempt = this.waitingAttemptOf(message)
    if (attempt === undefined) return routee.tell(message)
    if (attempt.number === 1 && attempt.requestId !== '' && internal(routee).isLocal)
      this.#addToRetries(attempt)
    this.tell(routee, message)
  }

  /** Tracks `copy`, which is delivered in place of `message`, as the same attempt. */
  trackCopy(message: unknown, copy: unknown): void {
    const attempt = this.waitingAttemptOf(message)
    if (attempt !== undefined && hasReplyRef(copy, attempt.replyTo))
      this.#byMessage.set(copy, attempt)
  }

  /** Stops tracking `message` on this node. */
  forget(message: unknown): void {
    const attempt = this.waitingAttemptOf(message)
    if (attempt !== undefined) this.#endWaiting(attempt, 'Gone')
  }

  /** Treats a retry that a test has intercepted as not yet arrived, so no reply satisfies it. It can still expire. */
  onIntercepted(message: unknown): void {
    const attempt = this.waitingAttemptOf(message)
    if (attempt !== undefined) this.#removeFromRetries(attempt)
  }

  termsOf(attempt: Attempt): AttemptTerms {
    return [attempt.requestId, attempt.number, this.#remainingMs(attempt), attempt.hasReply]
  }

  /** Ends a dequeued attempt if it must not run, and returns the reason. */
  skipIfObsolete(attempt: Attempt): SkipReason | undefined {
    if (!attempt.hasReply && this.#remainingMs(attempt) >= 0) return undefined
    this.#endWaiting(attempt, 'Skipped')
    if (attempt.hasReply) {
      this.skippedRetryCount++
      return 'AlreadyAnswered'
    }
    this.expiredCount++
    attempt.replyTo.tell(new Undelivered('', 'Expired'))
    return 'Expired'
  }

  /**
   * Marks an attempt as begun. Unless the actor has a backlog, retries that arrive from now on still run, because this
   * attempt may be failing slowly.
   */
  markBegun(attempt: Attempt, hasBacklog: boolean): void {
    this.#endWaiting(attempt, 'Begun')
    if (hasBacklog) attempt.lastCoveredRetry = Infinity
    else
      for (const { number } of this.#retriesOf(attempt.requestId) ?? NONE)
        attempt.lastCoveredRetry = Math.max(attempt.lastCoveredRetry, number)
  }

  /**
   * Passes a reply to the request's waiting retries immediately, because they would time out before reaching the actor.
   */
  onReply(attempt: Attempt, reply: unknown): void {
    const { requestId, lastCoveredRetry } = attempt
    attempt.replyTo.attempt = undefined
    // The runtime replied instead of a behavior, as it does for `EntityRef.start`.
    if (attempt.state === 'Waiting' && !attempt.hasReply) this.#endWaiting(attempt, 'Gone')
    const retries = this.#retriesOf(requestId)
    if (retries === undefined || isFailure(reply)) return
    let newest = attempt
    for (const repeat of retries) {
      if (repeat.hasReply || repeat.number > lastCoveredRetry) continue
      repeat.hasReply = true
      if (repeat.number > newest.number) newest = repeat
    }
    // A caller waits only for its newest attempt.
    if (newest !== attempt && !newest.replyTo.isTerminated) newest.replyTo.tell(reply)
  }

  #endWaiting(attempt: Attempt, state: Attempt['state']): void {
    attempt.state = state
    this.waitingCount--
    this.#removeFromRetries(attempt)
  }

  #removeFromRetries(attempt: Attempt): void {
    const { waitingRetries: retries } = attempt
    attempt.waitingRetries = undefined
    retries?.delete(attempt)
    if (retries?.size !== 0) return
    this.#retriesByRequest.delete(attempt.requestId)
    this.#finalizer.unregister(retries)
  }

  #remainingMs({ expiresAt }: Attempt): number {
    return expiresAt === Infinity ? expiresAt : expiresAt - this.#clock.monotonicMs()
  }

  #retriesOf(request: string): Set<Attempt> | undefined {
    return this.#retriesByRequest.size === 0
      ? undefined
      : this.#retriesByRequest.get(request)?.deref()
  }
}

/** Whether `message` is the reply ref, or has it as a top-level field. */
function hasReplyRef(message: unknown, replyTo: ReplyRef): message is object {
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
