/** The call ids of a service's client. Runs in browsers too. */
import { TroupeError, UserError } from '../errors.ts'

/** What a numbered call id says. */
export interface CallNumber {
  readonly session: string
  readonly sequence: number
  /** The client has the replies to all calls of this session to this entity with a lower sequence number. */
  readonly floor: number
}

/** Undefined for an id that `CallIds` has not made. */
export function parseCallId(id: string): CallNumber | undefined {
  const match = NUMBERED.exec(id)
  if (match === null) return undefined
  const [, session = '', sequence = '', floor = ''] = match
  return { session, sequence: parseInt(sequence, 36), floor: parseInt(floor, 36) }
}

export function formatCallId({ session, sequence, floor }: CallNumber): string {
  return `troupe-${session}-${sequence.toString(36)}-${floor.toString(36)}`
}

/**
 * Numbers the calls of one client. Each id acknowledges the earlier replies of its entity, which can then drop them.
 * Proxies and released nodes treat such an id like any other.
 */
export class CallIds {
  readonly #secret: () => string
  #session: Session | undefined

  constructor(secret: () => string) {
    this.#secret = secret
  }

  /** Runs all attempts of one call. Calls are grouped by entity id alone, because a type may have several names. */
  async run<T>(entityId: string, attempts: (callId: string) => Promise<T>): Promise<T> {
    const session: Session = (this.#session ??= { id: this.#secret(), calls: 0, open: new Map() })
    const group = String(entityId)
    const open = session.open.get(group) ?? new Set()
    const sequence = ++session.calls
    const [floor = sequence] = open
    session.open.set(group, open.add(sequence))
    try {
      return await attempts(formatCallId({ session: session.id, sequence, floor }))
    } catch (error) {
      // An aborted call may still be on its way, and an acknowledgement would keep it from running.
      if (!isReply(error) && this.#session === session) this.#session = undefined
      throw error
    } finally {
      open.delete(sequence)
      if (open.size === 0) session.open.delete(group)
    }
  }
}

interface Session {
  readonly id: string
  calls: number
  /** By entity id, the sequence numbers of the calls that have no reply yet, oldest first. */
  readonly open: Map<string, Set<number>>
}

function isReply(error: unknown): boolean {
  return (
    error instanceof UserError ||
    (error instanceof TroupeError && error.code === 'INVALID_ARGUMENTS')
  )
}

/** Each number has one spelling, so different ids never stand for the same call. */
const NUMBERED = /^troupe-([0-9a-f]{32})-([1-9a-z][0-9a-z]{0,9})-([1-9a-z][0-9a-z]{0,9})$/
