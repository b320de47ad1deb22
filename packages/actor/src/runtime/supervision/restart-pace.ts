/**
 * `Result` is the message of one of the actor's pipes or timers. `Own` is a failed start, a message of `setup`, the end
 * of a watched actor, or a supervisor that has given up.
 */
type FailedOn = 'Ask' | 'Tell' | 'Result' | 'Own'

/** A handler's message, when it began, and whether the message is a `Result`. */
export interface Handling {
  readonly message: unknown
  readonly beganAt: number
  readonly isResult: boolean
}

/** `Shortest` starts the backoff again, and `Longer` continues it. */
export type Pause = 'None' | 'Shortest' | 'Longer'

/**
 * Decides whether an `actor()` restarts at once after a failure, or backs off. Time is an argument.
 *
 * A bad message from outside is consumed by its failure, so a pause would only delay the other messages. A message that
 * `setup` causes comes again after each restart, so restarting at once would be a busy loop. The runtime reports the
 * messages that `setup` itself sends, pipes or schedules. Others that it causes, such as a child's first message, look
 * like messages from outside. So a *streak*, a series of instances that each fail right after their start, ends in a
 * pause once it is longer than the backlog explains, or if the backlog keeps growing.
 */
export class RestartPace {
  /** The latest async handler. */
  lastAsyncHandler: Handling | undefined
  readonly #setupObjectMessages = new WeakSet<object>()
  readonly #setupPrimitiveMessages = new Set<unknown>()
  #startedAt = -Infinity
  /** Undefined during a pause, and before the first failure. */
  #failureStreak: { restarts: number; queuedMax: number; growths: number } | undefined
  /** The number of waiting messages at the end of the last pause. */
  #queuedAfterLastPause = 0

  /** Records a message of the actor's own `setup`, and returns it. */
  recordSetupMessage(message: unknown): unknown {
    if (Object(message) === message) this.#setupObjectMessages.add(message as object)
    else this.#setupPrimitiveMessages.add(message)
    return message
  }

  isFromSetup(message: unknown): boolean {
    return (
      this.#setupObjectMessages.has(message as object) || this.#setupPrimitiveMessages.has(message)
    )
  }

  /** Records a restart, before its `setup` runs. */
  onRestart(queued: number): void {
    this.#setupPrimitiveMessages.clear()
    if (this.#failureStreak === undefined) this.#queuedAfterLastPause = queued
  }

  /** Records the end of a `setup`. The time that an instance needs to start does not count as its age. */
  onSetupFinished(now: number): void {
    this.#startedAt = now
  }

  /** Records a failure. `queued` and `stashed` count the messages in the mailbox and in the stash. */
  pauseAfterFailure(failedOn: FailedOn, beganAt: number, queued: number, stashed: number): Pause {
    if (this.#failureStreak === undefined || beganAt - this.#startedAt >= SETTLED_MS[failedOn])
      this.#failureStreak = { restarts: 0, queuedMax: 0, growths: 0 }
    const streak = this.#failureStreak
    if (queued > streak.queuedMax) streak.growths++
    streak.queuedMax = Math.max(streak.queuedMax, queued)
    const isExplained = failedOn !== 'Own' && streak.restarts++ < streak.queuedMax + SPARE[failedOn]
    if (isExplained && streak.growths <= GROWTHS_MAX) return 'None'
    this.#failureStreak = undefined
    return queued + stashed < this.#queuedAfterLastPause ? 'Shortest' : 'Longer'
  }
}

/** If the failed handler began at this age of its instance, a new streak begins. Work that `setup` starts can be slow. */
const SETTLED_MS = { Ask: 100, Tell: 100, Result: 60_000, Own: 0 }
/** The restarts that a streak may have beyond its backlog. A caller can send each bad ask right after the last failure. */
const SPARE = { Ask: 100, Tell: 3, Result: 1 }
const GROWTHS_MAX = 32
