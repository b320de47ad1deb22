import type { TimerService } from '@troupe/actor'
import { addAbortListener, removeAbortListener, timerTask } from '@troupe/actor/spi'

/** The timeout and abort signal of a wait. */
export interface WaitOptions {
  /** How long to wait, in milliseconds, > 0. */
  readonly timeoutMs: number
  /** Aborts the wait, which rejects with the signal's reason. */
  readonly signal?: AbortSignal
}

/**
 * Returns a promise that `begin` settles, unless it times out with `late()` or is aborted first. The cleanup function
 * that `begin` returns runs in all three cases.
 */
export function waitWithTimeout<T>(
  timers: TimerService,
  { timeoutMs, signal }: WaitOptions,
  late: () => Error,
  begin: (resolve: (value: T) => void, reject: (error: unknown) => void) => () => void,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    signal?.throwIfAborted()
    if (!(timeoutMs > 0)) throw new RangeError(`timeoutMs must be > 0, got ${timeoutMs}`)
    let isSettled = false
    let end = (): void => {}
    const settle = (act: () => void): void => {
      if (isSettled) return
      isSettled = true
      timers.cancel(timer)
      removeAbortListener(signal, onAbort)
      end()
      act()
    }
    const onAbort = (): void => settle(() => reject(signal?.reason as Error))
    // With `isAwaited`, the test kit reports a test that awaits the result without advancing time.
    const timer = { ...timerTask(() => settle(() => reject(late()))), isAwaited: true }
    end = begin(
      (value) => settle(() => resolve(value)),
      (error) => settle(() => reject(error as Error)),
    )
    if (isSettled) {
      end()
      return
    }
    timers.start(timer, timeoutMs)
    addAbortListener(signal, onAbort)
  })
}
