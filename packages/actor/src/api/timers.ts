/**
 * The timers of one actor, each under a key. Starting a key again replaces its timer. A cancelled or replaced timer
 * never delivers afterwards, even if its message is already in the mailbox. Timers use the monotonic clock, and never
 * fire early.
 */
export interface TimerScheduler<in M> {
  /**
   * Sends this actor `message` once, after at least `delayMs`. It replaces a timer with the same `key`.
   *
   * @example
   * ```ts
   * context.timers.startSingleTimer('deadline', { type: 'Deadline' }, 1_000)
   * ```
   */
  startSingleTimer(key: string, message: M, delayMs: number): void
  /**
   * Sends this actor `message` every `delayMs`, the first time after `initialDelayMs` (default `delayMs`). It adds
   * no tick while one waits in the mailbox, so a slow actor gets no burst. It replaces a timer with the same
   * `key`.
   *
   * @example
   * ```ts
   * context.timers.startTimerWithFixedDelay('auction', { type: 'RunAuction' }, 10_000)
   * ```
   */
  startTimerWithFixedDelay(key: string, message: M, delayMs: number, initialDelayMs?: number): void
  /** Delivers `message` at multiples of `intervalMs`; after a pause the missed ones come in a burst. */
  startTimerAtFixedRate(key: string, message: M, intervalMs: number, initialDelayMs?: number): void
  /**
   * Returns whether the timer with this `key` will still deliver. A single timer is active until its message is
   * dequeued.
   */
  isTimerActive(key: string): boolean
  /**
   * Cancels the timer with this `key`, if there is one. Its message is not delivered, even if it is already in the
   * mailbox. A message that the actor has stashed stays in the stash.
   */
  cancel(key: string): void
  /** Ends all timers of this actor. */
  cancelAll(): void
}
