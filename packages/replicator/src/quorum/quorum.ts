import type { TimerService, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'

export type QuorumEffect =
  | { readonly type: 'Send'; readonly to: string }
  /** Enough peers have replied, but `mustWait` delays the success. Call `checkReached` later. */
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
  readonly #peers: readonly string[]
  readonly #repliesNeeded: number
  readonly #mustWait: ((replies: number) => boolean) | undefined
  #contactedCount: number
  readonly #repliedPeers = new Set<string>()
  readonly #refusingPeers = new Set<string>()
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
    this.#peers = others
    this.#repliesNeeded = needed
    this.#contactedCount = Math.min(atOnce, others.length)
  }

  start(): readonly QuorumEffect[] {
    if (this.#repliesNeeded === 0) return this.#finish('Success')
    const asked = this.#peers.slice(0, this.#contactedCount).map(sendEffect)
    return this.#repliesNeeded > this.#peers.length ? [...asked, ...this.#finish('Failure')] : asked
  }

  replyReceived(by: string): readonly QuorumEffect[] {
    if (this.#isDone || !this.#peers.includes(by) || this.#refusingPeers.has(by)) return []
    this.#repliedPeers.add(by)
    return this.checkReached()
  }

  /** Checks whether the quorum is met, without the replies of nodes removed meanwhile. */
  checkReached(): readonly QuorumEffect[] {
    if (this.#isDone || this.#repliedPeers.size < this.#repliesNeeded) return []
    return this.#mustWait?.(this.#repliedPeers.size) === true
      ? [{ type: 'Held' }]
      : this.#finish('Success')
  }

  /** Discards the reply from `by`, and repeats the request. */
  discardReply(by: string): readonly QuorumEffect[] {
    if (this.#isDone || !this.#peers.includes(by) || this.#refusingPeers.has(by)) return []
    this.#repliedPeers.delete(by)
    return [sendEffect(by)]
  }

  /** Replaces a peer that refused or was removed. Fails if too few peers remain. */
  refusalReceived(by: string): readonly QuorumEffect[] {
    if (this.#isDone || !this.#peers.includes(by)) return []
    this.#repliedPeers.delete(by)
    this.#refusingPeers.add(by)
    if (this.#peers.length - this.#refusingPeers.size < this.#repliesNeeded)
      return this.#finish('Failure')
    return this.#peers.slice(this.#contactedCount, ++this.#contactedCount).map(sendEffect)
  }

  /** Contacts one more peer, because another is slow. */
  contactAnotherPeer(): readonly QuorumEffect[] {
    if (this.#isDone || this.#repliedPeers.size >= this.#repliesNeeded) return []
    return this.#peers.slice(this.#contactedCount, ++this.#contactedCount).map(sendEffect)
  }

  /** Resends the request to peers that have not replied, and adds some new ones. */
  retry(): readonly QuorumEffect[] {
    // While `mustWait` delays the success, resending would only encode the write again.
    if (this.#isDone || this.#repliedPeers.size >= this.#repliesNeeded) return []
    this.#contactedCount = Math.min(this.#contactedCount + SECONDARIES_MAX, this.#peers.length)
    return this.#peers
      .slice(0, this.#contactedCount)
      .filter((to) => !this.#repliedPeers.has(to) && !this.#refusingPeers.has(to))
      .map(sendEffect)
  }

  timedOut(): readonly QuorumEffect[] {
    return this.#isDone ? [] : this.#finish('Timeout')
  }

  #finish(outcome: 'Success' | 'Timeout' | 'Failure'): readonly QuorumEffect[] {
    this.#isDone = true
    return [{ type: 'Done', outcome }]
  }
}

function sendEffect(to: string): QuorumEffect {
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
  #pollTimer: TimerTask | undefined
  #attempt = 1
  #isDone = false

  constructor(timers: TimerService, plan: QuorumPlan) {
    this.#timers = timers
    this.#plan = plan
    this.#quorum = new Quorum(plan.others, plan.needed, plan.atOnce, plan.mustWait)
  }

  get peers(): readonly string[] {
    return this.#plan.others
  }

  get isDone(): boolean {
    return this.#isDone
  }

  start(): void {
    this.#performEffects(this.#quorum.start())
    if (!this.#isDone) this.#timers.start(this, this.#plan.timeoutMs / ATTEMPTS)
  }

  replyReceived(node: string): void {
    this.#performEffects(this.#quorum.replyReceived(node))
  }

  discardReply(node: string): void {
    this.#performEffects(this.#quorum.discardReply(node))
  }

  refusalReceived(node: string): void {
    this.#performEffects(this.#quorum.refusalReceived(node))
  }

  contactAnotherPeer(): void {
    this.#performEffects(this.#quorum.contactAnotherPeer())
  }

  fire(): void {
    this.#performEffects(this.#quorum.checkReached())
    if (this.#isDone) return
    if (this.#attempt === ATTEMPTS) {
      this.#performEffects(this.#quorum.timedOut())
      return
    }
    this.#attempt++
    this.#performEffects(this.#quorum.retry())
    if (!this.#isDone) this.#timers.start(this, this.#plan.timeoutMs / ATTEMPTS)
  }

  #performEffects(effects: readonly QuorumEffect[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#plan.ask(effect.to, this.#attempt)
          break
        case 'Held':
          this.#pollTimer ??= timerTask(() => this.#performEffects(this.#quorum.checkReached()))
          this.#timers.cancel(this.#pollTimer)
          this.#timers.start(this.#pollTimer, POLL_MS)
          break
        case 'Done':
          this.#isDone = true
          if (this.#pollTimer !== undefined) this.#timers.cancel(this.#pollTimer)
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
