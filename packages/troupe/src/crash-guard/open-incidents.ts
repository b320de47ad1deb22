import type { Cause, Incident } from './watchdog-thread.ts'

export interface Written {
  readonly label: string
  readonly cause: Cause
  readonly at: number
  /** When `written` was called for this incident, on the monotonic clock. */
  readonly since: number
}

/** Tracks a node's recorded incidents, and decides when the node has survived one. Pure. */
export class OpenIncidents {
  /** The incidents by id. The value is undefined until the store write finishes. */
  readonly #open = new Map<string, Written | undefined>()

  get isEmpty(): boolean {
    return this.#open.size === 0
  }

  admit({ label, cause }: Pick<Incident, 'label' | 'cause'>): boolean {
    // Always accept a `Blocked` incident, because the watchdog thread is already storing it.
    if (cause === 'Blocked') return true
    // An exit or repeated throw after an uncaught exception is the same incident.
    if (this.#open.has(idOf({ label, cause: 'Threw' }))) return false
    // Cap the list, because an app that survives uncaught exceptions can cause any number of them.
    if (cause === 'Threw' && this.#open.size >= OPEN_MAX) return false
    this.#open.set(idOf({ label, cause }), undefined)
    return true
  }

  written({ label, cause }: Pick<Incident, 'label' | 'cause'>, at: number, now: number): void {
    this.#open.set(idOf({ label, cause }), { label, cause, at, since: now })
  }

  /**
   * Returns an incident that the node has survived, if any. A fenced node may have been evicted, so it does not count
   * as having survived.
   */
  survived(
    now: number,
    node: { readonly isFenced: boolean; readonly isStopping: boolean },
  ): Written | undefined {
    if (node.isFenced) return undefined
    return [...this.#open.values()].find((each) => {
      if (each === undefined) return false
      if (each.cause === 'Blocked') return now - each.since >= AFTER_BLOCK_MS
      // A stopping node does not count as having survived, because the exception may have caused the stop.
      return !node.isStopping && now - each.since >= AFTER_EXCEPTION_MS
    })
  }

  withdrawn(incident: Written): void {
    if (this.#open.get(idOf(incident)) === incident) this.#open.delete(idOf(incident))
  }
}

function idOf({ label, cause }: Pick<Incident, 'label' | 'cause'>): string {
  return `${cause} ${label}`
}

const OPEN_MAX = 32
/** How long to wait before withdrawing a `Blocked` incident, so that the node can learn whether it was evicted. */
const AFTER_BLOCK_MS = 1_000
/** How long a node must keep running after an uncaught exception to count as having survived. */
const AFTER_EXCEPTION_MS = 10_000
