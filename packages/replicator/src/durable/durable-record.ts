import { ByteReader, ByteWriter } from '@troupe/crdt/wire'
import { KEY_LENGTH_MAX } from '../key-length.ts'
import type { EncodedFact } from '../wire/facts.ts'

/** One stored record of a durable key: some changes, or its deletion. */
export type DurableRecord =
  | {
      readonly type: 'State'
      /** True for part of a snapshot, false for a delta. */
      readonly isWhole: boolean
      readonly name: string
      readonly valueType: string
      readonly state: Uint8Array
      /**
       * Details that `state` omits, such as property order (see `LayoutWriter`). Records from release 0.1.0 lack
       * this trailing field. If it is absent, byte arrays are decoded as the class that the store returns, which is
       * Buffer for LMDB.
       */
      readonly layout?: Uint8Array | undefined
    }
  | {
      readonly type: 'Deletion'
      readonly name: string
      /** The deletion's wall-clock time; 0 in format version 1. */
      readonly deletedAt: number
    }

/** The id reserved for the header record, which holds the format version and a `Header`. */
export const HEADER_ID = 0

/** Housekeeping metadata, stored as JSON at the end of the header. Absent in stores from releases up to 0.4. */
export interface HeaderNotes {
  readonly ages?: readonly EncodedFact[]
  /** The wall-clock time at which `ages` was computed. */
  readonly notedAt?: number
  /**
   * The uid of the process that wrote the keys, if a newer process has only rewritten the header. Cleared once the
   * newer one finishes recovery or changes a key.
   */
  readonly writer?: string
  /** The keys that the remaining members may lack. Set only if the node left gracefully. */
  readonly unsent?: readonly string[] | undefined
}

/** Identifies the process that last wrote the store, and the wall-clock time it was last known alive. */
export interface Header extends HeaderNotes {
  /** The uid of the writing process. */
  readonly replica: string
  readonly aliveAt: number
}

export function encodeHeader({ replica, aliveAt, ...notes }: Header): Uint8Array {
  const rest = notes.ages === undefined ? '' : ` ${JSON.stringify(notes)}`
  return new TextEncoder().encode(`${FORMAT}${VERSION} ${aliveAt} ${replica}${rest}`)
}

/** Parses a header. Returns undefined for a newer version or a foreign format. */
export function decodeHeader(header: Uint8Array): Header | undefined {
  const text = new TextDecoder().decode(header)
  if (!text.startsWith(FORMAT)) return undefined
  const [version = '', aliveAt = '', replica = ''] = text.slice(FORMAT.length).split(' ', 3)
  const isKnown = /^\d+$/.test(version) && Number(version) <= VERSION
  if (!isKnown || !/^\d+$/.test(aliveAt)) return undefined
  const rest = text.slice(`${FORMAT}${version} ${aliveAt} ${replica} `.length)
  return { ...(JSON.parse(rest || '{}') as HeaderNotes), replica, aliveAt: Number(aliveAt) }
}

/** Returns the uid of the process that wrote a copy's keys. */
export function writerOf({ replica, writer = replica }: Header): string {
  return writer
}

/**
 * Splits a stored copy into its header and its other records. Those are in write order, because `CounterLifetime` needs the
 * metadata in a counter's first record. Throws if the header is unknown or missing.
 */
export function decodeCopy(stored: ReadonlyMap<number, Uint8Array>): {
  readonly header: Header | undefined
  readonly records: readonly StoredRecord[]
} {
  const bytes = stored.get(HEADER_ID)
  const header = bytes && decodeHeader(bytes)
  if (header === undefined && stored.size > 0)
    throw new Error('it was written by another version or another program')
  const records = [...stored].filter(([id]) => id !== HEADER_ID).sort(([a], [b]) => a - b)
  return { header, records }
}

export type StoredRecord = readonly [id: number, bytes: Uint8Array]

export function encodeRecord(record: DurableRecord): Uint8Array {
  const writer = new ByteWriter(record.type === 'State' ? record.state.length + 64 : 64)
  writer.byte(record.type === 'Deletion' ? DELETION : record.isWhole ? WHOLE : CHANGES)
  writer.string(record.name)
  if (record.type === 'State') {
    writer.string(record.valueType)
    writer.bytes(record.state)
    if (record.layout !== undefined) writer.bytes(record.layout)
  } else writer.uint(record.deletedAt)
  return writer.finish()
}

/** Throws on malformed input. */
export function decodeRecord(bytes: Uint8Array): DurableRecord {
  const reader = new ByteReader(bytes)
  const kind = reader.byte()
  const name = reader.string(KEY_LENGTH_MAX * 4)
  if (kind === DELETION) return { type: 'Deletion', name, deletedAt: reader.uint() }
  if (kind === DELETION_OF_VERSION_1) return { type: 'Deletion', name, deletedAt: 0 }
  if (kind !== WHOLE && kind !== CHANGES) throw new Error(`no kind of record has number ${kind}`)
  const isWhole = kind === WHOLE
  const valueType = reader.string(200)
  const state = reader.bytes()
  const layout = reader.remaining > 0 ? reader.bytes() : undefined
  return { type: 'State', isWhole, name, valueType, state, layout }
}

const WHOLE = 1
const CHANGES = 2
const DELETION_OF_VERSION_1 = 3
const DELETION = 4
const FORMAT = 'troupe replicated data '
/** The format version. Version 2 adds deletion times; version 1 remains readable. */
const VERSION = 2
