import type { IndexEntry, IndexStore } from './indexes.ts'

/** A value as a store keeps it: bytes, and the version of the schema in which they were written. */
export interface Encoded {
  /** The encoded value. Ownership passes to the store on writing, and to the caller on reading. */
  readonly bytes: Uint8Array
  /** The codec's schema version, an integer >= 1. */
  readonly version: number
}

/** A stored state or event, with its revision. */
export interface Stored extends Encoded {
  /** The entity's revision, which increases by one per event, or per write without events. */
  readonly revision: number
}

/** The result of loading an entity. */
export type Loaded =
  | {
      readonly type: 'Loaded'
      /** The last write's revision, or 0. */
      readonly revision: number
      /** The newest state that was written; undefined when there is none, or it was deleted. */
      readonly state: Stored | undefined
      /**
       * The group's current generation, or the record's if that is higher, for `Write.fence`. Set if the load had a
       * fence.
       */
      readonly generation?: number
    }
  /** The entity has an owner with a higher epoch. */
  | { readonly type: 'Fenced'; readonly epoch: number }

/** An entity's record, read without taking ownership. */
export interface Peeked {
  /** The last write's revision; 0 for an unwritten or removed entity. */
  readonly revision: number
  /** The latest state. Undefined if absent or deleted. */
  readonly state: Stored | undefined
  /** The last write's tags. Empty after a deletion. */
  readonly tags: readonly string[]
  /** The last write's index entries, if any. */
  readonly indexes?: readonly IndexEntry[] | undefined
  /** The group's generation at the record's creation, which distinguishes a recreated record. 0 without row support. */
  readonly generation: number
}

/** One atomic change of one entity. */
export interface Write {
  /** The entity's id. */
  readonly id: string
  /** The writer's epoch. The store rejects one lower than it has seen. */
  readonly epoch: number
  /** The expected current revision. Any other causes a `Conflict`. */
  readonly after: number
  /** The events to append, at consecutive revisions. A write without events also takes one revision. */
  readonly events: readonly Encoded[]
  /** The new state. Undefined keeps the stored state; null deletes it. */
  readonly state: Encoded | null | undefined
  /** Deletes the events up to this revision. 0 keeps all. */
  readonly forgetUpTo: number
  /** The entity's tags for `ids`, replacing the previous ones. */
  readonly tags: readonly string[]
  /** The entity's index entries. Each write replaces them. Needs a state and `PersistenceStore.stateIndexes`. */
  readonly indexes?: readonly IndexEntry[] | undefined
  /** When `due` lists the entity, in whole epoch milliseconds. Each write replaces it; undefined clears it. */
  readonly dueAt?: number | undefined
  /** Changes of the entity's rows, applied in order. Needs `PersistenceStore.rows`. */
  readonly rows?: readonly RowChange[] | undefined
  /** When `RowStore.expiring` lists the entity, in whole epoch milliseconds. Each write replaces it. */
  readonly expiresAt?: number | undefined
  /**
   * The group passed to `load`, and the generation that it returned. An absent record is created only if the group has
   * no higher epoch and still has this generation. An existing record is changed only if it was created in this
   * generation or earlier.
   */
  readonly fence?: { readonly group: string; readonly generation: number } | undefined
  /**
   * Erases the record with its events, rows, tags and index entries, and sets the group's generation to one above its
   * own or the record's, whichever is higher. Needs `fence` and the state null.
   */
  readonly removes?: boolean
}

/** Fences a group of entities, such as a shard, so that an absent entity needs no record. */
export interface LoadFence {
  /** The name of the group. An entity changes its group only while no node runs, as with another number of shards. */
  readonly group: string
  /** Also creates a record for an absent id, which fences writers that name no group. */
  readonly claimsId: boolean
}

/** A keyed value that belongs to an entity. */
export interface Row {
  /** A well-formed string of at most 1,024 bytes in UTF-8. Rows are sorted by those bytes. */
  readonly key: string
  /** The value. */
  readonly bytes: Uint8Array
}

/** One change of the rows of an entity. */
export type RowChange =
  /** Adds or replaces a row. */
  | { readonly type: 'Put'; readonly key: string; readonly bytes: Uint8Array }
  /** Deletes a row, if it exists. */
  | { readonly type: 'Delete'; readonly key: string }
  /** Deletes the rows with `from <= key < to`. */
  | { readonly type: 'DeleteRange'; readonly from: string; readonly to: string }

/** One page of the rows with `from <= key < to`. A bound may be longer than a key. */
export interface RowRange {
  /** The lower bound, inclusive. */
  readonly from: string
  /** The upper bound, exclusive. */
  readonly to: string
  /** Maximum number of rows, >= 1. */
  readonly limit: number
  /** The page ends once its values, excluding keys, total at least this many bytes. */
  readonly bytesMax: number
  /** Starts at the upper bound and descends. Default false. */
  readonly reverse?: boolean
}

