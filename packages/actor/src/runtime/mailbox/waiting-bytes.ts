import type { Extension } from '../../api/actor-system.ts'
import { bothGenerationsUsed, oldGenerationLimit } from '../../platform/old-generation.ts'
import { isPlainJsonObject } from '../../base/json-check.ts'

/**
 * The estimated memory of the messages that wait for stored actors and for shards, in a whole system. Each of their queues
 * has a bound in messages, but their sum could still fill the heap.
 */
export class WaitingBytes {
  static readonly extension: Extension<WaitingBytes> = {
    name: 'waiting-bytes',
    // The newest messages of a flood are in the young generation, which can hold an eighth of a small heap.
    create: () => new WaitingBytes(oldGenerationLimit(), bothGenerationsUsed),
  }

  /** The estimate for the mailboxes. */
  bytes = 0
  /** Functions that return the estimates for other buffers. */
  readonly buffers: Set<() => number> = new Set()
  readonly #heapBytes: number
  readonly #heapUsed: () => number
  #isFull = false
  #uncheckedBytes = 0

  constructor(heapBytes: number, heapUsed: () => number) {
    this.#heapBytes = heapBytes
    this.#heapUsed = heapUsed
  }

  /**
   * Returns whether a message of this size may wait. The estimate counts an object that many messages share many times,
   * and the measurement counts garbage, so it refuses only if both are high.
   */
  admits(bytes: number): boolean {
    const isDue = (this.#uncheckedBytes += bytes) >= CHECK_EVERY_BYTES
    if (!isDue && !this.#isFull) return true
    let estimate = this.bytes
    for (const buffer of this.buffers) estimate += buffer()
    if (isDue) this.#uncheckedBytes = 0
    // A measurement is slow, so it stands until the next one is due.
    this.#isFull =
      estimate >= this.#heapBytes / 4 && (!isDue || this.#heapUsed() >= this.#heapBytes / 2)
    return !this.#isFull
  }
}

/** Estimates the memory of a message and its place in a queue. */
export function estimateBytes(message: unknown): number {
  let bytes = ENTRY_BYTES
  const values = [message]
  try {
    for (let i = 0; i < values.length; i++) {
      const value = values[i]
      if (typeof value === 'string') bytes += 16 + value.length
      else if (ArrayBuffer.isView(value)) bytes += 200 + value.byteLength
      else if (typeof value === 'object' && value !== null && !('tell' in value)) {
        const isCollection = value instanceof Map || value instanceof Set
        const parts: unknown[] = isCollection ? [...value] : Object.values(value)
        bytes += 24 + 8 * parts.length
        // An instance may lead to the whole app, so its objects are left out. The limit ends a circular reference.
        const isData = isCollection || Array.isArray(value) || isPlainJsonObject(value)
        for (const part of parts)
          if (values.length < VALUES_MAX && (isData || typeof part === 'string')) values.push(part)
      }
    }
  } catch {
    // A getter that throws must not fail the sender.
  }
  return bytes
}

const ENTRY_BYTES = 80
const VALUES_MAX = 10_000
const CHECK_EVERY_BYTES = 256 * 1_024
