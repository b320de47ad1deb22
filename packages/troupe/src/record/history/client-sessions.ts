import { type CallNumber, parseCallId } from '../../client/call-ids.ts'
import { CLIENT_KEY, NOTHING, sizeOf } from '../protocol.ts'
import type { StoredClient, StoredResult } from '../record.ts'
import type { Receipt } from './receipt.ts'

/**
 * The receipts of clients that number their calls. These receipts stay in the entity's record until they are
 * acknowledged or expire, so they need no event or row. Pure.
 */
export class ClientSessions {
  /** The approximate size of the stored results, in characters. */
  bytes = 0
  readonly #sessions = new Map<string, Session>()

  constructor(stored: readonly StoredClient[] = []) {
    for (const [id, floor, until, results] of stored) {
      const bySequence = new Map(results.map((result) => [result[0], result]))
      this.#sessions.set(id, { floor, until, results: bySequence })
      for (const result of results) this.bytes += bytesOf(result)
    }
  }

  get lastExpiry(): number {
    let last = -Infinity
    for (const { until } of this.#sessions.values()) last = Math.max(last, until)
    return last
  }

  /** When the first session with a non-empty result expires; Infinity if there is none. */
  get firstResultExpiry(): number {
    let first = Infinity
    for (const { until, results } of this.#sessions.values())
      for (const result of results.values())
        if (until < first && result[2] !== NOTHING.value) first = until
    return first
  }

  find(id: string): Receipt | undefined {
    const number = numberIn(id)
    const session = number && this.#sessions.get(number.session)
    const result = number && session?.results.get(number.sequence)
    return session && result && { id, until: session.until, value: result[2] }
  }

  /** Whether the client has acknowledged the reply to call `id`. If so, a request with this id is a late duplicate. */
  isAcknowledged(id: string): boolean {
    const number = numberIn(id)
    return (
      number !== undefined && number.sequence < (this.#sessions.get(number.session)?.floor ?? 0)
    )
  }

  /** Returns false if the receipt's id has no sequence number, its result is too large, or there is no room. */
  add({ id, until, value }: Receipt): boolean {
    const number = numberIn(id)
    if (number === undefined || sizeOf(value) > RESULT_LENGTH_MAX) return false
    const session = this.#sessions.get(number.session) ?? this.#open(number.session)
    if (session === undefined) return false
    session.until = Math.max(session.until, until)
    if (number.floor > session.floor) this.#drop(session, (session.floor = number.floor))
    if (this.bytes >= BYTES_MAX) return false
    const result = [number.sequence, number.floor, value] as const
    session.results.set(number.sequence, result)
    this.bytes += bytesOf(result)
    return true
  }

  stored(now: number): StoredClient[] {
    const stored: StoredClient[] = []
    for (const [id, session] of this.#sessions) {
      const { floor, until, results } = session
      if (until >= now) stored.push([id, floor, until, [...results.values()]])
      else {
        this.#drop(session, Infinity)
        this.#sessions.delete(id)
      }
    }
    return stored
  }

  #open(id: string): Session | undefined {
    if (this.#sessions.size >= SESSIONS_MAX) return undefined
    const session: Session = { floor: 0, until: 0, results: new Map() }
    this.#sessions.set(id, session)
    return session
  }

  #drop({ results }: Session, floor: number): void {
    for (const result of results.values()) {
      if (result[0] >= floor) continue
      results.delete(result[0])
      this.bytes -= bytesOf(result)
    }
  }
}

interface Session {
  floor: number
  /** After this time, no attempt of the session's calls is accepted. */
  until: number
  readonly results: Map<number, StoredResult>
}

/**
 * Parses the sequence number in a client's call key. Returns undefined for other keys, including those of end users.
 */
function numberIn(keyId: string): CallNumber | undefined {
  return keyId.startsWith(CLIENT_KEY) ? parseCallId(keyId.slice(CLIENT_KEY.length)) : undefined
}

function bytesOf([, , value]: StoredResult): number {
  return sizeOf(value) + 16
}

// These limits are small, because every write of the entity includes its client sessions.
const SESSIONS_MAX = 8
const RESULT_LENGTH_MAX = 512
const BYTES_MAX = 8 * 1024
