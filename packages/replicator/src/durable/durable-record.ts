import { ByteReader, ByteWriter } from '@troupe/crdt/wire'
import type { Age } from '../housekeeping/ages.ts'
import { KEY_LENGTH_MAX } from '../key.ts'

/** One record of a durable key: some of its changes, or that it was deleted. */
export type DurableRecord =
  | {
      readonly type: 'State'
      /** Part of an account of the whole value, and not of later changes. */
      readonly isWhole: boolean
      readonly name: string
      readonly valueType: string
      readonly state: Uint8Array
      /**
       * The rest of the record. Release 0.1.0 ignores it, so it needs no new version. Without it, bytes in
       * values have the class of the record, as in that release: Buffer for LMDB.
       */
      readonly layout?: Uint8Array | undefined
    }
  | {
      readonly type: 'Deletion'
      readonly name: string
      /** See `Entry`; 0 where version 1 has not noted it. */
      readonly deletedAt: number
    }

/** The record that says how to read the others, and who wrote them; its number is used for nothing else. */
export const HEADER_ID = 0

/** JSON at the end of the header. Releases up to 0.4 ignore and drop it, so it needs no new version. */
export interface HeaderNotes {
  readonly ages?: readonly Age[]
  /** When the ages were taken, on the wall clock. */
  readonly notedAt?: number
  /** The process whose keys these are, if `replica` ended before it had recovered or changed them. */
  readonly writer?: string
  /** Set if the node left gracefully: the remaining members had all its keys but these. */
  readonly unsent?: readonly string[] | undefined
}

/** Who wrote last, and when it was last known to run, on its wall clock. */
export interface Header extends HeaderNotes {
  /** An incarnation of the node. */
  readonly replica: string
  readonly aliveAt: number
}

export function encodeHeader({ replica, aliveAt, ...notes }: Header): Uint8Array {
  const rest = notes.ages === undefined ? '' : ` ${JSON.stringify(notes)}`
  return new TextEncoder().encode(`${FORMAT}${VERSION} ${aliveAt} ${replica}${rest}`)
}

/** Undefined for what a later version wrote, or something else. */
export function decodeHeader(header: Uint8Array): Header | undefined {
  const text = new TextDecoder().decode(header)
  if (!text.startsWith(FORMAT)) return undefined
  const [version = '', aliveAt = '', replica = ''] = text.slice(FORMAT.length).split(' ', 3)
  const isKnown = /^\d+$/.test(version) && Number(version) <= VERSION
  if (!isKnown || !/^\d+$/.test(aliveAt)) return undefined
  const rest = text.slice(`${FORMAT}${version} ${aliveAt} ${replica} `.length)
  return { ...(JSON.parse(rest || '{}') as HeaderNotes), replica, aliveAt: Number(aliveAt) }
}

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

/** Throws on bytes that make no sense. */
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
/** Version 2 notes when a key was deleted. It reads what version 1 has written. */
const VERSION = 2
