import type { Arrival } from './inbox.ts'

/**
 * Holds a user's calls outside the mailbox while an asynchronous schema validates that user's oldest call. The entity
 * serves other callers meanwhile, and the user's calls keep their order. Does no I/O.
 */
export class SchemaLanes {
  /** Each user's calls, oldest first. The oldest is being validated, or is back in the mailbox. */
  readonly #lanes = new Map<string | undefined, Arrival[]>()

  get isEmpty(): boolean {
    return this.#lanes.size === 0
  }

  open(arrival: Arrival): void {
    if (!this.#lanes.has(arrival.call.user)) this.#lanes.set(arrival.call.user, [arrival])
  }

  /** Queues the call if an earlier call of its user is held. Returns whether it queued the call. */
  holds(arrival: Arrival): boolean {
    const lane = this.#lanes.get(arrival.call.user)
    if (lane === undefined || lane[0] === arrival) return false
    lane.push(arrival)
    return true
  }

  /** Removes a finished call. Returns the user's next call, to put back into the mailbox. */
  finished(arrival: Arrival): Arrival | undefined {
    const lane = this.#lanes.get(arrival.call.user)
    if (lane?.[0] !== arrival) return undefined
    lane.shift()
    if (lane.length === 0) this.#lanes.delete(arrival.call.user)
    return lane[0]
  }

  takeAll(): Arrival[] {
    const all = [...this.#lanes.values()].flat()
    this.#lanes.clear()
    return all
  }
}
