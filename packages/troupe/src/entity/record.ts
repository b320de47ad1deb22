/**
 * What the store holds for one entity (format 1). The stored state is one JSON object with the fields
 * of `EntityRecord` and `"troupe": 1`, under the version of the entity type. The stored events are
 * the receipt log.
 */
import type { Encoded } from '@troupe/persistence'
import { TroupeError } from '../errors.ts'
import type { StoredOutcome } from './protocol.ts'

export const STATE_BYTES_MAX: number = 4 * 1024 * 1024

export interface EntityRecord {
  /** Encoded. Undefined before the first change and after `delete`. */
  readonly state?: string | undefined
  readonly reminders?: readonly Reminder[] | undefined
  readonly outbox?: readonly Send[] | undefined
  readonly sessions?: readonly StoredSession[] | undefined
  /** The latest deadline of any session that was dropped. */
  readonly forgotten?: number | undefined
  readonly hasReceipts?: true | undefined
}

/** Work that is repeated until it succeeds. */
export interface Retried {
  /** When the next attempt is due. */
  dueAt: number
  failures?: number
  lastError?: string
}

export interface Reminder extends Retried {
  readonly name: string
  readonly key: string
  /** Identifies this run across retries. */
  readonly callId: string
  /** When this run was first due. */
  readonly at: number
  readonly everyMs?: number | undefined
}

export interface Send extends Retried {
  readonly callId: string
  readonly type: string
  readonly id: string
  readonly method: string
  readonly args: string
}

export type StoredSession = readonly [
  caller: string,
  floor: number,
  deadline: number,
  results: readonly (readonly [sequence: number, value: StoredOutcome])[],
]

/** The id of an entity in the store, and the form of its tags. Type names contain no `|`. */
export function qualified(type: string, name: string): string {
  return `${type}|${name}`
}

/** Marks entities with pending work in a store that has no due-time index. */
export const DUE_TAG = '|due'

/** Exponential backoff from 1 second to 5 minutes. */
export function postpone(work: Retried, reason: string, now: number): void {
  work.failures = (work.failures ?? 0) + 1
  work.lastError = reason.slice(0, 300)
  work.dueAt = now + Math.min(500 * 2 ** work.failures, 300_000)
}

export function encodeRecord(record: EntityRecord, version: number): Encoded {
  const { state, reminders, outbox, sessions, forgotten, hasReceipts } = record
  // Joined by hand, because the state is JSON already.
  const pending = field('reminders', reminders) + field('outbox', outbox)
  const callIds =
    field('sessions', sessions) + field('forgotten', forgotten) + field('hasReceipts', hasReceipts)
  const text = `{"troupe":${FORMAT}${pending}${callIds}${state === undefined ? '' : `,"state":${state}`}}`
  return { bytes: Buffer.from(text), version }
}

function field(name: string, value: unknown): string {
  return value === undefined ? '' : `,"${name}":${JSON.stringify(value)}`
}

export function decodeRecord({ bytes }: Encoded, id: string): EntityRecord {
  const json = parseBytes(bytes) as (EntityRecord & { readonly troupe?: unknown }) | null
  if (typeof json?.troupe !== 'number') throw new Error('it was not written by entity()')
  if (json.troupe > FORMAT) {
    const message = `${id} is stored in format ${json.troupe}, and this node reads format ${FORMAT}; upgrade Troupe`
    throw new TroupeError('STATE_TOO_NEW', message)
  }
  return { ...json, state: JSON.stringify(json.state) }
}

export function parseBytes(bytes: Uint8Array): unknown {
  return JSON.parse(decoder.decode(bytes))
}

const FORMAT = 1
const decoder = new TextDecoder('utf-8', { fatal: true })
