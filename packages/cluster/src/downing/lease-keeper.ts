/** The driver's next action for the downing lease. */
export type LeaseStep =
  /** Wait for the next tick. */
  | 'Wait'
  /** Request the lease, then call `onAcquireReply`. */
  | 'Acquire'
  /** This side holds the lease and survives. */
  | 'Held'
  /** The lease is taken or unavailable, so this side is downed. */
  | 'Refused'

/**
 * Decides when to acquire and release the downing lease.
 *
 * The smaller side delays its request, so that the larger side wins if both can reach the lease. The winner keeps it
 * for a while after the losers are removed, so that late requests fail.
 *
 * Invariant: only one request is pending, and only its reply counts.
 */
export class LeaseKeeper {
  readonly #timeoutMs: number
  readonly #releaseAfterMs: number
  #state: LeaseState = { at: 'Idle' }
  #requestCount = 0

  /** A request without a reply within `timeoutMs` counts as refused. */
  constructor(timeoutMs: number, releaseAfterMs: number) {
    this.#timeoutMs = timeoutMs
    this.#releaseAfterMs = releaseAfterMs
  }

  /** The sequence number of the latest request. */
  get latestRequestId(): number {
    return this.#requestCount
  }

  /** Returns the next step while a decision needs the lease. `isStillHeld` calls `Lease.check`. */
  nextStep(now: number, delayMs: number, isStillHeld: () => boolean): LeaseStep {
    const state = this.#state
    switch (state.at) {
      case 'Idle':
        if (delayMs === 0) return this.#startRequest(now)
        this.#state = { at: 'Delayed', until: now + delayMs }
        return 'Wait'
      case 'Delayed':
        return now < state.until ? 'Wait' : this.#startRequest(now)
      case 'Asked':
        if (now < state.until) return 'Wait'
        this.#state = { at: 'Refused' }
        return 'Refused'
      case 'Refused':
        return 'Refused'
      case 'Held':
        this.#state = { at: 'Held', unusedSince: undefined }
        return isStillHeld() ? 'Held' : this.#startRequest(now)
      default:
        return state satisfies never
    }
  }

  #startRequest(now: number): LeaseStep {
    this.#state = { at: 'Asked', until: now + this.#timeoutMs }
    this.#requestCount++
    return 'Acquire'
  }

  /**
   * Records a request's result; a failure counts as refusal. Returns true if the lease was granted too late and must be
   * released.
   */
  onAcquireReply(requestId: number, isHeld: boolean): boolean {
    if (this.#state.at !== 'Asked' || requestId !== this.#requestCount) return isHeld
    this.#state = isHeld ? { at: 'Held', unusedSince: undefined } : { at: 'Refused' }
    return false
  }

  /**
   * Records that no decision needs the lease. Returns true once, to release it, when all members have been reachable
   * (`isQuiet`) for long enough.
   */
  onLeaseNotNeeded(now: number, isQuiet: boolean): boolean {
    const state = this.#state
    const isOver = state.at === 'Asked' && now >= state.until
    if (state.at === 'Refused' || state.at === 'Delayed' || isOver) this.#state = { at: 'Idle' }
    if (state.at !== 'Held') return false
    const unusedSince = isQuiet ? (state.unusedSince ?? now) : undefined
    this.#state = { at: 'Held', unusedSince }
    if (unusedSince === undefined || now - unusedSince < this.#releaseAfterMs) return false
    this.#state = { at: 'Idle' }
    return true
  }
}

type LeaseState =
  | { readonly at: 'Idle' }
  | { readonly at: 'Delayed'; readonly until: number }
  | { readonly at: 'Asked'; readonly until: number }
  | { readonly at: 'Refused' }
  /** `unusedSince` is when all members became reachable. */
  | { readonly at: 'Held'; readonly unusedSince: number | undefined }
