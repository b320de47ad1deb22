import {
  type Call,
  fromStored,
  type Outcome,
  sizeOf,
  SKEW_MS,
  type StoredOutcome,
  toStored,
} from '../protocol.ts'
import type { EntityRecord, StoredSession } from '../record.ts'

/**
 * Deduplicates retried calls, with one session per calling node. Each call acknowledges the replies that its node has
 * received, so the entity keeps only unacknowledged replies. Pure.
 */
export class Sessions {
  /** The approximate size of the replies, in characters. */
  bytes = 0
  readonly #sessions = new Map<string, Session>()
  #forgotten: number | undefined

  constructor({ sessions = [], forgotten, clients }: EntityRecord) {
    this.#forgotten = clients === undefined ? forgotten : clients.forgotten
    for (const [caller, floor, deadline, results] of sessions) {
      const replies: Session['replies'] = new Map()
      for (const [sequence, value] of results) {
        const reply = value === null ? undefined : fromStored(value)
        replies.set(sequence, { reply, isStored: true })
        this.bytes += bytesOf(reply)
      }
      this.#sessions.set(caller, { floor, deadline, replies })
    }
  }

  get forgotten(): number | undefined {
    return this.#forgotten
  }

  /**
   * Returns the kept reply to `call`. If there is none, returns `Expired` if the reply may have been acknowledged or
   * expired, and otherwise undefined.
   */
  find(call: Call, now: number): Known | 'Expired' | undefined {
    const session = this.#sessions.get(call.caller)
    const known = session?.replies.get(call.sequence)
    if (known !== undefined) return known
    const isExpired =
      call.sequence < (session?.floor ?? 0) ||
      isOverdue(call, now) ||
      // A node with a wrong clock may have dropped this call's session before the call's deadline.
      (call.isRetry && call.deadline <= (this.#forgotten ?? -Infinity))
    return isExpired ? 'Expired' : undefined
  }

  /** If `known` is undefined, the call's reply is kept elsewhere or not at all. */
  add(call: Call, known: Known | undefined, now: number): void {
    let session = this.#sessions.get(call.caller)
    if (session === undefined) {
      this.expire(now)
      session = { floor: 0, deadline: 0, replies: new Map() }
      this.#sessions.set(call.caller, session)
    }
    session.deadline = Math.max(session.deadline, call.deadline)
    if (call.floor > session.floor) {
      session.floor = call.floor
      for (const [sequence, { reply }] of session.replies) {
        if (sequence >= call.floor) break
        this.bytes -= bytesOf(reply)
        session.replies.delete(sequence)
      }
    }
    if (known === undefined) return
    this.bytes += bytesOf(known.reply) - bytesOf(session.replies.get(call.sequence)?.reply)
    session.replies.set(call.sequence, known)
  }

  stored(now: number, hasRows: boolean): StoredSession[] {
    this.expire(now)
    const stored: StoredSession[] = []
    for (const [caller, { floor, deadline, replies }] of this.#sessions) {
      const results: [number, StoredOutcome | null][] = []
      for (const [sequence, { reply, isStored }] of replies) {
        if (isStored && (hasRows || reply !== undefined))
          results.push([sequence, reply === undefined ? null : toStored(reply)])
      }
      stored.push([caller, floor, deadline, results])
    }
    return stored
  }

  lastExpiry(): number {
    let last = -Infinity
    for (const { deadline } of this.#sessions.values()) last = Math.max(last, deadline + SKEW_MS)
    return last
  }

  expire(now: number): void {
    for (const [caller, { deadline, replies }] of this.#sessions) {
      if (deadline + SKEW_MS >= now) continue
      for (const { reply } of replies.values()) this.bytes -= bytesOf(reply)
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
  /** The reply; undefined if stored as a receipt row. */
  readonly reply: Outcome | undefined
  /** False if the reply is kept only in memory. */
  readonly isStored: boolean
}

export function isOverdue({ deadline }: Call, now: number): boolean {
  return deadline + SKEW_MS < now
}

function bytesOf(reply: Outcome | undefined): number {
  return reply === undefined ? 0 : sizeOf(toStored(reply))
}
