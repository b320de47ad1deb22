import type { IndexEntry, IndexStore } from './indexes.ts'

/** A value as a store keeps it: bytes, and the version of the schema in which they were written. */
export interface Encoded {
  /** Belong to the store, or to who has read them, from then on. */
  readonly bytes: Uint8Array
  /** As the codec gave it; a whole number >= 1. */
  readonly version: number
}

/** Something stored, and after which write of its entity. */
export interface Stored extends Encoded {
  /** Counts the writes of one entity; its events, if it has any. */
  readonly revision: number
}

/** What a store knows of an entity. */
export type Loaded =
  | {
      readonly type: 'Loaded'
      /** Of the last write; 0 when there was none. */
      readonly revision: number
      /** The newest state that was written; undefined when there is none, or it was deleted. */
      readonly state: Stored | undefined
      /** After a load with a fence: the current generation of the group, for `Write.fence`. */
      readonly generation?: number
    }
  /** Somebody with a higher epoch has it now. */
  | { readonly type: 'Fenced'; readonly epoch: number }

/** An entity as a reader sees it that does not own it. */
export interface Peeked {
  /** Of the last write; 0 if there was none, or the entity was removed. */
  readonly revision: number
  /** Undefined if there is none, or it was deleted. */
  readonly state: Stored | undefined
  /** Of the last write; none without a state. */
  readonly tags: readonly string[]
  /** Of the last write, if it had any. */
  readonly indexes?: readonly IndexEntry[] | undefined
  /** Of its group when the record was created, so it differs after a removal. 0 in a store without rows. */
  readonly generation: number
}

/** One change of one entity: all of it is stored, or nothing. */
export interface Write {
  /** Which entity. */
  readonly id: string
  /** The writer's: an older one than the store has seen is refused. */
  readonly epoch: number
  /** The revision that the writer knows: another one means that somebody else has written. */
  readonly after: number
  /** What happened; they get the revisions that follow. Without any the write itself counts as one. */
  readonly events: readonly Encoded[]
  /** The state after it. Undefined leaves the stored one; null deletes it. */
  readonly state: Encoded | null | undefined
  /** Events up to this revision are not needed any more. 0: all are. */
  readonly forgetUpTo: number
  /** Under which words the entity is found from now on. */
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
   * The group of the load, and the generation that it returned. An absent record is created only if the
   * group has no higher epoch and still has this generation. An existing record is changed only if it was
   * created in this generation or an earlier one.
   */
  readonly fence?: { readonly group: string; readonly generation: number } | undefined
  /**
   * Erases the record with its events, rows, tags and index entries, and increments the generation of the
   * group. Needs `fence` and the state null.
   */
  readonly removes?: boolean
}

/** Fences a group of entities, such as a shard, so that an absent entity needs no record. */
export interface LoadFence {
  /** The name of the group. An entity always belongs to the same group. */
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
  /** The page ends after the row with which its values reach this size. Keys do not count. */
  readonly bytesMax: number
  /** Starts at the upper bound and descends. Default false. */
  readonly reverse?: boolean
}

/** Reads what `Write.rows` and `Write.expiresAt` have stored. */
export interface RowStore {
  /** The value of each key, or undefined if there is no such row. */
  get(id: string, keys: readonly string[]): Promise<readonly (Uint8Array | undefined)[]>
  /** A page of rows in key order. */
  range(id: string, range: RowRange): Promise<readonly Row[]>
  /** Like `PersistenceStore.due`, over `Write.expiresAt`. */
  expiring(query: DueQuery): Promise<readonly Due[]>
}

/** What became of a write. When it is not known, the promise rejects instead. */
export type WriteOutcome =
  /** Stored for good. */
  | { readonly type: 'Written' }
  /** Not stored: the entity is at another revision. */
  | {
      readonly type: 'Conflict'
      readonly revision: number
      /** Set if the record is absent and only the generation was stale: repeat the write with this one. */
      readonly generation?: number
    }
  /** Not stored: somebody with a higher epoch has the entity now. */
  | { readonly type: 'Fenced'; readonly epoch: number }
  /** Not stored, and never will be: too large, for example. */
  | { readonly type: 'Refused'; readonly reason: string }

