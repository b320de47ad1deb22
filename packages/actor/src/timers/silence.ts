import type { TimerTask } from '../platform.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { RuntimeEntry } from '../mailbox/runtime-entry.ts'

/**
 * One actor's receive timeout, which sends it a message after each idle period until canceled. A queued timeout is
 * discarded if the actor handles something else first.
 */
export class Silence implements TimerTask {
  readonly #cell: ActorCell
  readonly #delayMs: number
  readonly message: unknown
  readonly #ignoring: ((message: unknown) => boolean) | undefined
  /** Counts resets. A queued timeout is delivered only if this is unchanged since it fired. */
  #heard = 0
  #isOver = false
  /** Whether `ignoring` matched the latest message. */
  #isIgnored = false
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
    this.#delayMs = delayMs
    this.message = message
    this.#ignoring = ignoring
  }

  /** Resets the timeout. Does nothing after `end`, because the actor's final signal comes later. */
  restart(): void {
    if (this.#isOver) return
    this.#heard++
    this.#isIgnored = false
    this.#cell.system.platform.timers.start(this, this.#delayMs)
  }

  /** Resets the timeout before a message is handled, unless `ignoring` matches it. */
  broken(message: unknown): void {
    this.#isIgnored = this.#ignoring?.(message) === true
    if (!this.#isIgnored) this.restart()
  }

  /** Resets the timeout after an async handler, unless its message was ignored. */
  settled(): void {
    if (!this.#isIgnored) this.restart()
  }

  end(): void {
    this.#isOver = true
    this.#heard++
    this.#cell.system.platform.timers.cancel(this)
  }

  fire(): void {
    this.#cell.tellSpecial(new RuntimeEntry('Silence', this, this.#heard))
  }

  /** Returns whether the reset count still equals `heard`. */
  stillLastsSince(heard: unknown): boolean {
    return this.#heard === heard
  }
}
