import type { ActorRef } from '@troupe/actor'
import {
  type ActorCell,
  type Gate,
  internal,
  isBusy,
  type Special,
  stopAfterMailbox,
  tellLast,
} from '@troupe/actor/spi'
import type { EntityType } from '../entity-type.ts'

/**
 * Stops one entity after the work it has accepted: its mailbox and then, unless it has a stop message or
 * asked to passivate, its pending `pipeToSelf` and `context.ask` results.
 *
 * The timeout runs only while the entity makes no progress with that work. The backlog is finite, because
 * later messages wait for the next incarnation, and each handler is bounded by `handlerTimeoutMs`.
 */
export class GracefulStop implements Gate {
  /** The entity asked to passivate. */
  readonly isWish: boolean
  /** It was stopped by force. */
  isStopped = false
  readonly #cell: ActorCell
  readonly #beforeStop: (cell: ActorCell) => void
  #progressAt: number
  #stopMessage: Special | undefined
  #isBacklogDone = false
  #ignoresResults = false
  #awaitsResults = false
  #wasRequeued = false
  #stashedMin = Infinity

  /** `beforeStop` is called while the entity still has its timers. */
  constructor(
    ref: ActorRef<never>,
    now: number,
    isWish: boolean,
    beforeStop: (cell: ActorCell) => void,
  ) {
    this.#cell = internal(ref) as ActorCell
    this.#progressAt = now
    this.isWish = isWish
    this.#beforeStop = beforeStop
  }

  begin({ stopMessage, isDaemon = false }: EntityType<never>): void {
    this.#ignoresResults = this.isWish || isDaemon
    if (stopMessage === undefined) stopAfterMailbox(this.#cell, this)
    else {
      this.#beforeStop(this.#cell)
      this.#stopMessage = tellLast(this.#cell, stopMessage)
    }
  }

  /** Called when the stop marker reaches the front of the mailbox. True postpones the stop. */
  keeps(): boolean {
    const cell = this.#cell
    this.#isBacklogDone = true
    if (this.#ignoresResults) return false
    this.#awaitsResults = (cell.extras?.pendingPipes ?? 0) > 0
    // A result may already be queued behind the marker. Only once: timers can refill a mailbox endlessly.
    this.#wasRequeued = !this.#awaitsResults && !this.#wasRequeued && isBusy(cell)
    if (this.#wasRequeued) stopAfterMailbox(cell, this)
    if (this.#awaitsResults || this.#wasRequeued) return true
    if (isBusy(cell) && (cell.extras?.stash?.size ?? 0) > 0) return (this.#awaitsResults = true)
    this.#beforeStop(cell)
    return false
  }

  /** Retries a postponed stop. Returns the milliseconds since the entity last made progress. */
  poll(now: number): number {
    const { extras } = this.#cell
    const hasBacklog = !this.#isBacklogDone && this.#stopMessage?.opened === undefined
    const isWorking = extras?.held !== 'Restarting' && extras?.held !== 'Stopping'
    const stashed = hasBacklog ? Infinity : (extras?.stash?.size ?? 0)
    if ((hasBacklog && isWorking) || stashed < this.#stashedMin) this.#progressAt = now
    this.#stashedMin = Math.min(stashed, this.#stashedMin)
    if (this.#awaitsResults) {
      this.#awaitsResults = false
      stopAfterMailbox(this.#cell, this)
    }
    return now - this.#progressAt
  }
}
