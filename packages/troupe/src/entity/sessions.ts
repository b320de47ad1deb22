import {
  type Call,
  fromStored,
  type Outcome,
  SKEW_MS,
  type StoredOutcome,
  toStored,
} from './protocol.ts'
import type { EntityRecord, StoredSession } from './record.ts'

/**
 * Recognizes the retries of calling nodes. Each call says which earlier calls its node has finished
 * with, so an entity keeps replies only for calls in flight, however many it has served. Pure.
 */
export class Sessions {
  readonly #sessions = new Map<string, Session>()
  #forgotten: number | undefined

  constructor({ sessions = [], forgotten }: EntityRecord) {
    this.#forgotten = forgotten
    for (const [caller, floor, deadline, results] of sessions) {
      const replies: Session['replies'] = new Map()
      for (const [sequence, value] of results) {
        replies.set(sequence, { reply: fromStored(value), isStored: true })
      }
      this.#sessions.set(caller, { floor, deadline, replies })
    }
  }

  get forgotten(): number | undefined {
    return this.#forgotten
  }

  /** The earlier reply to `call`; `Expired` if one may have been dropped; undefined for a new call. */
  find(call: Call, now: number): Known | 'Expired' | undefined {
    const session = this.#sessions.get(call.caller)
    const known = session?.replies.get(call.sequence)
    if (known !== undefined) return known
    const isExpired =
      call.sequence < (session?.floor ?? 0) ||
      call.deadline + SKEW_MS < now ||
      // Holds even if the node that dropped the session had a wrong clock.
      (call.isRetry && call.deadline <= (this.#forgotten ?? -Infinity))
    return isExpired ? 'Expired' : undefined
  }

  /** Without `isStored` the reply stays in memory only. */
  add(call: Call, reply: Outcome, isStored: boolean, now: number): void {
    let session = this.#sessions.get(call.caller)
    if (session === undefined) {
      this.#expire(now)
      session = { floor: 0, deadline: 0, replies: new Map() }
      this.#sessions.set(call.caller, session)
    }
    session.deadline = Math.max(session.deadline, call.deadline)
    if (call.floor > session.floor) {
      session.floor = call.floor
      for (const sequence of session.replies.keys()) {
        if (sequence >= call.floor) break
        session.replies.delete(sequence)
      }
    }
    session.replies.set(call.sequence, { reply, isStored })
  }

  /** What the next write has to store. */
  stored(now: number): StoredSession[] {
    this.#expire(now)
    const stored: StoredSession[] = []
    for (const [caller, { floor, deadline, replies }] of this.#sessions) {
      const results: [number, StoredOutcome][] = []
      for (const [sequence, { reply, isStored }] of replies) {
        if (isStored) results.push([sequence, toStored(reply)])
      }
      stored.push([caller, floor, deadline, results])
    }
    return stored
  }

  #expire(now: number): void {
    for (const [caller, { deadline }] of this.#sessions) {
      if (deadline + SKEW_MS >= now) continue
      this.#sessions.delete(caller)
      this.#forgotten = Math.max(this.#forgotten ?? 0, deadline)
    }
  }
}

interface Session {
  floor: number
  deadline: number
  readonly replies: Map<number, Known>
}

export interface Known {
  readonly reply: Outcome
  readonly isStored: boolean
}
