import type { TimerService, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'

export type QuorumEffect =
  | { readonly type: 'Send'; readonly to: string }
  /** Enough peers have replied, but `mustWait` delays the success. Call `check` later. */
  | { readonly type: 'Held' }
  | { readonly type: 'Done'; readonly outcome: 'Success' | 'Timeout' | 'Failure' }

/**
 * Tracks one request to other replicas until enough have replied, or it times out.
 *
 * The request first goes to `atOnce` peers. It is idempotent, and is resent because a broken link loses messages. Each
 * retry adds up to ten more peers, and each refusal adds one. Replies count once per node incarnation, so duplicates
 * cannot form a majority. Emits `Done` exactly once.
 */
export class Quorum {
  readonly #others: readonly string[]
  readonly #needed: number
  readonly #mustWait: ((replies: number) => boolean) | undefined
  #asked: number
  readonly #answered = new Set<string>()
  readonly #refused = new Set<string>()
  #isDone = false

  /**
   * `others` lists the peers' node keys in order of preference. `needed` of them must reply, and `atOnce` are contacted
   * initially. Success is delayed while `mustWait` returns true.
   */
  constructor(
    others: readonly string[],
    needed: number,
    atOnce: number,
    mustWait?: (replies: number) => boolean,
  ) {
    this.#mustWait = mustWait
    this.#others = others
    this.#needed = needed
    this.#asked = Math.min(atOnce, others.length)
  }

  start(): readonly QuorumEffect[] {
    if (this.#needed === 0) return this.#done('Success')
    const asked = this.#others.slice(0, this.#asked).map(send)
    return this.#needed > this.#others.length ? [...asked, ...this.#done('Failure')] : asked
  }

  answered(by: string): readonly QuorumEffect[] {
    if (this.#isDone || !this.#others.includes(by) || this.#refused.has(by)) return []
    this.#answered.add(by)
    return this.check()
  }

  /** Checks whether the quorum is met, without the replies of nodes removed meanwhile. */
  check(): readonly QuorumEffect[] {
    if (this.#isDone || this.#answered.size < this.#needed) return []
    return this.#mustWait?.(this.#answered.size) === true
      ? [{ type: 'Held' }]
      : this.#done('Success')
  }

  /** Discards the reply from `by`, and repeats the request. */
  outdated(by: string): readonly QuorumEffect[] {
    if (this.#isDone || !this.#others.includes(by) || this.#refused.has(by)) return []
    this.#answered.delete(by)
    return [send(by)]
  }

  /** Replaces a peer that refused or was removed. Fails if too few peers remain. */
  refused(by: string): readonly QuorumEffect[] {
    if (this.#isDone || !this.#others.includes(by)) return []
    this.#answered.delete(by)
    this.#refused.add(by)
    if (this.#others.length - this.#refused.size < this.#needed) return this.#done('Failure')
    return this.#others.slice(this.#asked, ++this.#asked).map(send)
  }

  /** Contacts one more peer, because another is slow. */
  askAnother(): readonly QuorumEffect[] {
    if (this.#isDone || this.#answered.size >= this.#needed) return []
    return this.#others.slice(this.#asked, ++this.#asked).map(send)
  }

  /** Resends the request to peers that have not replied, and adds some new ones. */
  again(): readonly QuorumEffect[] {
    // While `mustWait` delays the success, resending would only encode the write again.
    if (this.#isDone || this.#answered.size >= this.#needed) return []
    this.#asked = Math.min(this.#asked + SECONDARIES_MAX, this.#others.length)
    return this.#others
      .slice(0, this.#asked)
      .filter((to) => !this.#answered.has(to) && !this.#refused.has(to))
      .map(send)
  }

  timedOut(): readonly QuorumEffect[] {
    return this.#isDone ? [] : this.#done('Timeout')
  }

  #done(outcome: 'Success' | 'Timeout' | 'Failure'): readonly QuorumEffect[] {
    this.#isDone = true
    return [{ type: 'Done', outcome }]
  }
}

function send(to: string): QuorumEffect {
  return { type: 'Send', to }
}

const SECONDARIES_MAX = 10

export type Outcome = 'Success' | 'Timeout' | 'Failure'

export interface QuorumPlan {
  /** The node keys of the peers to contact. */
  readonly others: readonly string[]
  readonly needed: number
  /** How many peers are contacted initially. */
  readonly atOnce: number
  readonly timeoutMs: number
  /**
   * Delays success while true. Set for majorities, because this node may be cut off and evicted, or a read may need
   * extra replies after an eviction.
   */
  readonly mustWait?: ((replies: number) => boolean) | undefined
  /** Sends the request to one node. `attempt` starts at 1. */
  readonly ask: (node: string, attempt: number) => void
  readonly done: (outcome: Outcome) => void
}

/** Drives a `Quorum` with timers: retries after each fifth of `timeoutMs`, and then times out. */
export class PendingQuorum implements TimerTask {
  /** Lets the test kit report a test that awaits the result without advancing time. */
  readonly isAwaited = true
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1
  readonly #timers: TimerService
  readonly #plan: QuorumPlan
  readonly #quorum: Quorum
  /** Rechecks the quorum while `mustWait` delays success. */
  #poll: TimerTask | undefined
  #attempt = 1
  #isDone = false

  constructor(timers: TimerService, plan: QuorumPlan) {
    this.#timers = timers
    this.#plan = plan
    this.#quorum = new Quorum(plan.others, plan.needed, plan.atOnce, plan.mustWait)
  }

  get others(): readonly string[] {
    return this.#plan.others
  }

  get isDone(): boolean {
    return this.#isDone
  }

  start(): void {
    this.#perform(this.#quorum.start())
    if (!this.#isDone) this.#timers.start(this, this.#plan.timeoutMs / ATTEMPTS)
  }

  answered(node: string): void {
    this.#perform(this.#quorum.answered(node))
  }

  outdated(node: string): void {
    this.#perform(this.#quorum.outdated(node))
  }

  refused(node: string): void {
    this.#perform(this.#quorum.refused(node))
  }

  askAnother(): void {
    this.#perform(this.#quorum.askAnother())
  }

  fire(): void {
    this.#perform(this.#quorum.check())
    if (this.#isDone) return
    if (this.#attempt === ATTEMPTS) {
      this.#perform(this.#quorum.timedOut())
      return
    }
    this.#attempt++
    this.#perform(this.#quorum.again())
    if (!this.#isDone) this.#timers.start(this, this.#plan.timeoutMs / ATTEMPTS)
  }

  #perform(effects: readonly QuorumEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#plan.ask(effect.to, this.#attempt)
          break
        case 'Held':
          this.#poll ??= timerTask(() => this.#perform(this.#quorum.check()))
          this.#timers.cancel(this.#poll)
          this.#timers.start(this.#poll, POLL_MS)
          break
        case 'Done':
          this.#isDone = true
          if (this.#poll !== undefined) this.#timers.cancel(this.#poll)
          this.#timers.cancel(this)
          this.#plan.done(effect.outcome)
          break
        default:
          effect satisfies never
      }
    }
  }
}

const ATTEMPTS = 5
const POLL_MS = 100
