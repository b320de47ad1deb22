import { ActorError, reasonOf } from '../base/errors.ts'
import type { Disk } from '../platform/platform.ts'
import type { DurableProducerQueue } from './durable-producer-queue.ts'
import { type MessageCodec, requireBytes } from './message-codec.ts'
import type { Entry, Restored } from './producer-window.ts'
import { encodeRecord, QueueState, readLog, type StoredEntry } from './queue-log.ts'

/** Options for `DiskProducerQueue`. */
export interface DiskProducerQueueOptions {
  /** The size in bytes above which the log is compacted, once less than half of it is live. Default 1 MiB. */
  readonly compactBytes?: number
}

/**
 * A durable queue that logs sent and confirmed messages to one file. Writes are batched, so a slow disk costs latency,
 * not throughput. Unconfirmed messages are also kept in memory. Use one queue per file, and one controller per queue.
 *
 * A record torn by a crash was never acknowledged, and is discarded. Other damage throws QUEUE_DAMAGED, and leaves the
 * file unchanged.
 */
export class DiskProducerQueue<in out A> implements DurableProducerQueue<A> {
  readonly #disk: Disk
  readonly #file: string
  readonly #codec: MessageCodec<A>
  readonly #compactAtBytes: number
  #state = new QueueState()
  #logBytes = 0
  #isLoaded = false
  /** Whether a write may have left a partial record, so that the file must be rewritten. */
  #mayHaveTornTail = false
  #nextBatch: Batch = newWriteBatch()
  #lastOperation: Promise<unknown> = Promise.resolve()

  /** Creates a queue at the path `file`. For plain data, pass `jsonCodec()` as `codec`. */
  constructor(
    disk: Disk,
    file: string,
    codec: MessageCodec<A>,
    { compactBytes = COMPACT_BYTES }: DiskProducerQueueOptions = {},
  ) {
    this.#disk = disk
    this.#file = file
    this.#codec = codec
    this.#compactAtBytes = compactBytes
  }

  load(): Promise<Restored<A>> {
    return this.#runInOrder(async () => {
      const bytes = (await this.#disk.read(this.#file)) ?? new Uint8Array()
      const { state, tornBytes } = readLog(bytes, this.#file)
      this.#state = state
      this.#logBytes = bytes.length
      this.#mayHaveTornTail = false
      // Decode before repairing, so that a rejected file stays unchanged.
      const unconfirmed = state.snapshot().sent.map((entry) => this.#decodeEntry(entry))
      if (tornBytes > 0) await this.#rewriteFile()
      this.#isLoaded = true
      return { currentSeqNr: state.currentSeqNr, unconfirmed }
    })
  }

  check(message: A): void {
    this.#encodeMessage(message)
  }

  #encodeMessage(message: A): Uint8Array {
    return requireBytes(this.#codec.encode(message))
  }

  async storeSent(messages: readonly Entry<A>[]): Promise<void> {
    const entries = messages.map((entry) => this.#encodeEntry(entry))
    await this.#addToBatch((batch) => {
      for (const entry of entries) batch.sent.push(entry)
    })
  }

  async storeConfirmed(seqNrs: readonly number[]): Promise<void> {
    await this.#addToBatch((batch) => {
      for (const seqNr of seqNrs) batch.confirmed.push(seqNr)
    })
  }

  /** Adds to the next batch, and resolves when it is written. */
  #addToBatch(add: (batch: Batch) => void): Promise<void> {
    const batch = this.#nextBatch
    add(batch)
    return (batch.written ??= this.#runInOrder(() => {
      this.#nextBatch = newWriteBatch()
      return this.#write(batch)
    }))
  }

  async #write({ sent, confirmed }: Batch): Promise<void> {
    const isSizeKnown = this.#isLoaded && !this.#mayHaveTornTail
    if (isSizeKnown && this.#disk.size && (await this.#disk.size(this.#file)) !== this.#logBytes) {
      throw new ActorError(
        'QUEUE_FAILED',
        `${this.#file} was changed by another writer, so this write was refused; give each controller its own file`,
      )
    }
    const last = sent.reduce((most, { seqNr }) => Math.max(most, seqNr), 0)
    const record = { isSnapshot: false, currentSeqNr: last, sent, confirmed }
    const bytes = encodeRecord(record)
    const length = this.#logBytes + bytes.length
    // Memory is now ahead of the file. If this write fails, the next one rewrites the file.
    this.#state.apply(record)
    const isWaste = length > this.#compactAtBytes && length > 2 * this.#state.liveBytes
    if (this.#mayHaveTornTail || isWaste) return this.#rewriteFile()
    this.#mayHaveTornTail = true
    await this.#disk.append(this.#file, bytes)
    this.#mayHaveTornTail = false
    this.#logBytes = length
  }

  async #rewriteFile(): Promise<void> {
    const bytes = encodeRecord(this.#state.snapshot())
    this.#mayHaveTornTail = true
    await this.#disk.replace(this.#file, bytes)
    this.#mayHaveTornTail = false
    this.#logBytes = bytes.length
  }

  #encodeEntry({ seqNr, payload }: Entry<A>): StoredEntry {
    if (payload.type === 'Whole') {
      try {
        return {
          seqNr,
          chunk: undefined,
          bytes: new Uint8Array(this.#encodeMessage(payload.message)),
        }
      } catch (cause) {
        throw new ActorError(
          'QUEUE_FAILED',
          `message ${seqNr} cannot be encoded for ${this.#file}: ${reasonOf(cause)}`,
          { cause },
        )
      }
    }
    const { index, isLast, bytes } = payload
    return { seqNr, chunk: { index, isLast }, bytes }
  }

  #decodeEntry({ seqNr, chunk, bytes }: StoredEntry): Entry<A> {
    if (chunk !== undefined) {
      return { seqNr, ack: false, payload: { type: 'Chunk', ...chunk, bytes } }
    }
    try {
      return { seqNr, ack: false, payload: { type: 'Whole', message: this.#codec.decode(bytes) } }
    } catch (cause) {
      throw new ActorError(
        'QUEUE_DAMAGED',
        `message ${seqNr} in ${this.#file} cannot be decoded: ${reasonOf(cause)}; use the codec that wrote the queue`,
        { cause },
      )
    }
  }

  #runInOrder<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(work)
    this.#lastOperation = result.catch(() => undefined)
    return result
  }
}

interface Batch {
  readonly sent: StoredEntry[]
  readonly confirmed: number[]
  written: Promise<void> | undefined
}

function newWriteBatch(): Batch {
  return { sent: [], confirmed: [], written: undefined }
}

const COMPACT_BYTES = 1_048_576
