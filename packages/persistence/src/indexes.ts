/**
 * Ordered indexes over entity states. An index is named `TYPE|NAME`, and covers the entities whose id starts with
 * `TYPE|` and that have the tag `TYPE`. Such an entity is *missing* unless its last write listed the index, with or
 * without a key.
 *
 * A *round* is one backfill: `begin`, a write of every missing entity, and `finish`. A write that makes an entity
 * missing cancels the round in the same transaction, so the index becomes incomplete, and a running backfill cannot
 * finish.
 */
import { PersistenceError } from './errors.ts'

/** An entity's key in one index. */
export interface IndexEntry {
  /** `TYPE|NAME`, in printable ASCII without spaces. */
  readonly index: string
  /** The sort key: up to 900 bytes in lowercase hexadecimal, and not a prefix of another key. Undefined: no entry. */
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
  /** The page ends once its states total at least this many bytes. */
  readonly bytesMax: number
}

/** An entry of an index, with the state of its entity from the same snapshot. */
export interface IndexHit {
  /** The entity's id. */
  readonly id: string
  /** The key followed by the id in UTF-8, in lowercase hexadecimal. Entries are sorted by it. */
  readonly position: string
  /** The entity's encoded state. */
  readonly bytes: Uint8Array
  /** The state's schema version. */
  readonly version: number
}

/**
 * One backfill of an index, running or finished. A write that omits the index cancels it, if the written entity needs
 * indexing and did not before.
 */
export interface IndexRound {
  /** The name of the index. */
  readonly index: string
  /** The backfill's unique id. */
  readonly round: string
  /** Whether the backfill has finished. */
  readonly isComplete: boolean
  /** The problem passed to the last `finish`. */
  readonly problem?: string | undefined
}

/** One page of a scan for unindexed entities. */
export interface MissingPage {
  /** The entities that need a write. */
  readonly ids: readonly string[]
  /** The next page's `after`. Undefined on the last page. */
  readonly next: string | undefined
}

/** Reads what `Write.indexes` has stored, and tracks which indexes are complete. */
export interface IndexStore {
  /** Returns a page in position order, or undefined if the index is incomplete in the same snapshot. */
  find(range: IndexRange): Promise<readonly IndexHit[] | undefined>
  /** Returns the current backfill round of each index. */
  rounds(): Promise<readonly IndexRound[]>
  /**
   * Starts a round of indexing the existing entities, unless the index has one. A write that makes an entity unindexed
   * either commits before the round starts, or cancels it. A lock timeout can leave the round unstarted, so check
   * `rounds`.
   */
  begin(index: string): Promise<void>
  /** Scans up to `limit` entities of the index's type after the id `after` (initially `''`) for unindexed ones. */
  missing(index: string, after: string, limit: number): Promise<MissingPage>
  /** Completes the round if it is still current. Given a `problem`, records that instead. */
  finish(index: string, round: string, problem?: string): Promise<void>
}

/** In PostgreSQL, the tags after this one are the entity's index entries. */
export const ENTRIES_MARK = '\u0001indexes'

/** Returns the part of an id or index name before the first `|`. */
export function typeOf(name: string): string {
  return name.slice(0, Math.max(name.indexOf('|'), 0))
}

/** The tags and index entries of an entity's last write. */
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

/** Returns why the index entries of `write` are invalid, or undefined. */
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

export function checkIndexName(index: string): void {
  if (!NAME.test(index)) throw new PersistenceError('INVALID_ID', BAD_NAME)
}

export function checkIndexRange({ index, from, to }: IndexRange): void {
  checkIndexName(index)
  if ([from, to].every((bound) => bound.length <= 2 * BOUND_BYTES_MAX && isHex(bound))) return
  const message = `the bounds of an index range must be up to ${BOUND_BYTES_MAX} bytes in lowercase hexadecimal`
  throw new PersistenceError('INVALID_ID', message)
}

/**
 * Index validation for `troupe import`, which bypasses the store's `write`.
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

/** Lets the name's hash, key and id together fit LMDB's 1,978-byte key limit, and PostgreSQL's 2,704. */
const KEY_BYTES_MAX = 900
const ID_BYTES_MAX = 1_024
const BOUND_BYTES_MAX = KEY_BYTES_MAX + ID_BYTES_MAX + 1
const NAME = /^[!-{]{1,128}\|[!-{]{1,128}$/
const BAD_NAME =
  'an index is named TYPE|NAME in printable ASCII, where TYPE| starts the ids of its entities'
