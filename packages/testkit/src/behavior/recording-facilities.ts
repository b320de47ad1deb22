import type { StashBuffer, TimerScheduler } from '@troupe/actor'
import { type ActorCell, FunctionRef } from '@troupe/actor/spi'
import type { AllTimersCancelled, Effect, TimerCancelled, TimerMode } from './effects.ts'

/** A timer as it is started. */
export interface StartedTimer {
  readonly type: 'TimerScheduled'
  readonly key: string
  readonly message: unknown
  readonly mode: TimerMode
  readonly delayMs: number
  readonly initialDelayMs: number
  readonly replaced: boolean
}

/** How timers are noted. */
export interface TimerNotes {
  /** Calls `start` and notes what it started. */
  started(effect: StartedTimer, start: () => void): void
  cancelled(effect: TimerCancelled | AllTimersCancelled): void
}

/** The timers of a cell, with notes of what is done with them. */
export class RecordingTimers implements TimerScheduler<unknown> {
  readonly #timers: TimerScheduler<unknown>
  readonly #notes: TimerNotes

  constructor(timers: TimerScheduler<unknown>, notes: TimerNotes) {
    this.#timers = timers
    this.#notes = notes
  }

  startSingleTimer(key: string, message: unknown, delayMs: number): void {
    this.#start(key, message, 'Single', delayMs, delayMs, () =>
      this.#timers.startSingleTimer(key, message, delayMs),
    )
  }

  startTimerWithFixedDelay(
    key: string,
    message: unknown,
    delayMs: number,
    initialDelayMs: number = delayMs,
  ): void {
    this.#start(key, message, 'FixedDelay', delayMs, initialDelayMs, () =>
      this.#timers.startTimerWithFixedDelay(key, message, delayMs, initialDelayMs),
    )
  }

  startTimerAtFixedRate(
    key: string,
    message: unknown,
    intervalMs: number,
    initialDelayMs: number = intervalMs,
  ): void {
    this.#start(key, message, 'FixedRate', intervalMs, initialDelayMs, () =>
      this.#timers.startTimerAtFixedRate(key, message, intervalMs, initialDelayMs),
    )
  }

  isTimerActive(key: string): boolean {
    return this.#timers.isTimerActive(key)
  }

  cancel(key: string): void {
    this.#timers.cancel(key)
    this.#notes.cancelled({ type: 'TimerCancelled', key })
  }

  cancelAll(): void {
    this.#timers.cancelAll()
    this.#notes.cancelled({ type: 'AllTimersCancelled' })
  }

  #start(
    key: string,
    message: unknown,
    mode: TimerMode,
    delayMs: number,
    initialDelayMs: number,
    start: () => void,
  ): void {
    const replaced = this.#timers.isTimerActive(key)
    this.#notes.started(
      { type: 'TimerScheduled', key, message, mode, delayMs, initialDelayMs, replaced },
      start,
    )
  }
}

/** `stash`, with notes of what is put into it and thrown away; what is taken out passes the mailbox. */
export function recordingStash(
  stash: StashBuffer<unknown>,
  note: (effect: Effect<unknown>) => void,
): StashBuffer<unknown> {
  return new Proxy(stash, {
    get: (target, name) => {
      const member: unknown = Reflect.get(target, name, target)
      if (typeof member !== 'function') return member
      return (...args: unknown[]): unknown => {
        const result: unknown = Reflect.apply(member, target, args)
        if (name === 'stash') note({ type: 'Stashed', message: args[0] })
        else if (name === 'clear') note({ type: 'StashCleared' })
        return result
      }
    },
  })
}

/** The address of one question of `context.ask`: what it is told first goes to the asker, the rest is too late. */
export class ReplyRef extends FunctionRef {
  readonly #asker: ActorCell
  readonly #onError: (error: unknown) => unknown
  #isSettled = false

  constructor(
    asker: ActorCell,
    name: string,
    onReply: (reply: unknown) => unknown,
    onError: (error: unknown) => unknown,
  ) {
    super(asker, name, onReply)
    this.#asker = asker
    this.#onError = onError
  }

  override tell(reply: unknown): void {
    if (this.#isSettled) this.#asker.system.deadLetters.drop(reply, this, 'LateReply')
    else {
      this.#isSettled = true
      super.tell(reply)
    }
  }

  /** The question has failed; false when it was settled before. */
  fail(error: unknown): boolean {
    if (this.#isSettled) return false
    this.#isSettled = true
    new FunctionRef(this.#asker, '$failed', this.#onError).tell(error)
    return true
  }

  override get isTerminated(): boolean {
    return this.#isSettled || super.isTerminated
  }
}
