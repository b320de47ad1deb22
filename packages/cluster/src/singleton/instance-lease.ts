import type { ActorContext } from '@troupe/actor'
import { isLeaseHeld, type Lease, leaseAnswer } from '../lease.ts'

/** A reply of the lease store, or its timeout. The actor that owns the lease calls `resume` in its turn. */
export interface LeaseAnswered {
  readonly type: 'LeaseAnswered'
  readonly resume: () => void
}

/**
 * The lease of a singleton, or of a shard, on one node: asked for before each instance, given back after it.
 *
 * Invariants: each question is answered once, within its time; a lease that comes when nobody waits for
 * it any more is given back, unless it has been asked for again; it is not asked for while it is being
 * given back, as whoever keeps it might take the two in the other order.
 */
export class InstanceLease {
  readonly #lease: Lease
  readonly #context: ActorContext<LeaseAnswered>
  readonly #timerKey: string
  #state: 'Free' | 'Asked' | 'Held' = 'Free'
  #questions = 0
  /** There while we do not know whether it was taken back. */
  #return: Promise<boolean> | undefined

  constructor(lease: Lease, context: ActorContext<LeaseAnswered>, timerKey: string) {
    this.#lease = lease
    this.#context = context
    this.#timerKey = timerKey
  }

  /** False once the lease that an instance runs under belongs to somebody else. */
  get isHeld(): boolean {
    return this.#state === 'Held' && isLeaseHeld(this.#lease)
  }

  /** `hasAnswered`: false when nobody has said whose it is, in time or at all. */
  acquire(then: (isOurs: boolean, hasAnswered: boolean) => void): void {
    const question = ++this.#questions
    this.#state = 'Asked'
    let hasAnswered = false
    const settle = (isOurs: boolean): void => {
      if (this.#state !== 'Asked' || question !== this.#questions) {
        if (isOurs && this.#state === 'Free') this.#giveBack()
        return
      }
      this.#state = isOurs ? 'Held' : 'Free'
      then(isOurs, hasAnswered)
    }
    const ask = async (): Promise<boolean> => {
      const isOurs = await leaseAnswer(() => this.#lease.acquire())
      hasAnswered = true
      return isOurs
    }
    const given = this.#return
    this.#onReply(given === undefined ? ask() : given.then(ask, ask), settle)
    this.#onTimeout(() => {
      // Who never answers that it was taken back holds up one question, not all.
      if (this.#return === given) this.#return = undefined
      settle(false)
    })
  }

  /** There is no instance and none is about to start. */
  release(): void {
    const wasHeld = this.#state === 'Held'
    this.#state = 'Free'
    if (wasHeld) this.#giveBack()
  }

  #giveBack(): void {
    const given = leaseAnswer(() => this.#lease.release())
    const isOver = (): void => {
      if (this.#return === given) this.#return = undefined
    }
    this.#return = given
    this.#onReply(given, isOver)
    // Who never answers holds up what is asked for meanwhile, and nothing later.
    this.#onTimeout(isOver)
  }

  /** A failed request counts as a refusal. */
  #onReply(request: Promise<boolean>, then: (isYes: boolean) => void): void {
    const answered = (isYes: boolean): LeaseAnswered => ({
      type: 'LeaseAnswered',
      resume: () => then(isYes),
    })
    this.#context.pipeToSelf(request, answered, () => answered(false))
  }

  #onTimeout(resume: () => void): void {
    this.#context.timers.startSingleTimer(
      this.#timerKey,
      { type: 'LeaseAnswered', resume },
      ANSWER_MS,
    )
  }
}

/** How long to wait for an answer: none within it is a refusal. */
const ANSWER_MS = 5_000
