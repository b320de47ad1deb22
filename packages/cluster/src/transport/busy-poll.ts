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
  #quickReplyCount = 0
  /** When to stop polling; undefined if no reply is expected. */
  #pollUntil: number | undefined
  #isPolling = false
  readonly #pollCallback = (): void => this.#poll()

  constructor(limitMs: number, platform: Pick<Platform, 'clock' | 'executor'>) {
    this.#limitMs = limitMs
    this.#platform = platform
  }

  onFrameSent(): void {
    const now = this.#platform.clock.monotonicMs()
    if (this.#sentAt !== undefined) this.#stopPolling()
    else if (this.#quickReplyCount >= QUICK_MIN) this.#startPolling(now + this.#limitMs)
    this.#sentAt = now
  }

  onFrameReceived(): void {
    const sentAt = this.#sentAt
    const isQuick =
      sentAt !== undefined && this.#platform.clock.monotonicMs() - sentAt <= this.#limitMs
    if (isQuick) this.#quickReplyCount++
    else this.#stopPolling()
    this.#sentAt = undefined
    this.#pollUntil = undefined
  }

  /** Stops polling, which helps only when requests and quick replies alternate. */
  #stopPolling(): void {
    this.#quickReplyCount = 0
    this.#pollUntil = undefined
  }

  #startPolling(until: number): void {
    this.#pollUntil = until
    if (this.#isPolling) return
    this.#isPolling = true
    this.#platform.executor.afterIo(this.#pollCallback)
  }

  #poll(): void {
    if (this.#pollUntil !== undefined) {
      if (this.#platform.clock.monotonicMs() < this.#pollUntil) {
        this.#platform.executor.afterIo(this.#pollCallback)
        return
      }
      this.#stopPolling()
    }
    this.#isPolling = false
  }
}

const QUICK_MIN = 5
