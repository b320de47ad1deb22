import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import { indexWriter, type RoundChange } from './lmdb-index-writer.ts'
import { boundOf, encodedKey, ROW_PREFIX_BYTES, rowPrefixOf } from './lmdb-keys.ts'
import {
  type Bounds,
  type Change,
  type Claim,
  type Commit,
  type Committed,
  MODE,
  openTables,
  type PackedRowChange,
  type Range,
  serveCommits,
  type WriterData,
} from './lmdb-tables.ts'
import {
  bytesIn,
  type Encoded,
  revisionAfter,
  type RowChange,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'

/**
 * Commits in a worker thread, so that neither the disk nor another process's lock blocks the event loop.
 * The asynchronous transactions of `lmdb` would hold the lock while this thread is busy, and make
 * `process.exit()` hang.
 */
export class LmdbWriter {
  readonly #path: string
  readonly #pending: ((committed: Committed) => void)[] = []
  #worker: Worker | undefined

  constructor(path: string) {
    this.#path = path
  }

  commit(items: readonly (Write | Claim | RoundChange)[]): Promise<readonly WriteOutcome[]> {
    const commit = commitOf(items)
    const worker = (this.#worker ??= this.#start())
    worker.ref()
    worker.postMessage(commit, [commit.records.buffer])
    return new Promise((resolve, reject) => {
      this.#pending.push((committed) => {
        if (typeof committed !== 'string') resolve(committed.map((outcome) => outcome ?? WRITTEN))
        else
          reject(
            new Error(
              `the commit to ${this.#path} failed: ${committed}; check the disk and its free space`,
            ),
          )
      })
    })
  }

  /** Stops the thread. No commit may be pending. */
  async close(): Promise<void> {
    const worker = this.#worker
    if (worker === undefined) return
    worker.ref()
    worker.postMessage(null, [])
    await new Promise((resolve) => worker.once('exit', resolve))
  }

  #start(): Worker {
    // Passing source text lets the worker run from TypeScript and bundles. Bundlers that keep function names insert
    // `__name` calls; those that emit CommonJS leave `import.meta` empty.
    const source = `const __name = (value) => value
      const threads = require('node:worker_threads')
      ;(${String(serveCommits)})(threads, require, ${String(openTables)}, ${String(indexWriter)})`
    const lmdb = createRequire(import.meta.url ?? __filename).resolve('lmdb')
    const workerData = { lmdb, path: this.#path, mode: MODE, isBusy: flag(), isExiting: flag() }
    const env = { ...process.env, NODE_OPTIONS: '' }
    const worker = new Worker(source, { eval: true, execArgv: [], env, workerData })
    if (running.size === 0) process.on('exit', finishCommits)
    running.add(workerData)
    let reason = 'the writer thread stopped'
    worker.on('message', (committed: Committed) => {
      this.#pending.shift()?.(committed)
      if (this.#pending.length === 0) worker.unref()
    })
    worker.on('error', (error) => (reason = String(error)))
    worker.on('exit', () => {
      running.delete(workerData)
      if (running.size === 0) process.off('exit', finishCommits)
      this.#worker = undefined
      for (const settle of this.#pending.splice(0)) settle(reason)
    })
    return worker
  }
}

/** Waits for running commits at exit, because `lmdb` deadlocks if Node terminates a worker during a transaction. */
function finishCommits(): void {
  for (const { isExiting } of running) Atomics.store(isExiting, 0, 1)
  for (const { isBusy } of running) Atomics.wait(isBusy, 0, 1, EXIT_TIMEOUT_MS)
}

function flag(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4))
}

function commitOf(items: readonly (Write | Claim | RoundChange)[]): Commit {
  let length = 0
  for (const item of items) {
    if (!('after' in item)) continue
    length += bytesIn(item) + HEADER_BYTES * (item.events.length + 1)
    length += ROW_PREFIX_BYTES * (item.rows?.length ?? 0)
  }
  const records = new Records(length)
  const changes = items.map((item) => ('after' in item ? changeOf(item, records) : item))
  return { changes: JSON.stringify(changes), records: records.bytes }
}

