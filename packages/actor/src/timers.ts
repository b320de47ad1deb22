/**
 * The timers of one actor, each under a key. Starting a key again replaces its timer. A cancelled or
 * replaced timer never delivers afterwards, even if its message is already in the mailbox.
 */
export interface TimerScheduler<in M> {
  /** Delivers `message` once, not before `delayMs` have passed. */
  startSingleTimer(key: string, message: M, delayMs: number): void
  /**
   * Delivers `message` again and again, `delayMs` after the previous delivery was due. Never in
   * bursts: while one delivery waits in the mailbox no other is added.
   */
  startTimerWithFixedDelay(key: string, message: M, delayMs: number, initialDelayMs?: number): void
  /** Delivers `message` at multiples of `intervalMs`; after a pause the missed ones come in a burst. */
  startTimerAtFixedRate(key: string, message: M, intervalMs: number, initialDelayMs?: number): void
  /** True while the timer under `key` is going to deliver; of a single timer, until it has. */
  isTimerActive(key: string): boolean
  /** Ends the timer under `key`; nothing happens when there is none. */
  cancel(key: string): void
  /** Ends all timers of this actor. */
  cancelAll(): void
}