/** Reads what `Write.rows` and `Write.expiresAt` have stored. */
export interface RowStore {
  /** Returns each key's value, or undefined for a missing row. */
  get(id: string, keys: readonly string[]): Promise<readonly (Uint8Array | undefined)[]>
  /** Returns a page of rows in key order. */
  range(id: string, range: RowRange): Promise<readonly Row[]>
  /** Lists entities by `Write.expiresAt`, like `PersistenceStore.due`. */
  expiring(query: DueQuery): Promise<readonly Due[]>
}

/** The result of a write. If it is unknown, the promise rejects instead. */
export type WriteOutcome =
  /** Stored durably. */
  | { readonly type: 'Written' }
  /** Not stored: the write's revision or generation is stale. */
  | {
      readonly type: 'Conflict'
      readonly revision: number
      /** Set if the record is absent and only the generation was stale: repeat the write with this one. */
      readonly generation?: number
    }
  /** Not stored: the entity has an owner with a higher epoch. */
  | { readonly type: 'Fenced'; readonly epoch: number }
  /** Not stored, and never will be: too large, for example. */
  | { readonly type: 'Refused'; readonly reason: string }

/** A query for one page of entity ids. */
export interface IdQuery {
  /** Selects only entities with this tag. Default: all. */
  readonly tag?: string
  /** The last id of the previous page. */
  readonly after?: string
  /** The maximum number of ids, >= 1. */
  readonly limit: number
}

/** An entry of the due-time or expiry index. */
export interface Due {
  /** The entity's id. */
  readonly id: string
  /** The `dueAt` of the entity's latest write, or its `expiresAt` for `RowStore.expiring`. */
  readonly dueAt: number
}

/** A query for one page of the due-time or expiry index. */
export interface DueQuery {
  /** The latest `dueAt` to include, in epoch milliseconds. */
  readonly until: number
  /** The last entry of the previous page. */
  readonly after?: Due | undefined
  /** Maximum number of entries, >= 1. */
  readonly limit: number
}

/**
 * Stores entities' states and events. Every implementation must pass `test/persistence/store-conformance.ts`.
 *
 * The store decides between two actors that both believe they own an entity: each write carries its expected revision
 * and its writer's epoch, and succeeds only if both are current.
 */
export interface PersistenceStore {
  /** The store's location for logs and errors: a file, or a database without its password. Default: none. */
  readonly place?: string
  /** The kind of store, for logs. */
  readonly name: string
  /**
   * A token stored with the data, available after `open`. Nodes compare it to detect separate stores. Default: no
   * check.
   */
  readonly identity?: string | undefined
  /** Whether `open` scans all data, which exempts it from `callTimeoutMs`. @internal */
  readonly scansOnOpen?: boolean
  /** Opens the store and migrates its tables. Called first, and retried until it succeeds. */
  open(settings?: { readonly callTimeoutMs: number }): Promise<void>
  /**
   * Loads an entity's latest state, and fences writers with a lower `epoch`. With `fence`, it raises the group's epoch,
   * and creates no record unless `claimsId` is set.
   */
  load(id: string, epoch: number, fence?: LoadFence): Promise<Loaded>
  /**
   * Reads an entity's latest state without fencing or creating anything. Streams and the repair tools need it. With
   * `headBytes`, it may return only that many bytes of the state, and no tags.
   */
  peek?(id: string, headBytes?: number): Promise<Peeked>
  /** Reads up to `limit` events after revision `after`, oldest first. */
  events(id: string, after: number, limit: number): Promise<readonly Stored[]>
  /** Stores a change. Rejects if the outcome is unknown. */
  write(write: Write): Promise<WriteOutcome>
  /** Lists the ids of entities with a state or events, in a store-defined order. */
  ids(query: IdQuery): Promise<readonly string[]>
  /**
   * Lists entities with `dueAt <= until`, ordered by `dueAt`, then id. Without it, writes with `dueAt` are refused, and
   * `entity()` finds its stored work through a tag instead.
   */
  due?(query: DueQuery): Promise<readonly Due[]>
  /** Present if the store supports rows, `expiresAt`, group fences and `removes`: all of them, or none. */
  readonly rows?: RowStore
  /** Present if the store supports `Write.indexes`. Needs `rows` and `peek`. */
  readonly stateIndexes?: IndexStore
  /** Closes the store. No writes follow. */
  close(): Promise<void>
}

/** Returns an entity's revision after a write. */
export function revisionAfter({ after, events }: Pick<Write, 'after' | 'events'>): number {
  return after + Math.max(events.length, 1)
}

/** Sums the bytes of a write's state, events and row changes. */
export function bytesIn({ state, events, rows }: Pick<Write, 'state' | 'events' | 'rows'>): number {
  let sum = state?.bytes.length ?? 0
  for (const { bytes } of events) sum += bytes.length
  if (rows === undefined) return sum
  for (const change of rows) {
    if (change.type === 'DeleteRange') sum += utf8Length(change.from) + utf8Length(change.to)
    else sum += utf8Length(change.key) + (change.type === 'Put' ? change.bytes.length : 0)
  }
  return sum
}

/** Counts a well-formed string's bytes in UTF-8. */
export function utf8Length(text: string): number {
  let length = text.length
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    if (unit >= 0x80) length += unit < 0x800 || (unit >= 0xd800 && unit < 0xe000) ? 1 : 2
  }
  return length
}
