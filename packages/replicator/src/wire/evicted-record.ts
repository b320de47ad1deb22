import {
  boolean,
  bytes,
  decode,
  encode,
  list,
  literal,
  optional,
  record,
  string,
  uint,
  union,
} from '@troupe/crdt/wire'
import { KEY_LENGTH_MAX } from '../key-length.ts'

/** One change that an evicted node hands over. */
export type EvictedChange =
  | {
      readonly type: 'Delta'
      readonly name: string
      /** Whether the delta may create its key. Otherwise a key that the members have expired would return. */
      readonly mayCreate: boolean
      readonly valueType: string
      readonly state: Uint8Array
      readonly layout?: Uint8Array | undefined
    }
  | { readonly type: 'Deletion'; readonly name: string; readonly deletedAt: number }

/** One part of a node's handover. */
export interface EvictedPage {
  /** The node key of the evicted node. */
  readonly node: string
  /** The result of `encodeChanges`. */
  readonly changes: string
}

/** The size at which a page, or the record, is full. One request then neither times out nor delays a node lease. */
export const PAGE_BYTES: number = 1_024 * 1_024

export function encodeEvictedRecord(pages: readonly EvictedPage[]): string {
  return JSON.stringify({ format: FORMAT, pages })
}

/**
 * Returns the pages of the coordination record. A record in another format counts as one page of an unknown node, so
 * that the members discard it instead of leaving it in the way of later handovers.
 */
export function decodeEvictedRecord(text: string | undefined): readonly EvictedPage[] {
  if (text === undefined) return []
  try {
    const { format, pages } = JSON.parse(text) as { format: unknown; pages: EvictedPage[] }
    const isPage = ({ node, changes }: EvictedPage): boolean =>
      typeof node === 'string' && typeof changes === 'string'
    if (format === FORMAT && pages.every(isPage)) return pages
  } catch {}
  return [{ node: 'unknown#', changes: '' }]
}

export function encodeChanges(changes: readonly EvictedChange[]): string {
  return encode(changesCodec, changes).toBase64()
}

/** Throws on malformed input. */
export function decodeChanges(text: string): readonly EvictedChange[] {
  return decode(changesCodec, Uint8Array.fromBase64(text))
}

/** Returns about how many bytes a change takes in a page. */
export function sizeOfChange(change: EvictedChange): number {
  const { name } = change
  if (change.type === 'Deletion') return name.length + OVERHEAD_BYTES
  const { valueType, state, layout } = change
  return name.length + valueType.length + state.length + (layout?.length ?? 0) + OVERHEAD_BYTES
}

const FORMAT = 1
const OVERHEAD_BYTES = 8
const keyName = string({ maxBytes: 4 * KEY_LENGTH_MAX })
const content = bytes({ maxBytes: 2 ** 30 })
const changesCodec = list(
  union<EvictedChange>({
    Delta: record({
      type: literal('Delta'),
      name: keyName,
      mayCreate: boolean(),
      valueType: string({ maxBytes: 200 }),
      state: content,
      layout: optional(content),
    }),
    Deletion: record({ type: literal('Deletion'), name: keyName, deletedAt: uint() }),
  }),
  { max: PAGE_BYTES },
)
