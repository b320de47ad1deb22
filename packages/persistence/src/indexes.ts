/**
 * Ordered indexes over the states of entities. An index is named `TYPE|NAME`. Its scope is the entities whose id
 * starts with `TYPE|` and that have the tag `TYPE`. An entity in scope is *missing* unless its last write listed
 * the index, with or without a key.
 *
 * A fill is `begin`, a visit of every missing entity, and `finish`. A write that makes an entity missing ends the
 * round in the same transaction, so the index is incomplete again, and a fill that is under way cannot finish.
 */
import { PersistenceError } from './errors.ts'

/** What one write says about one index. */
export interface IndexEntry {
  /** `TYPE|NAME`, in printable ASCII without spaces. */
  readonly index: string
  /** Up to 900 bytes in lowercase hexadecimal, and no prefix of another key. Undefined: no entry. */
  readonly key?: string | undefined
}

/** One page of the entries with `from <= position < to`. */
export interface IndexRange {
  /** The name of the index. */
  readonly index: string
  /** The lower bound in lowercase hexadecimal, inclusive. */
  readonly from: string
  /** The upper bound in lowercase hexadecimal, exclusive. */
  readonly to: string
  /** Starts at the upper bound and descends. */
  readonly reverse: boolean
  /** Maximum number of entries, >= 1. */
  readonly limit: number
  /** The page ends after the entry with which its states reach this size. */
  readonly bytesMax: number
}

/** An entry of an index, with the state of its entity from the same snapshot. */
export interface IndexHit {
  /** The entity. */
  readonly id: string
  /** The key followed by the id in UTF-8, in lowercase hexadecimal. Entries are sorted by it. */
  readonly position: string
  /** The state. */
  readonly bytes: Uint8Array
  /** The version of the state. */
  readonly version: number
}

/** An index whose fill has begun, and in which no entity has become missing since. */
export interface IndexRound {
  /** The name of the index. */
  readonly index: string
  /** Differs for every round. */
  readonly round: string
  /** Whether the round has finished. */
  readonly isComplete: boolean
  /** From the last `finish` that gave one. */
  readonly problem?: string | undefined
}

/** One step through the entities of a type. */
export interface MissingPage {
  /** The entities that need a write. */
  readonly ids: readonly string[]
  /** `after` of the next step; undefined after the last. */
  readonly next: string | undefined
}

/** Reads what `Write.indexes` has stored, and tracks which indexes are complete. */
export interface IndexStore {
  /** A page in the order of positions, or undefined if the index is not complete in the same snapshot. */
  find(range: IndexRange): Promise<readonly IndexHit[] | undefined>
  /** The current rounds of all indexes. */
  rounds(): Promise<readonly IndexRound[]>
  /** Starts a round unless there is one. Every write either precedes the round or can end it. */
  begin(index: string): Promise<void>
  /** Examines up to `limit` entities of the index's type that follow the id `after`, which is `''` at first. */
  missing(index: string, after: string, limit: number): Promise<MissingPage>
  /** Completes the round if it is still current. With a `problem` it only records that. */
  finish(index: string, round: string, problem?: string): Promise<void>
}

/** In PostgreSQL, the tags after this one are the entity's index entries. */
export const ENTRIES_MARK = '\u0001indexes'

/** The part of an id or index name before the first `|`. */
export function typeOf(name: string): string {
  return name.slice(0, Math.max(name.indexOf('|'), 0))
}

/** What an entity's last write has stored. */
export interface Indexed {
  readonly tags: readonly (string | undefined)[]
  readonly indexes?: readonly IndexEntry[] | undefined
}

export function isMissing(index: string, { tags, indexes }: Indexed): boolean {
  return tags.includes(typeOf(index)) && indexes?.some((each) => each.index === index) !== true
}

export function positionOf(key: string, id: string): string {
  return key + Buffer.from(id).toString('hex')
}

/** Why no store accepts the index entries of `write`; undefined if they are valid. */
export function indexRefusalOf(
  write: Indexed & { readonly id: string; readonly state: unknown },
): string | undefined {
  const { id, tags, state, indexes } = write
  if (tags.includes(ENTRIES_MARK)) return `the tag ${JSON.stringify(ENTRIES_MARK)} is reserved`
  if (indexes === undefined || indexes.length === 0) return undefined
  if (!state) return 'a write with index entries needs a state'
  if (Buffer.byteLength(id) > ID_BYTES_MAX || /\p{Cs}/u.test(id))
    return `an id with index entries must have at most ${ID_BYTES_MAX} bytes in UTF-8, without lone surrogates`
  for (const [i, { index, key }] of indexes.entries()) {
    if (!NAME.test(index) || typeOf(index) !== typeOf(id)) return BAD_NAME
    if (indexes.findIndex((other) => other.index === index) < i)
      return `the index ${index} is listed twice`
    if (key !== undefined && (key === '' || key.length > 2 * KEY_BYTES_MAX || !isHex(key)))
      return `an index key must be 1 to ${KEY_BYTES_MAX} bytes in lowercase hexadecimal`
  }
  return undefined
}

/** Throws INVALID_ID. */
export function checkIndexName(index: string): void {
  if (!NAME.test(index)) throw new PersistenceError('INVALID_ID', BAD_NAME)
}

/** Throws INVALID_ID. */
export function checkIndexRange({ index, from, to }: IndexRange): void {
  checkIndexName(index)
  if ([from, to].every((bound) => bound.length <= 2 * BOUND_BYTES_MAX && isHex(bound))) return
  const message = `the bounds of an index range must be up to ${BOUND_BYTES_MAX} bytes in lowercase hexadecimal`
  throw new PersistenceError('INVALID_ID', message)
}

/**
 * For `troupe import`, which fills a store without its `write`.
 *
 * @internal
 */
export const indexRules: {
  readonly refusalOf: typeof indexRefusalOf
  isName(name: string): boolean
} = { refusalOf: indexRefusalOf, isName: (name) => NAME.test(name) }

function isHex(text: string): boolean {
  return text.length % 2 === 0 && /^[\da-f]*$/.test(text)
}

/** With a hash of the name, the longest key and id fit LMDB's 1,978 bytes, and so PostgreSQL's 2,704. */
const KEY_BYTES_MAX = 900
const ID_BYTES_MAX = 1_024
const BOUND_BYTES_MAX = KEY_BYTES_MAX + ID_BYTES_MAX + 1
const NAME = /^[!-{]{1,128}\|[!-{]{1,128}$/
const BAD_NAME =
  'an index is named TYPE|NAME in printable ASCII, where TYPE| starts the ids of its entities'
