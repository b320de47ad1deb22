/** Applies the `timeout` and `signal` options of `list`, `find` and `stream`. Runs in browsers too. */
import type { ReadOptions } from '../api/index-types.ts'
import { durationMs } from '../duration.ts'
import { TroupeError } from '../errors.ts'

export interface ReadLimits {
  readonly timeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
  readonly onRetry?: (error: Error) => void
}

export function limitsOf({ timeout, signal }: ReadOptions): ReadLimits {
  if (signal && typeof signal.throwIfAborted !== 'function')
    throw new TroupeError('INVALID_SETTING', 'signal must be an AbortSignal')
  return { timeoutMs: timeout === undefined ? timeout : durationMs(timeout, 'timeout', 1), signal }
}

/** Awaits `reading`, but rejects on timeout or abort. The read itself continues. */
export function withinLimits<T>(
  reading: Promise<T>,
  { timeoutMs, signal }: ReadLimits,
  timers: { after(ms: number, callback: () => void): () => void },
): Promise<T> {
  if (timeoutMs === undefined && !signal) return reading
  let cancel: (() => void) | undefined
  let abort: () => void
  return new Promise<T>((resolve, reject) => {
    const message = `a page was not read within the timeout of ${timeoutMs} ms; check the store, or raise timeout`
    if (timeoutMs !== undefined)
      cancel = timers.after(timeoutMs, () => reject(new TroupeError('CALL_TIMED_OUT', message)))
    abort = () => reject(signal?.reason as Error)
    if (signal?.aborted) abort()
    signal?.addEventListener('abort', abort)
    reading.then(resolve, reject)
  }).finally(() => {
    cancel?.()
    signal?.removeEventListener('abort', abort)
  })
}
