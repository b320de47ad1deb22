type Listener = (event: Event) => void

/** The runtime's listeners of each signal, and the one listener on the signal that calls them. */
const bySignal = new WeakMap<AbortSignal, { listeners: Set<Listener>; notify: Listener }>()

/**
 * Calls `listener`, which must not throw, when `signal` aborts. `addEventListener` scans all of a signal's listeners, so
 * calls that share one signal would take quadratic time with it.
 */
export function addAbortListener(signal: AbortSignal | undefined, listener: Listener): void {
  if (!signal || bySignal.get(signal)?.listeners.add(listener)) return
  const listeners = new Set<Listener>().add(listener)
  const notify: Listener = (event) => listeners.forEach((each) => each(event))
  signal.addEventListener('abort', notify)
  bySignal.set(signal, { listeners, notify })
}

export function removeAbortListener(signal: AbortSignal | undefined, listener: Listener): void {
  const entry = signal && bySignal.get(signal)
  if (!signal || !entry?.listeners.delete(listener) || entry.listeners.size > 0) return
  bySignal.delete(signal)
  signal.removeEventListener('abort', entry.notify)
}
