import type { Row } from '@troupe/persistence'
import type { StoredEntity } from '../stored-entity.ts'
import {
  collectionPath,
  entryPaths,
  inEra,
  seqOf,
  startingWith,
  textOf,
} from '../../record/data/layout.ts'
import { isLastPage } from '../../record/data/merged-rows.ts'

/** A collection's first rows. */
export interface CollectionSample {
  /** The name of the collection. */
  readonly name: string
  /** Up to 20 rows. `json` is the encoded value, cut after 200 characters. */
  readonly rows: readonly { readonly key: string; readonly json: string }[]
  /** Whether further rows may follow. */
  readonly hasMore: boolean
}

/** A stream's latest entries. */
export interface StreamSample {
  /** The name of the stream. */
  readonly name: string
  /** Entries up to this sequence number were dropped. */
  readonly trimmed: number
  /** The latest sequence number. */
  readonly last: number
  /** Up to 20 entries, oldest first. `json` is the encoded entry, cut after 200 characters. */
  readonly entries: readonly { readonly seq: number; readonly at: number; readonly json: string }[]
}

/** The collection and stream samples of an `Inspection`. */
export interface DataSamples {
  /** The collection samples, if the type declares collections. */
  readonly collections?: readonly CollectionSample[] | undefined
  /** The stream samples, if the type declares streams. */
  readonly streams?: readonly StreamSample[] | undefined
}

/** Reads sample rows from the store while calls continue, so the rows may slightly lag the state. */
export async function readSamples(entity: StoredEntity): Promise<DataSamples> {
  const { definition, environment } = entity.owner
  const era = entity.record.data?.era
  const names = [...definition.streams]
  const bounds = names.map((name) => entity.record.data?.bounds(name) ?? { trimmed: 0, last: 0 })
  const limit = Math.min(Math.floor(ROWS_MAX / (definition.collections.size + names.length)), SHOWN)
  const hasRows = era !== undefined && limit > 0
  if (hasRows) await entity.durable()
  const collections: CollectionSample[] = []
  for (const [name, { storedName }] of environment.layouts.of(definition).collections) {
    const paths = startingWith(collectionPath(storedName, ''))
    const range = { ...inEra(era ?? '', paths), limit: limit + 1, bytesMax: READ_BYTES }
    const page = hasRows ? await entity.firstRows(range, range.limit, range.bytesMax) : []
    const rows = page.slice(0, limit).map(({ key, bytes }) => ({
      key: shortened(key.slice(range.from.length)),
      json: shortened(textOf(bytes)),
    }))
    collections.push({ name, rows, hasMore: !isLastPage(page, range) })
  }
  const streams: StreamSample[] = []
  for (const [i, { trimmed, last }] of bounds.entries()) {
    const name = names[i] as string
    const paths = entryPaths(name, { after: trimmed, before: last + 1 })
    const range = { ...inEra(era ?? '', paths), reverse: true }
    const page = hasRows ? await entity.firstRows(range, limit, READ_BYTES) : []
    streams.push({ name, trimmed, last, entries: page.map(entryOf).reverse() })
  }
  return {
    collections: collections.length > 0 ? collections : undefined,
    streams: streams.length > 0 ? streams : undefined,
  }
}

function entryOf({ key, bytes }: Row): StreamSample['entries'][number] {
  const text = textOf(bytes)
  const comma = text.indexOf(',')
  const json = shortened(text.slice(comma + 1, -1))
  return { seq: seqOf(key), at: Number(text.slice(1, comma)), json }
}

function shortened(text: string): string {
  return text.length <= LENGTH_MAX ? text : `${text.slice(0, LENGTH_MAX).replace(/\p{Cs}$/u, '')}…`
}

const SHOWN = 20
const LENGTH_MAX = 200
/** The row limit of all samples together, so that one reply can hold them and the entity's state. */
const ROWS_MAX = 60
const READ_BYTES = 256 * 1024
