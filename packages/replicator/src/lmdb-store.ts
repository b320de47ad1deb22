import { checkLmdbFile, checkNames } from '@troupe/actor/spi'
import { open, type RootDatabase } from 'lmdb'
import type { DurableStore } from './durable/durable-store.ts'
import { ReplicatorError } from './errors.ts'

/** Where and how `lmdbStore` keeps its records. */
export interface LmdbStoreOptions {
  /** The file; its folder is made when it is missing. Lock files lie beside it. A second node on one file is refused. */
  readonly path: string
  /**
   * Whether a write waits until the disk has it, and not only the operating system. Without it a crash
   * of the process loses nothing, a power cut may. Default true.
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

  constructor(options: LmdbStoreOptions) {
    checkNames(options, { path: true, fsync: true }, ReplicatorError)
    const { path } = options
    // LMDB would take a file of its own then, and remove it in the end.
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
      // Writes are collected before they come here; and for what LMDB collects itself, it makes a promise
      // that nobody gets to see, and that ends the process when the disk is full.
      eventTurnBatching: false,
    })
    return new Map(this.#database.getRange({}).map(({ key, value }) => [key, value] as const))
  }

  async write(changes: ReadonlyMap<number, Uint8Array | undefined>): Promise<void> {
    const database = this.#opened()
    const written: Promise<unknown>[] = []
    const committed = database.batch(() => {
      for (const [id, record] of changes) {
        written.push(record === undefined ? database.remove(id) : database.put(id, record))
      }
    })
    try {
      // All of them, for each that is rejected and not waited for would end the process.
      await Promise.all([committed, ...written])
      if (this.#options.fsync ?? true) await database.flushed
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

  #opened(): RootDatabase<Uint8Array, number> {
    if (this.#database !== undefined) return this.#database
    throw new Error(`${this.#options.path} is not open; call load() before write()`)
  }
}

/**
 * Takes an exclusive lock that ends with the process, however that ends: the owner is the only reader of an
 * empty LMDB file, and LMDB tracks live readers with locks of the operating system. Returns its release.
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
    reader = file.useReadTransaction()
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

/** LMDB says why in a promise of its own, a little later; it too has to be looked at. */
function reasonOf(error: unknown): Promise<unknown> {
  const { commitError } = error as { readonly commitError?: Promise<never> }
  return new Promise((resolve) => {
    commitError?.catch(resolve)
    setImmediate(resolve, error)
  })
}
