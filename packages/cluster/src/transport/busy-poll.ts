import type { Platform } from '@troupe/actor'

/**
 * Keeps the event loop spinning while a reply is expected, like Linux's `SO_BUSY_POLL`.
 *
 * Waking a sleeping process takes about as long as the rest of a short round trip. So while sent and received frames
 * alternate within `limitMs`, the loop polls until the next frame arrives or the limit passes. It still serves sockets,
 * timers and actors. After a miss, polling resumes only after five quick replies, which limits wasted CPU time.
 */
export class BusyPoll {
  readonly #limitMs: number
  readonly #platform: Pick<Platform, 'clock' | 'executor'>
  /** When the last frame was sent; undefined once a frame has arrived. */
  #sentAt: number | undefined
  /** Consecutive replies that arrived within the limit. */
  #quick = 0
  /** When to stop polling; undefined if no reply is expected. */
  #until: number | undefined
  #isAwake = false
  readonly #turn = (): void => this.#goRound()

  constructor(limitMs: number, platform: Pick<Platform, 'clock' | 'executor'>) {
    this.#limitMs = limitMs
    this.#platform = platform
  }

  sent(): void {
    const now = this.#platform.clock.monotonicMs()
    if (this.#sentAt !== undefined) this.#notInTurn()
    else if (this.#quick >= QUICK_MIN) this.#stayAwake(now + this.#limitMs)
    this.#sentAt = now
  }

  arrived(): void {
    const sentAt = this.#sentAt
    const isQuick =
      sentAt !== undefined && this.#platform.clock.monotonicMs() - sentAt <= this.#limitMs
    if (isQuick) this.#quick++
    else this.#notInTurn()
    this.#sentAt = undefined
    this.#until = undefined
  }

  /** Stops polling, which helps only when requests and quick replies alternate. */
  #notInTurn(): void {
    this.#quick = 0
    this.#until = undefined
  }

  #stayAwake(until: number): void {
    this.#until = until
    if (this.#isAwake) return
    this.#isAwake = true
    this.#platform.executor.afterIo(this.#turn)
  }

  #goRound(): void {
    if (this.#until !== undefined) {
      if (this.#platform.clock.monotonicMs() < this.#until) {
        this.#platform.executor.afterIo(this.#turn)
        return
      }
      this.#notInTurn()
    }
    this.#isAwake = false
  }
}

const QUICK_MIN = 5
