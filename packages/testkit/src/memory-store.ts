import type { Disk } from '@troupe/actor'
import { MemoryDisk } from './memory-disk.ts'

/**
 * A `DurableStore` (see `@troupe/replicator`) for tests. On a simulated node's disk, it is subject to that disk's
 * crashes and faults. Records are kept in one log file, which is compacted when mostly obsolete.
 */
export class MemoryStore {
  readonly #disk: Disk
  readonly #file: string
  #records = new Map<number, Uint8Array>()
  #liveBytes = 0
  #fileBytes = 0
  /** Whether a failed write may have corrupted the log's end. */
  #isTailUnknown = false

  /** Keeps the log in `file` on `disk`. */
  constructor(disk: Disk = new MemoryDisk(), file: string = 'durable-keys') {
    this.#disk = disk
    this.#file = file
  }

  /** Loads all records, discarding a torn last write. */
  async load(): Promise<ReadonlyMap<number, Uint8Array>> {
    const log = (await this.#disk.read(this.#file)) ?? new Uint8Array()
    this.#records = new Map()
    this.#liveBytes = 0
    const whole = this.#replay(log)
    this.#fileBytes = whole
    this.#isTailUnknown = whole < log.length
    return new Map(this.#records)
  }

  /** Atomically writes the records, removing those set to undefined. */
  async write(changes: ReadonlyMap<number, Uint8Array | undefined>): Promise<void> {
    const batch = encode(changes)
    try {
      if (this.#isTailUnknown || this.#fileBytes > 2 * this.#liveBytes + SLACK_BYTES) {
        const all = encode(applied(new Map(this.#records), changes))
        await this.#disk.replace(this.#file, all)
        this.#fileBytes = all.length
      } else {
        await this.#disk.append(this.#file, batch)
        this.#fileBytes += batch.length
      }
    } catch (error) {
      this.#isTailUnknown = true
      throw error
    }
    this.#isTailUnknown = false
    this.#apply(changes)
  }

  /** Does nothing. */
  close(): Promise<void> {
    return Promise.resolve()
  }

  /** Applies the log's valid prefix, and returns its length. */
  #replay(log: Uint8Array): number {
    const view = new DataView(log.buffer, log.byteOffset, log.byteLength)
    let at = 0
    while (at + HEADER_BYTES <= log.length) {
      const start = at + HEADER_BYTES
      const end = start + view.getUint32(at)
      if (end > log.length || checksum(log.subarray(start, end)) !== view.getUint32(at + 4)) break
      this.#apply(decode(log.subarray(start, end)))
      at = end
    }
    return at
  }

  #apply(changes: ReadonlyMap<number, Uint8Array | undefined>): void {
    for (const [id, record] of changes) {
      this.#liveBytes += (record?.length ?? 0) - (this.#records.get(id)?.length ?? 0)
    }
    applied(this.#records, changes)
  }
}

type Changes = ReadonlyMap<number, Uint8Array | undefined>

function applied(records: Map<number, Uint8Array>, changes: Changes): Map<number, Uint8Array> {
  for (const [id, record] of changes) {
    if (record === undefined) records.delete(id)
    else records.set(id, record)
  }
  return records
}

/** Encodes a batch: length and checksum, then each record's id, length (or `REMOVED`) and bytes. */
function encode(changes: Changes): Uint8Array {
  let length = HEADER_BYTES
  for (const record of changes.values()) length += RECORD_BYTES + (record?.length ?? 0)
  const bytes = new Uint8Array(length)
  const view = new DataView(bytes.buffer)
  let at = HEADER_BYTES
  for (const [id, record] of changes) {
    view.setFloat64(at, id)
    view.setUint32(at + 8, record?.length ?? REMOVED)
    if (record !== undefined) bytes.set(record, at + RECORD_BYTES)
    at += RECORD_BYTES + (record?.length ?? 0)
  }
  view.setUint32(0, length - HEADER_BYTES)
  view.setUint32(4, checksum(bytes.subarray(HEADER_BYTES)))
  return bytes
}

function decode(bytes: Uint8Array): Changes {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const changes = new Map<number, Uint8Array | undefined>()
  for (let at = 0; at < bytes.length;) {
    const id = view.getFloat64(at)
    const length = view.getUint32(at + 8)
    at += RECORD_BYTES
    if (length === REMOVED) changes.set(id, undefined)
    else {
      changes.set(id, bytes.slice(at, at + length))
      at += length
    }
  }
  return changes
}

/** Computes the FNV-1a hash. */
function checksum(bytes: Uint8Array): number {
  let hash = 0x811c9dc5
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193)
  return hash >>> 0
}

const HEADER_BYTES = 8
const RECORD_BYTES = 12
const REMOVED = 0xffff_ffff
const SLACK_BYTES = 64 * 1_024
