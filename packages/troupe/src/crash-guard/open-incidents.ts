import type { Cause, Incident } from './watchdog-thread.ts'

/** An incident whose write has finished. */
export interface Written {
  readonly label: string
  readonly cause: Cause
  /** Its time in the store. */
  readonly at: number
  /** When the node learned of the write, in monotonic time. */
  readonly since: number
}

/** The incidents of one node that it has not withdrawn yet, and the rule for withdrawing them. Pure. */
export class OpenIncidents {
  /** Undefined until the write has finished. */
  readonly #open = new Map<string, Written | undefined>()

  get isEmpty(): boolean {
    return this.#open.size === 0
  }

  /** False for an incident that is not to be logged and recorded. */
  admit({ label, cause }: Pick<Incident, 'label' | 'cause'>): boolean {
    // The watchdog has already begun to record it.
    if (cause === 'Blocked') return true
    // The exit that follows an uncaught exception is the same incident, and so is a timer that keeps throwing.
    if (this.#open.has(idOf({ label, cause: 'Threw' }))) return false
    // An application that handles its uncaught exceptions can have any number of them.
    if (cause === 'Threw' && this.#open.size >= OPEN_MAX) return false
    this.#open.set(idOf({ label, cause }), undefined)
    return true
  }

  written({ label, cause }: Pick<Incident, 'label' | 'cause'>, at: number, now: number): void {
    this.#open.set(idOf({ label, cause }), { label, cause, at, since: now })
  }

  /** An incident that has not cost the node its membership. A fenced node may have been evicted. */
  survived(
    now: number,
    node: { readonly isFenced: boolean; readonly isStopping: boolean },
  ): Written | undefined {
    if (node.isFenced) return undefined
    return [...this.#open.values()].find((each) => {
      if (each === undefined) return false
      if (each.cause === 'Blocked') return now - each.since >= AFTER_BLOCK_MS
      // The application's handler may be stopping the node because of the exception.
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
/** Time for the node to find out whether it is still a member. */
const AFTER_BLOCK_MS = 1_000
/** Time for the application's handler to report the error and end the process. */
const AFTER_EXCEPTION_MS = 10_000
