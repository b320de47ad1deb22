import { sha256 } from '@noble/hashes/sha2.js'
import { concatBytes } from '@noble/hashes/utils.js'
import { type Codec, decode, encode } from '@troupe/crdt/wire'
import { asEdgeError, EdgeError } from '../errors.ts'

/**
 * Stores an edge replica's two records: `counts` holds its own counter updates, and `cache` holds subscribed values.
 */
export interface EdgeStorage {
  /**
   * Reads a record and replaces it with the result of `change`, atomically among all users of the storage. Writes
   * nothing if `change` throws or returns undefined. Resolves when the write is durable. `isCopy` means that the record
   * was copied or restored, so another client may have the same replica id.
   */
  update(
    record: 'counts' | 'cache',
    change: (stored: Uint8Array | undefined, isCopy?: boolean) => Uint8Array | undefined,
  ): Promise<void>
  /** Calls `listener` when another user of the storage has changed `counts`. */
  watch?(listener: () => void): void
  /** Called when the replica closes or fails to open. */
  close?(): void | Promise<void>
}

/** Creates an in-memory storage, for tests and read-only clients. */
export function memoryStorage(): EdgeStorage {
  const records = new Map<string, Uint8Array>()
  return {
    async update(record, change) {
      const changed = change(records.get(record))
      if (changed !== undefined) records.set(record, changed)
    },
  }
}

/** Encodes a record: `TRPE`, a version byte, the content, and an eight-byte SHA-256 checksum. */
export function encodeRecord<T>(codec: Codec<T>, content: T): Uint8Array {
  const body = concatBytes(Uint8Array.of(...MAGIC, FORMAT_VERSION), encode(codec, content))
  return concatBytes(body, sha256(body).subarray(0, CHECKSUM_BYTES))
}

export function decodeRecord<T>(codec: Codec<T>, stored: Uint8Array, place: string): T {
  try {
    if (MAGIC.some((byte, i) => stored[i] !== byte)) throw new Error('unknown header')
    const version = stored[MAGIC.length] ?? 0
    if (version > FORMAT_VERSION)
      throw new EdgeError(
        'STORAGE_TOO_NEW',
        `${place} has format version ${version}, and this client reads ${FORMAT_VERSION}; upgrade the client`,
      )
    const body = stored.subarray(0, -CHECKSUM_BYTES)
    const checksum = sha256(body)
    if (stored.subarray(body.length).some((byte, i) => checksum[i] !== byte))
      throw new Error('wrong checksum')
    return decode(codec, body.subarray(MAGIC.length + 1))
  } catch (cause) {
    throw asEdgeError(
      cause,
      'STORAGE_DAMAGED',
      `${place} is damaged and was left untouched; restore it, or remove it to start without it`,
    )
  }
}

const MAGIC = [0x54, 0x52, 0x50, 0x45]
const FORMAT_VERSION = 1
const CHECKSUM_BYTES = 8
