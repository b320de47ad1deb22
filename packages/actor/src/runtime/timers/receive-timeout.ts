import type { TimerTask } from '../../platform/platform.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { RuntimeEntry } from '../../refs/runtime-entry.ts'

/**
 * One actor's receive timeout, which sends it a message after each idle period until canceled. A queued timeout is
 * discarded if the actor handles something else first.
 */
export class ReceiveTimeout implements TimerTask {
  readonly #cell: ActorCell
  readonly delayMs: number
  readonly message: unknown
  readonly #ignoresMessage: ((message: unknown) => boolean) | undefined
  /** Counts resets. A queued timeout is delivered only if this is unchanged since it fired. */
  #resetCount = 0
  #isCanceled = false
  /** Whether `ignoring` matched the latest message. */
  #isLastMessageIgnored = false
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1

  constructor(
    cell: ActorCell,
    delayMs: number,
    message: unknown,
    ignoring: ((message: unknown) => boolean) | undefined,
  ) {
    this.#cell = cell
    this.delayMs = delayMs
    this.message = message
    this.#ignoresMessage = ignoring
  }

  /** Resets the timeout. Does nothing after `cancel`, because the actor's final signal comes later. */
  restart(): void {
    if (this.#isCanceled) return
    this.#resetCount++
    this.#isLastMessageIgnored = false
    this.#cell.system.platform.timers.start(this, this.delayMs)
  }

  /** Resets the timeout before a message is handled, unless `ignoring` matches it. */
  onMessage(message: unknown): void {
    this.#isLastMessageIgnored = this.#ignoresMessage?.(message) === true
    if (!this.#isLastMessageIgnored) this.restart()
  }

  /** Resets the timeout after an async handler, unless its message was ignored. */
  onHandlerSettled(): void {
    if (!this.#isLastMessageIgnored) this.restart()
  }

  cancel(): void {
    this.#isCanceled = true
    this.#resetCount++
    this.#cell.system.platform.timers.cancel(this)
  }

  fire(): void {
    this.#cell.enqueueRuntimeEntry(new RuntimeEntry('ReceiveTimeout', this, this.#resetCount))
  }

  /** Returns whether the timeout has not been reset since its count was `resetCount`. */
  isIdleSince(resetCount: unknown): boolean {
    return this.#resetCount === resetCount
  }
}
