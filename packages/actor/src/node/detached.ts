import { AsyncResource } from 'node:async_hooks'

/** The async context in which this module was loaded, before any request. */
const root = new AsyncResource('Troupe', { requireManualDestroy: true })

/**
 * Calls `start` outside the caller's `AsyncLocalStorage` context. Use it to create a timer, promise or
 * socket that serves many requests: it would otherwise keep the context of the one that created it.
 *
 * Do not run user code directly in `start`: `enterWith` there would change the shared root context.
 */
export function detached<T>(start: () => T): T {
  return root.runInAsyncScope(start)
}
