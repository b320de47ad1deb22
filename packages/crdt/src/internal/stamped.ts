import { type Replica, type Stamp, VALUE_BYTES_LIMIT } from '../crdt.ts'
import { CrdtError } from '../errors.ts'
import { compareStamps } from '../hybrid-clock.ts'
import { ByteWriter } from '../wire/byte-writer.ts'
import { encode } from '../wire/codec.ts'
import { checkValue, compareBytes, copyValue, value } from '../wire/value.ts'
import { WireError } from '../wire/wire-error.ts'
import { type EntryHash, hashBytes } from './hash.ts'

/** A timestamped write: an application value, or a tombstone if `isRemoved`. */
export interface Stamped {
  readonly value: unknown
  readonly isRemoved: boolean
  readonly stamp: Stamp
}

export const valueCodec: ReturnType<typeof value> = value({ bytesMax: VALUE_BYTES_LIMIT })

/**
 * Returns whether write `a` wins over `b`, by the later stamp. Only a faulty replica reuses a stamp, but replicas must
 * still converge: removals win ties, then the greater encoding.
 */
export function isLater(a: Stamped, b: Stamped): boolean {
  const order = compareStamps(a.stamp, b.stamp)
  if (order !== 0) return order > 0
  if (a.isRemoved || b.isRemoved) return a.isRemoved && !b.isRemoved
  return compareBytes(encode(valueCodec, a.value), encode(valueCodec, b.value)) > 0
}

/** Throws `INVALID_VALUE` when `data` could not be sent to others, or takes more than `bytesMax` bytes. */
export function checkUserValue(data: unknown, bytesMax: number): void {
  try {
    checkValue(data, { bytesMax })
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    throw new CrdtError('INVALID_VALUE', `a replicated value cannot hold this: ${error.message}`, {
      cause: error,
    })
  }
}

/** Copies validated data for storage, so that the caller's later mutations affect no replica. */
export function keptCopy<T>(data: T, replica: Replica | undefined): T {
  if (typeof data !== 'object' || data === null) return data
  replica?.written?.(data)
  return copyValue(data) as T
}

/** A timestamped entry that caches its value's hash when the value is encoded or decoded. */
export interface StampedEntry extends Stamped {
  /** The encoded value's hash, or 0 until computed. Reset it whenever the value changes. */
  valueHash: number
}

export function writeValueOf(writer: ByteWriter, entry: StampedEntry): void {
  const start = writer.length
  valueCodec.write(writer, entry.value)
  if (entry.valueHash === 0) entry.valueHash = hashBytes(writer.dataView, start, writer.length)
}

export function hashStamped(entry: StampedEntry, hash: EntryHash): void {
  // No value has the hash 0, so that a removal never looks like a value.
  if (entry.valueHash === 0 && !entry.isRemoved) {
    scratch.reset()
    writeValueOf(scratch, entry)
  }
  const { stamp } = entry
  hash
    .number(stamp.wallMs)
    .number(stamp.counter)
    .text(stamp.replica)
    .number(entry.valueHash >>> 0)
}

export function isObject(data: unknown): data is object {
  return typeof data === 'object' && data !== null
}

/** Returns the hash of the encoded data, or 0 if it cannot be encoded. */
export function hashValue(data: unknown): number {
  scratch.reset()
  try {
    valueCodec.write(scratch, data)
  } catch {
    return 0
  }
  return hashBytes(scratch.dataView, 0, scratch.length)
}

// A scratch buffer, reset before each use.
const scratch = new ByteWriter()
