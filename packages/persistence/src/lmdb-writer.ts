import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import {
  type Change,
  type Commit,
  type Committed,
  MODE,
  openTables,
  serveCommits,
  type WriterData,
} from './lmdb-tables.ts'
import {
  bytesIn,
  type Encoded,
  revisionAfter,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'

/** Raises the epoch of an entity, and changes nothing else. */
export type Claim = Pick<Write, 'id' | 'epoch'>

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

  commit(items: readonly (Write | Claim)[]): Promise<readonly WriteOutcome[]> {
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

  /** Call it when no commit is pending. */
  async close(): Promise<void> {
    const worker = this.#worker
    if (worker === undefined) return
    worker.ref()
    worker.postMessage(null, [])
    await new Promise((resolve) => worker.once('exit', resolve))
  }

  #start(): Worker {
    // Source text instead of a file, so that it also runs from TypeScript and from a bundle. Bundlers that
    // keep function names insert calls of __name; those that emit CommonJS leave import.meta empty.
    const source = `const __name = (value) => value
      const threads = require('node:worker_threads')
      ;(${String(serveCommits)})(threads, require, ${String(openTables)})`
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

/** Node terminates workers when the process exits, and `lmdb` deadlocks if that happens in a transaction. */
function finishCommits(): void {
  for (const { isExiting } of running) Atomics.store(isExiting, 0, 1)
  for (const { isBusy } of running) Atomics.wait(isBusy, 0, 1, EXIT_TIMEOUT_MS)
}

function flag(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4))
}

function commitOf(items: readonly (Write | Claim)[]): Commit {
  let length = 0
  for (const item of items)
    if ('after' in item) length += bytesIn(item) + HEADER_BYTES * (item.events.length + 1)
  const records = new Uint8Array(length)
  const view = new DataView(records.buffer)
  let end = 0
  const pack = ({ bytes, version }: Encoded, revision: number): [number, number] => {
    const start = end
    view.setUint32(start, version)
    view.setFloat64(start + 4, revision)
    records.set(bytes, start + HEADER_BYTES)
    end += HEADER_BYTES + bytes.length
    return [start, end]
  }
  const changes = items.map((item): Change | Claim => {
    if (!('after' in item)) return item
    const { id, epoch, after, forgetUpTo, tags, dueAt } = item
    const events = item.events.map((event, i) => pack(event, after + i + 1))
    const state = item.state && pack(item.state, revisionAfter(item))
    return { id, epoch, after, forgetUpTo, tags, dueAt, events, state }
  })
  return { changes: JSON.stringify(changes), records }
}

/** A stored record: the version, the revision, the bytes. */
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
