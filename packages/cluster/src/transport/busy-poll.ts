import type { Platform } from '@troupe/actor'

/**
 * Keeps the event loop awake while the next frame is about to come.
 *
 * A process without work falls asleep, and to wake it takes the machine about as long as all the rest of a
 * short answer. So where frames come and go in turn, each within `limitMs`, the loop goes round without
 * sleeping until the next one is there or the time is over. It serves sockets, timers and actors meanwhile.
 * After a frame that did not come there have to be five quick ones before it waits for one like that again: so little
 * is spent in vain.
 *
 * Known as busy polling (Linux: `SO_BUSY_POLL`).
 */
export class BusyPoll {
  readonly #limitMs: number
  readonly #platform: Pick<Platform, 'clock' | 'executor'>
  /** When the last frame was sent, while none has come since. */
  #sentAt: number | undefined
  /** Answers in a row that were quick. */
  #quick = 0
  /** Undefined: nothing to stay awake for. */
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

  /** Many messages under way need nobody to wait for one. */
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
