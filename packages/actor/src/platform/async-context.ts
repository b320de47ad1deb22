import { AsyncResource } from 'node:async_hooks'

/** An empty async context. */
const root = new AsyncResource('Troupe', { requireManualDestroy: true })

// If a request imported this module, `root` has inherited its `AsyncLocalStorage` stores. No API exits all stores, so
// clear Node's internal symbols. If Node.js renames them, the importer's context remains.
for (const key of Object.getOwnPropertySymbols(root)) {
  if (key.description === 'kResourceStore' || key.description === 'context_frame')
    Reflect.set(root, key, undefined)
}

/**
 * Calls `start` outside the caller's `AsyncLocalStorage` context. Use it to create a timer, promise or
 * socket that serves many requests: it would otherwise keep the context of the one that created it.
 *
 * Do not run user code directly in `start`: `enterWith` there would change the shared root context.
 */
export function runOutsideAsyncContext<T>(start: () => T): T {
  return root.runInAsyncScope(start)
}

/** Returns a function that calls `callback` in the caller's current `AsyncLocalStorage` context. */
export function bindToAsyncContext<T>(callback: (value: T) => void): (value: T) => void {
  const scope = new AsyncResource('Troupe')
  return (value) => scope.runInAsyncScope(callback, undefined, value)
}