function changeOf(write: Write, records: Records): Change {
  const { id, epoch, after, state, events, forgetUpTo, tags, fence, rows } = write
  const packed =
    state === undefined ? ([] as const) : state && records.addStored(state, revisionAfter(write))
  const more = {
    dueAt: write.dueAt,
    expiresAt: write.expiresAt,
    indexes: write.indexes?.length ? write.indexes : undefined,
    events:
      events.length > 0
        ? events.map((event, i) => records.addStored(event, after + i + 1))
        : undefined,
    forgets: forgetUpTo > 0 ? eventBounds(id, forgetUpTo + 1, records) : undefined,
    rows: rows !== undefined && rows.length > 0 ? packRows(id, rows, records) : undefined,
    removes: write.removes === true ? removalOf(id, records) : undefined,
  }
  return [id, epoch, after, tags, packed, fence?.group ?? null, fence?.generation ?? 0, more]
}

function eventBounds(id: string, end: number, records: Records): Bounds {
  return [records.add(encodedKey([id, 0])), records.add(encodedKey([id, end]))]
}

function removalOf(id: string, records: Records): { rows: Bounds; events: Bounds } {
  const prefix = rowPrefixOf(id)
  // 0xff sorts after every UTF-8 key.
  const rows = [records.add(prefix), records.add(prefix, Uint8Array.of(0xff))] as const
  return { rows, events: eventBounds(id, Infinity, records) }
}

function packRows(id: string, changes: readonly RowChange[], records: Records): PackedRowChange[] {
  const prefix = rowPrefixOf(id)
  const add = (key: string): Range => records.add(prefix, boundOf(key))
  return changes.map((change) => {
    if (change.type === 'Put') return ['Put', add(change.key), records.add(change.bytes)]
    if (change.type === 'Delete') return ['Delete', add(change.key)]
    return ['DeleteRange', [add(change.from), add(change.to)]]
  })
}

/** The keys and values of a commit in one buffer, which is transferred to the writer thread. */
class Records {
  bytes: Uint8Array<ArrayBuffer>
  #view: DataView
  #end = 0

  constructor(expectedLength: number) {
    this.bytes = new Uint8Array(expectedLength)
    this.#view = new DataView(this.bytes.buffer)
  }

  add(first: Uint8Array, second?: Uint8Array): Range {
    const start = this.#reserve(first.length + (second?.length ?? 0))
    this.bytes.set(first, start)
    if (second !== undefined) this.bytes.set(second, start + first.length)
    return [start, this.#end]
  }

  addStored({ bytes, version }: Encoded, revision: number): Range {
    const start = this.#reserve(HEADER_BYTES + bytes.length)
    this.#view.setUint32(start, version)
    this.#view.setFloat64(start + 4, revision)
    this.bytes.set(bytes, start + HEADER_BYTES)
    return [start, this.#end]
  }

  #reserve(length: number): number {
    const start = this.#end
    this.#end += length
    if (this.#end > this.bytes.length) {
      const larger = new Uint8Array(Math.ceil(this.#end * 1.5))
      larger.set(this.bytes)
      this.bytes = larger
      this.#view = new DataView(larger.buffer)
    }
    return start
  }
}

/** The inverse of `unpack`. */
export function pack({ bytes, version, revision }: Stored): Uint8Array {
  const packed = Buffer.allocUnsafe(HEADER_BYTES + bytes.length)
  packed.writeUInt32BE(version)
  packed.writeDoubleBE(revision, 4)
  packed.set(bytes, HEADER_BYTES)
  return packed
}

/** Decodes a stored record: version, revision, then bytes. */
export function unpack(packed: Uint8Array): Stored {
  const view = new DataView(packed.buffer, packed.byteOffset)
  return {
    version: view.getUint32(0),
    revision: view.getFloat64(4),
    bytes: packed.slice(HEADER_BYTES),
  }
}

const running = new Set<WriterData>()
const EXIT_TIMEOUT_MS = 60_000
const HEADER_BYTES = 12
const WRITTEN: WriteOutcome = { type: 'Written' }
