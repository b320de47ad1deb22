import type { ActorContext } from '@troupe/actor'
import { isLeaseHeld, type Lease, callLease } from '../lease.ts'

/** A reply of the lease store, or its timeout. The actor that owns the lease calls `resume` in its turn. */
export interface LeaseAnswered {
  readonly type: 'LeaseAnswered'
  readonly resume: () => void
}

/**
 * Manages one node's lease for a singleton or shard: acquired before each instance starts, and released after it stops.
 *
 * Invariants: each request completes at most once, within its timeout. A lease granted too late is released, unless it
 * has been requested again. An acquire waits for a pending release, because the lease store might reorder the two.
 */
export class InstanceLease {
  readonly #lease: Lease
  readonly #context: ActorContext<LeaseAnswered>
  readonly #timerKey: string
  #state: 'Free' | 'Asked' | 'Held' = 'Free'
  #requestCount = 0
  /** The release in progress, if any. */
  #pendingRelease: Promise<boolean> | undefined

  constructor(lease: Lease, context: ActorContext<LeaseAnswered>, timerKey: string) {
    this.#lease = lease
    this.#context = context
    this.#timerKey = timerKey
  }

  /** Whether this node has acquired the lease and still holds it. */
  get isHeld(): boolean {
    return this.#state === 'Held' && isLeaseHeld(this.#lease)
  }

  /** Requests the lease, and passes the result to `then`. `hasAnswered` is false after a failure or timeout. */
  acquire(then: (isOurs: boolean, hasAnswered: boolean) => void): void {
    const requestId = ++this.#requestCount
    this.#state = 'Asked'
    let hasAnswered = false
    const settle = (isOurs: boolean): void => {
      if (this.#state !== 'Asked' || requestId !== this.#requestCount) {
        if (isOurs && this.#state === 'Free') this.#startRelease()
        return
      }
      this.#state = isOurs ? 'Held' : 'Free'
      then(isOurs, hasAnswered)
    }
    const ask = async (): Promise<boolean> => {
      const isOurs = await callLease(() => this.#lease.acquire())
      hasAnswered = true
      return isOurs
    }
    const given = this.#pendingRelease
    this.#pipeReply(given === undefined ? ask() : given.then(ask, ask), settle)
    this.#startTimeout(() => {
      // A release that never completes may block only this request.
      if (this.#pendingRelease === given) this.#pendingRelease = undefined
      settle(false)
    })
  }

  /** Releases the lease. Call it only when no instance runs or is about to start. */
  release(): void {
    const wasHeld = this.#state === 'Held'
    this.#state = 'Free'
    if (wasHeld) this.#startRelease()
  }

  #startRelease(): void {
    const given = callLease(() => this.#lease.release())
    const isOver = (): void => {
      if (this.#pendingRelease === given) this.#pendingRelease = undefined
    }
    this.#pendingRelease = given
    this.#pipeReply(given, isOver)
    // A release that hangs must not block requests made after its timeout.
    this.#startTimeout(isOver)
  }

  /** A failed request counts as a refusal. */
  #pipeReply(request: Promise<boolean>, then: (isYes: boolean) => void): void {
    const answered = (isYes: boolean): LeaseAnswered => ({
      type: 'LeaseAnswered',
      resume: () => then(isYes),
    })
    this.#context.pipeToSelf(request, answered, () => answered(false))
  }

  #startTimeout(resume: () => void): void {
    this.#context.timers.startSingleTimer(
      this.#timerKey,
      { type: 'LeaseAnswered', resume },
      REQUEST_TIMEOUT_MS,
    )
  }
}

/** The timeout of a lease request, after which it counts as refused. */
const REQUEST_TIMEOUT_MS = 5_000