/** Which entities are asked for. */
export interface IdQuery {
  /** Those that have this tag. Default: all. */
  readonly tag?: string
  /** Those that follow this id, to page through them. */
  readonly after?: string
  /** Most ids in the answer, >= 1. */
  readonly limit: number
}

/** An entry of the due-time index. */
export interface Due {
  /** The entity. */
  readonly id: string
  /** `dueAt` of its latest write. */
  readonly dueAt: number
}

/** One page of the due-time index. */
export interface DueQuery {
  /** The latest `dueAt` to include, in epoch milliseconds. */
  readonly until: number
  /** The last entry of the previous page. */
  readonly after?: Due | undefined
  /** Maximum number of entries, >= 1. */
  readonly limit: number
}

/**
 * Keeps what entities write. Every store passes the same tests, `test/persistence/store-conformance.ts`.
 *
 * A store is the judge between two that both believe an entity to be theirs: each write names the
 * revision it builds on and the epoch of its writer, and is stored only when both are still right.
 */
export interface PersistenceStore {
  /** Where it keeps what it has, for logs and errors: a file, or a database without its password. Default: not said. */
  readonly place?: string
  /** What kind it is, for logs. */
  readonly name: string
  /**
   * Once it is open: a token stored with the data, equal on all nodes that share it. Lets a cluster detect
   * nodes with separate stores. Default: no check.
   */
  readonly identity?: string | undefined
  /** `open` takes time in proportion to the data, so `callTimeoutMs` does not apply to it. @internal */
  readonly scansOnOpen?: boolean
  /** Opens it, and brings its tables up to date. Called before anything else, until it succeeds. */
  open(settings?: { readonly callTimeoutMs: number }): Promise<void>
  /**
   * The newest state of an entity. From now on writers with an epoch lower than `epoch` are refused.
   * With `fence` it raises the epoch of the group, and creates no record unless `claimsId` is set.
   */
  load(id: string, epoch: number, fence?: LoadFence): Promise<Loaded>
  /**
   * The newest state of an entity, whatever its epoch. Fences and creates nothing. Streams and the repair tools need it.
   * With `headBytes`, it may return only that many bytes of the state, and no tags.
   */
  peek?(id: string, headBytes?: number): Promise<Peeked>
  /** Events of an entity after that revision, oldest first, at most `limit`. */
  events(id: string, after: number, limit: number): Promise<readonly Stored[]>
  /** Stores a change. Rejects when it is not known whether that has worked. */
  write(write: Write): Promise<WriteOutcome>
  /** Ids of entities that have a state or events, in an order of the store's own. */
  ids(query: IdQuery): Promise<readonly string[]>
  /** Entities with `dueAt <= until`, ordered by `dueAt`, then by id. Only durable timers need it. */
  due?(query: DueQuery): Promise<readonly Due[]>
  /** Present if the store supports rows, `expiresAt`, group fences and `removes`: all of them, or none. */
  readonly rows?: RowStore
  /** Present if the store supports `Write.indexes`. Needs `rows` and `peek`. */
  readonly stateIndexes?: IndexStore
  /** Nothing is stored afterwards. */
  close(): Promise<void>
}

/** The revision of an entity after `write`. */
export function revisionAfter({ after, events }: Pick<Write, 'after' | 'events'>): number {
  return after + Math.max(events.length, 1)
}

/** The size of the state, the events and the row changes of `write`. */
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

/** The size of a well-formed string in UTF-8. */
export function utf8Length(text: string): number {
  let length = text.length
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    if (unit >= 0x80) length += unit < 0x800 || (unit >= 0xd800 && unit < 0xe000) ? 1 : 2
  }
  return length
}
