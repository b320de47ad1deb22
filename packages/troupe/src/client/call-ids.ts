/** Numbered call ids for a service's client. Runs in browsers too. */
import { TroupeError, UserError } from '../errors.ts'

export interface CallNumber {
  readonly session: string
  readonly sequence: number
  /** An acknowledgement: every call of this `session` to this entity with `sequence < floor` has received its reply. */
  readonly floor: number
}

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
 * Numbers one client's calls. Each call id acknowledges earlier replies, so that the entity can drop the results stored
 * for deduplication. Proxies treat the ids as opaque.
 */
export class CallIds {
  readonly #secret: () => string
  #session: Session | undefined

  constructor(secret: () => string) {
    this.#secret = secret
  }

  /**
   * Runs a call's attempts under one new call id. Open calls are grouped by entity id alone, because one entity type
   * may have several names.
   */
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
      // Without a reply, the call may still be in flight. Later call ids of this session would acknowledge it, and the
      // entity would then refuse to run it. So start a new session.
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

/** Matches a numbered call id. Leading zeros are rejected, so each call has exactly one id. */
const NUMBERED = /^troupe-([0-9a-f]{32})-([1-9a-z][0-9a-z]{0,9})-([1-9a-z][0-9a-z]{0,9})$/
