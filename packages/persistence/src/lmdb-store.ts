/**
 * Stores states and events in an LMDB file, without a server. Install the package `lmdb` (3.2 or later), which only
 * this entry point loads.
 *
 * @module
 */
import { randomUUID } from 'node:crypto'
import { resolve } from 'node:path'
import { reasonOf } from '@troupe/actor/spi'
import { checkKnownOptions, runOutsideAsyncContext } from '@troupe/actor/spi'
import { checkLmdbFile, explainLmdbPidClash, flushLmdbFile, lmdbCheckSteps } from '@troupe/storage'
import { type Database, open, type RootDatabase } from 'lmdb'
import { Batcher } from './batcher.ts'
import { PersistenceError } from './errors.ts'
import type { IndexStore } from './indexes.ts'
import type { RoundChange } from './lmdb-index-writer.ts'
import { entriesOf, LmdbIndexes } from './lmdb-indexes.ts'
import {
  boundOf,
  encodedKey,
  KEY_LENGTH_MAX,
  prefixOf,
  ROW_PREFIX_BYTES,
  rowPrefixOf,
  textOfKey,
  timeAndIdOfKey,
} from './lmdb-keys.ts'
import { BASE_VERSION, checkVersions, VERSION } from './lmdb-layout.ts'
import { type Claim, MODE, openTables, type Tables } from './lmdb-tables.ts'
import { LmdbWriter, unpack } from './lmdb-writer.ts'
import { checkBounds, isRowKey, pageOf, refusalOf } from './rows.ts'
import { defaultPersistenceSettings } from './settings.ts'
import {
  bytesIn,
  type Due,
  type DueQuery,
  type IdQuery,
  type Loaded,
  type LoadFence,
  type Peeked,
  type PersistenceStore,
  type Row,
  type RowRange,
  type RowStore,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'

/** Where `lmdbStore` keeps its records. */
export interface LmdbStoreOptions {
  /**
   * The file's path on a local disk. Its folder is created if missing, and also holds small lock files. Processes on
   * one machine may share it, if all use `lmdbStore`.
   */
  readonly path: string
}

/**
 * Creates a store in one file. Confirmed writes survive a process or machine crash.
 *
 * Concurrent writes share one commit, which runs in a worker thread. A damaged file, or one of a newer format, is
 * refused (STORE_NOT_OPENED) and left unchanged.
 */
export function lmdbStore(options: LmdbStoreOptions): PersistenceStore {
  return new LmdbStore(options)
}

class LmdbStore implements PersistenceStore {
  readonly name = 'lmdb'
  readonly place: string
  readonly scansOnOpen = true
  readonly #path: string
  readonly #writer: LmdbWriter
  readonly #commits = new Batcher<Write | Claim | RoundChange, WriteOutcome>({
    run: (items) => this.#writer.commit(items),
    batchesMax: 8,
    soon: (flush) => runOutsideAsyncContext(() => setImmediate(flush)),
    now: () => performance.now(),
    timeoutMs: () => this.#timeoutMs,
  })
  readonly rows: RowStore = {
    get: async (id, keys) => {
      checkKey(id)
      const { rows } = this.#latest()
      const prefix = rowPrefixOf(id)
      return keys.map((key) =>
        isRowKey(key) ? rows.get(Buffer.concat([prefix, boundOf(key)])) : undefined,
      )
    },
    range: async (id, range) => {
      checkKey(id)
      checkBounds(range)
      return pageOf(rowsIn(this.#latest().rows, id, range), range)
    },
    expiring: async (query) => timesIn(this.#latest().raw.expiring, query),
  }
  readonly stateIndexes: IndexStore = new LmdbIndexes(
    () => this.#latest(),
    (change) => (this.#opened(), this.#commits.add(change, 0)),
  )
  #gate: RootDatabase | undefined
  #tables: Tables | undefined
  #opening: Promise<void> | undefined
  #closing: Promise<void> | undefined
  #timeoutMs = defaultPersistenceSettings.callTimeoutMs
  identity: string | undefined

  constructor(options: LmdbStoreOptions) {
    checkKnownOptions(options, { path: true }, PersistenceError)
    const { path } = options
    // Without a path, LMDB would use a temporary file and delete it on close.
    if (typeof path !== 'string' || path === '') {
      throw new PersistenceError(
        'INVALID_SETTING',
        `path must name a file, got ${JSON.stringify(path)}`,
      )
    }
    this.place = path
    this.#path = resolve(path)
    this.#writer = new LmdbWriter(this.#path)
  }

  /**
   * Opens the file. LMDB does not serialize opening with writers: opening resets the file to the commit at which it
   * began, losing later ones (seen with `lmdb` 3.5.9). So opening and committing both take the write lock of a second,
   * empty file: the gate.
   */
  async open(settings?: { readonly callTimeoutMs: number }): Promise<void> {
    this.#timeoutMs = settings?.callTimeoutMs ?? this.#timeoutMs
    if (this.#closing !== undefined) await this.#closing
    if (this.#tables !== undefined) return
    this.#closing = undefined
    await (this.#opening ??= this.#open().finally(() => (this.#opening = undefined)))
  }

  async #open(): Promise<void> {
    const steps = lmdbCheckSteps(this.#path)
    let gate: RootDatabase | undefined
    let root: RootDatabase | undefined
    try {
      checkLmdbFile(`${this.#path}-gate`)
      gate = open({ path: `${this.#path}-gate`, ...MODE })
      // Finds an equal process id before taking the gate, which would block the other process's commits meanwhile.
      explainLmdbPidClash(gate.useReadTransaction.bind(gate)).done()
      const { file, snapshot } = gate.transactionSync(() => {
        steps.next()
        root = open({ path: this.#path, ...MODE })
        flushLmdbFile(this.#path)
        return { file: root, snapshot: explainLmdbPidClash(root.useReadTransaction.bind(root)) }
      })
      // The snapshot prevents page reuse, so the check need not block other writers or the event loop.
      try {
        while (steps.next().done !== true) {
          await new Promise((proceed) => setImmediate(proceed))
          if (this.#closing !== undefined) throw new Error('the store was closed meanwhile')
        }
      } finally {
        snapshot.done()
      }
      this.#tables = gate.transactionSync(() => {
        file.resetReadTxn()
        this.identity = migrate(file).identity
        return openTables(file)
      })
      this.#gate = gate
    } catch (cause) {
      steps.return()
      await root?.close()
      await gate?.close()
      const file = gate === undefined ? `the lock file ${this.place}-gate` : this.place
      throw new PersistenceError('STORE_NOT_OPENED', `cannot open ${file}: ${reasonOf(cause)}`, {
        cause,
      })
    }
  }

  async load(id: string, epoch: number, fence?: LoadFence): Promise<Loaded> {
    checkKey(id)
    if (fence !== undefined && fence.group.length > KEY_LENGTH_MAX)
      throw new PersistenceError('INVALID_ID', LONG_GROUP)
    for (;;) {
      const { heads, groups, states, extras } = this.#latest()
      const head = heads.get(id)
      const group = (fence && groups.get(fence.group)) ?? { epoch: 0, generation: 0 }
      const needsRecord = head !== undefined || fence === undefined || fence.claimsId
      const raisesRecord = needsRecord && epoch >= group.epoch && epoch > (head?.epoch ?? 0)
      if (raisesRecord || (fence !== undefined && epoch > group.epoch)) {
        await this.#commits.add({ id, epoch, fence }, 0)
        continue
      }
      const newest = Math.max(head?.epoch ?? 0, group.epoch)
      if (epoch < newest) return { type: 'Fenced', epoch: newest }
      const state = states.get(id)
      const generation = fence && {
        generation: Math.max(group.generation, extras.get(id)?.[0] ?? 0),
      }
      const revision = head?.revision ?? 0
      return { type: 'Loaded', revision, state: state && unpack(state), ...generation }
    }
  }

  async peek(id: string): Promise<Peeked> {
    checkKey(id)
    const tables = this.#latest()
    const { heads, states, extras } = tables
    const { revision = 0, tags = [] } = heads.get(id) ?? {}
    const state = states.get(id)
    const indexes = entriesOf(tables, id)
    const generation = extras.get(id)?.[0] ?? 0
    return {
      revision,
      state: state && unpack(state),
      tags,
      ...(indexes && { indexes }),
      generation,
    }
  }

  async events(id: string, after: number, limit: number): Promise<readonly Stored[]> {
    checkKey(id)
    const start = encodedKey([id, after + 1])
    const end = encodedKey([id, Infinity])
    const page: Stored[] = []
    for (const { key, value } of this.#latest().raw.events.getRange({ start, end })) {
      if (page.length >= limit) break
      // A longer key belongs to another id that starts with this id and a NUL.
      if (key.length === start.length) page.push(unpack(value))
    }
    return page
  }

  write(write: Write): Promise<WriteOutcome> {
    if (this.#tables === undefined) return Promise.reject(notOpen())
    const refusal =
      refusalOf(write) ??
      ((write.fence?.group.length ?? 0) > KEY_LENGTH_MAX ? LONG_GROUP : undefined)
    if (refusal !== undefined) return Promise.resolve({ type: 'Refused', reason: refusal })
    // A key that LMDB rejects would fail the whole transaction.
    const room = KEY_LENGTH_MAX - write.id.length
    if (
      write.id === '' ||
      room < 0 ||
      write.tags.some((tag) => typeof tag === 'object' || tag.length > room)
    ) {
      const reason = `a tag and the id must be strings of 1 to ${KEY_LENGTH_MAX} characters together`
      return Promise.resolve({ type: 'Refused', reason })
    }
    return this.#commits.add(write, bytesIn(write))
  }

  async ids({ tag, after = '', limit }: IdQuery): Promise<readonly string[]> {
    const { heads, raw } = this.#latest()
    const ids: string[] = []
    // No stored id exceeds `room`, so truncating `after` skips none.
    const room = KEY_LENGTH_MAX - (tag?.length ?? 0)
    if (room <= 0) return ids
    const from = after.slice(0, room)
    if (tag === undefined) {
      const range = { start: encodedKey(from), exclusiveStart: true }
      for (const { key, value } of raw.heads.getRange(range)) {
        if (ids.length === limit) break
        if (value.isKept === true) ids.push(textOfKey(key))
      }
      return ids
    }
    const prefix = prefixOf(tag)
    for (const key of raw.tags.getKeys({ start: encodedKey([tag, from]), exclusiveStart: true })) {
      if (ids.length === limit || !prefix.equals(key.subarray(0, prefix.length))) break
      const id = textOfKey(key.subarray(prefix.length))
      // NUL also separates the tag from the id, so such a key may belong to another tag.
      const isAmbiguous = `${tag}${id}`.includes('\0')
      if (!isAmbiguous || heads.get(id)?.tags.includes(tag) === true) ids.push(id)
    }
    return ids
  }

  async due(query: DueQuery): Promise<readonly Due[]> {
    return timesIn(this.#latest().raw.due, query)
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  async #close(): Promise<void> {
    const tables = this.#tables
    this.#tables = undefined
    await this.#opening?.catch(() => {})
    await this.#commits.drain()
    await this.#writer.close()
    await tables?.root.close()
    await this.#gate?.close()
  }

  /** Returns the tables as of any thread's or process's latest commit. */
  #latest(): Tables {
    const tables = this.#opened()
    tables.root.resetReadTxn()
    return tables
  }

  #opened(): Tables {
    if (this.#tables === undefined) throw notOpen()
    return this.#tables
  }
}

function timesIn(index: Database<true, Buffer>, { until, after, limit }: DueQuery): Due[] {
  const range = after
    ? { start: encodedKey([after.dueAt, after.id.slice(0, KEY_LENGTH_MAX)]), exclusiveStart: true }
    : {}
  const page: Due[] = []
  for (const key of index.getKeys(range)) {
    const [dueAt, id] = timeAndIdOfKey(key)
    if (page.length === limit || dueAt > until) break
    page.push({ id, dueAt })
  }
  return page
}

function* rowsIn(rows: Tables['rows'], id: string, range: RowRange): Generator<Row> {
  const prefix = rowPrefixOf(id)
  const from = Buffer.concat([prefix, boundOf(range.from)])
  const to = Buffer.concat([prefix, boundOf(range.to)])
  const options =
    range.reverse === true
      ? { start: to, end: from, reverse: true, exclusiveStart: true, inclusiveEnd: true }
      : { start: from, end: to }
  for (const { key, value } of rows.getRange(options))
    yield { key: (key as Buffer).toString('utf8', ROW_PREFIX_BYTES), bytes: value }
}

interface Format {
  readonly version: number
  readonly identity: string
}

/**
 * Checks and upgrades the file format. Version 1 has no version record. Version 2 adds `format` and the due-time
 * tables, which version 1 ignores. Version 3 adds rows, expiry times and groups under `extended-format`, because
 * release 0.2.0 requires `format` to be 2.
 */
function migrate(root: RootDatabase): Format {
  if (root.doesExist(0))
    throw new Error('it holds durable keys; give persistence a file of its own')
  const meta = root.openDB<Partial<Format>, string>({ name: 'meta', encoding: 'json' })
  const found = meta.get('format') as Format | undefined
  const extended = meta.get('extended-format')
  checkVersions(found?.version, extended?.version)
  const format = found ?? { version: BASE_VERSION, identity: randomUUID() }
  if (found === undefined) meta.putSync('format', format)
  if (extended === undefined) meta.putSync('extended-format', { version: VERSION })
  return format
}

function checkKey(id: string): void {
  if (id.length >= 1 && id.length <= KEY_LENGTH_MAX) return
  throw new PersistenceError(
    'INVALID_ID',
    `an id in LMDB has 1 to ${KEY_LENGTH_MAX} characters, got ${id.length}`,
  )
}

function notOpen(): PersistenceError {
  return new PersistenceError(
    'STORE_NOT_OPENED',
    'the LMDB file is not open; use the store only while its system is running',
  )
}

const LONG_GROUP = `the name of a group in LMDB has at most ${KEY_LENGTH_MAX} characters`
