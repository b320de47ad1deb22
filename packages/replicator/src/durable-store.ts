/** Persists opaque, numbered records across restarts. A store belongs to one node, and is opened by one process. */
export interface DurableStore {
  /**
   * Opens the store and returns all records. If they are unreadable, it must reject without changing them. The
   * replicator retries until it resolves.
   */
  load(): Promise<ReadonlyMap<number, Uint8Array>>
  /**
   * Atomically writes records, and removes those mapped to undefined. Resolves once the changes are durable, and
   * rejects on failure. Calls never overlap.
   */
  write(changes: ReadonlyMap<number, Uint8Array | undefined>): Promise<void>
  /** Closes the store. No writes follow. */
  close(): Promise<void>
}

/** Selects the keys that survive restarts, and their store. */
export interface DurableSettings {
  /** The names of the durable keys. A trailing `*` matches any suffix. */
  readonly keys: readonly string[]
  /**
   * The store: `lmdbStore` from `@troupe/replicator/lmdb`, `postgresStore` from `@troupe/replicator/postgres`, or your
   * own.
   */
  readonly store: DurableStore
  /**
   * How long changes may be buffered before being stored, in milliseconds. Updates then do not wait for the store, and
   * a crash loses the buffered changes. Default 0: updates are confirmed once stored.
   */
  readonly writeBehindMs?: number
}

/** One node slot of a store that the whole cluster shares. */
export interface SlotStore extends DurableStore {
  /** Named so that no property of an application's own store is mistaken for it. */
  readonly troupeSlots?: Slots | undefined
}

/** Reads the copies in the other node slots, without disturbing their owners. Usable after `DurableStore.load`. */
export interface Slots {
  /** The name of this node's slot. */
  readonly own: string
  /** Returns the header record of each other slot that has one. A damaged header is empty. */
  headers(): Promise<ReadonlyMap<string, Uint8Array>>
  /** Returns all records of a slot. Rejects with `DamagedCopy` if a retry cannot help. */
  load(slot: string): Promise<ReadonlyMap<number, Uint8Array>>
}

export class DamagedCopy extends Error {}
