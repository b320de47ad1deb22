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
