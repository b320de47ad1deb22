import { checkKnownOptions } from '@troupe/actor/spi'
import { checkLmdbFile, explainLmdbPidClash, flushLmdbFile } from '@troupe/storage'
import { open, type RootDatabase } from 'lmdb'
import type { DurableStore } from './durable-store.ts'
import { ReplicatorError } from './errors.ts'

/** Where and how `lmdbStore` keeps its records. */
export interface LmdbStoreOptions {
  /** The database file. Its folder is created if missing, and also holds lock files. Only one node can open it. */
  readonly path: string
  /**
   * Whether each write waits to be flushed to disk. If false, a power failure can lose writes, but a process crash
   * cannot. Default true.
   */
  readonly fsync?: boolean
}

/**
 * Stores durable keys in an LMDB file. `troupe` includes the package `lmdb`. If you install `@troupe/replicator`
 * by itself, add `lmdb` 3.2 or later.
 */
export function lmdbStore(options: LmdbStoreOptions): DurableStore {
  return new LmdbStore(options)
}

class LmdbStore implements DurableStore {
  readonly #options: LmdbStoreOptions
  #database: RootDatabase<Uint8Array, number> | undefined
  #unlock: (() => Promise<void>) | undefined
  #hasFlushed = false

  constructor(options: LmdbStoreOptions) {
    checkKnownOptions(options, { path: true, fsync: true }, ReplicatorError)
    const { path } = options
    // Without a path, LMDB would use a temporary file and delete it on close.
    if (typeof path !== 'string' || path === '') {
      throw new ReplicatorError(
        'INVALID_SETTING',
        `path must name a file, got ${JSON.stringify(path)}`,
      )
    }
    this.#options = options
  }

  async load(): Promise<ReadonlyMap<number, Uint8Array>> {
    try {
      this.#unlock ??= await lock(`${this.#options.path}-owner`)
      return this.#read()
    } catch (cause) {
      await this.close()
      throw new ReplicatorError(
        'STORE_NOT_LOADED',
        `${this.#options.path} cannot be read: ${String(cause)}`,
        { cause },
      )
    }
  }

  #read(): ReadonlyMap<number, Uint8Array> {
    const { path } = this.#options
    if (this.#database === undefined) checkLmdbFile(path)
    this.#database ??= open<Uint8Array, number>({
      path,
      noSubdir: true,
      encoding: 'binary',
      // Writes are already batched. LMDB's own batching creates a hidden promise, whose unhandled rejection crashes the
      // process when the disk is full.
      eventTurnBatching: false,
    })
    flushLmdbFile(path)
    return new Map(this.#database.getRange({}).map(({ key, value }) => [key, value] as const))
  }

  async write(changes: ReadonlyMap<number, Uint8Array | undefined>): Promise<void> {
    const database = this.#openDatabase()
    // A process that dies during a read would keep LMDB from reusing any page, until its own check every ten minutes.
    database.readerCheck()
    const written: Promise<unknown>[] = []
    const committed = database.batch(() => {
      for (const [id, record] of changes) {
        written.push(record === undefined ? database.remove(id) : database.put(id, record))
      }
    })
    try {
      // Await every promise, because an unhandled rejection would crash the process.
      await Promise.all([committed, ...written])
      // A file without a flushed commit counts as new, even after a mere process crash.
      if ((this.#options.fsync ?? true) || !this.#hasFlushed) await database.flushed
      this.#hasFlushed = true
    } catch (error) {
      const cause = await reasonOf(error)
      throw new Error(`${this.#options.path} cannot be written: ${String(cause)}`, { cause })
    }
  }

  async close(): Promise<void> {
    const database = this.#database
    const unlock = this.#unlock
    this.#database = this.#unlock = undefined
    await database?.close()
    await unlock?.()
  }

  #openDatabase(): RootDatabase<Uint8Array, number> {
    if (this.#database !== undefined) return this.#database
    throw new Error(`${this.#options.path} is not open; call load() before write()`)
  }
}

/**
 * Takes an exclusive lock that even a crash releases, and returns the unlock function. The owner is the only reader of
 * an empty LMDB file, and LMDB tracks readers with operating system locks.
 */
async function lock(path: string): Promise<() => Promise<void>> {
  checkLmdbFile(path)
  const file = open({ path, noSubdir: true, overlappingSync: false })
  let reader: { done(): void } | undefined
  const unlock = (): Promise<void> => {
    reader?.done()
    return file.close()
  }
  try {
    reader = explainLmdbPidClash(() => file.useReadTransaction())
    file.readerCheck()
    // One line for each active reader: process, thread, transaction.
    const readers = file.readerList().match(/^\s*\d+ \w+ \d+$/gm) ?? []
    if (readers.length <= 1) return unlock
    throw new Error(
      'another node is using it, and they would overwrite each other; give each node its own file',
    )
  } catch (error) {
    await unlock()
    throw error
  }
}

/** Returns a failed commit's cause, which LMDB reports later in a separate promise that must be handled. */
function reasonOf(error: unknown): Promise<unknown> {
  const { commitError } = error as { readonly commitError?: Promise<never> }
  return new Promise((resolve) => {
    commitError?.catch(resolve)
    setImmediate(resolve, error)
  })
}
