import { oldGenerationLimit } from '@troupe/actor/spi'
import { type Crdt, LWWMap } from '@troupe/crdt'
import { VersionedMap } from '@troupe/crdt/spi'
import type { Environment } from '../environment.ts'
import type { ReplicaTable } from '../table/replica-table.ts'

export interface HeapUsage {
  readonly bytes: number
  /** The part of `bytes` that tombstones take. */
  readonly tombstoneBytes: number
  /** Bytes per group of keys, such as `session-*`. */
  readonly groups: ReadonlyMap<string, number>
}

/** Estimates the memory of all keys from a sample. Keys with many changes may be large, and are sampled more often. */
export function heapUsageOf(table: ReplicaTable): HeapUsage {
  const groups = new Map<string, number>()
  let bytes = 0
  let tombstoneBytes = 0
  let weights = 0
  let draw = 0
  for (const { trackedUpTo: weight } of table.entries) weights += weight
  for (const { name, trackedUpTo: weight, value, counterLifetime: life } of table.entries) {
    const chance = Math.min(1, SAMPLED_KEYS * (1 / table.size + weight / weights))
    // Stepping by the golden ratio samples evenly, even if the keys were created in a repeating pattern.
    draw += draw < 1 - GOLDEN ? GOLDEN : GOLDEN - 1
    if (draw >= chance) continue
    const keyBytes = KEY_BYTES + name.length + (life ? LIFE_BYTES : 0)
    const share = Math.round((keyBytes + (value ? crdtBytes(value) : 0)) / chance)
    const group = name.replace(/(?<=[-:/|_.]).+|\d.*/s, '*')
    groups.set(group, (groups.get(group) ?? 0) + share)
    bytes += share
    tombstoneBytes += Math.min(
      share,
      Math.round((tombstoneCountOf(value) * TOMBSTONE_BYTES) / chance),
    )
  }
  return { bytes, tombstoneBytes, groups }
}

export function tombstoneCountOf(value: Crdt | undefined): number {
  return value instanceof LWWMap || value instanceof VersionedMap ? value.tombstones : 0
}

/** Warns when replicated data takes a quarter of the heap, and again as it grows. */
export class HeapMonitor {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #limitBytes: number
  #bytesAtLastWarning = 0
  #changesAtLastCheck = 0
  #changeCount = 0
  #nextCheckAtKeys = KEYS_MIN

  constructor(env: Environment, table: ReplicaTable, limitBytes: number = oldGenerationLimit()) {
    this.#limitBytes = limitBytes
    this.#env = env
    this.#table = table
  }

  /** Counts a change, and checks early if keys have multiplied: they can fill the heap between ticks. */
  entryChanged(): void {
    this.#changeCount++
    if (this.#table.size >= this.#nextCheckAtKeys) this.check()
  }

  check(): void {
    if (this.#changeCount === this.#changesAtLastCheck) return
    this.#changesAtLastCheck = this.#changeCount
    const keys = this.#table.size
    const { bytes, tombstoneBytes, groups } = heapUsageOf(this.#table)
    const warnsAt = Math.max(this.#limitBytes / 4, this.#bytesAtLastWarning * GROWTH)
    this.#nextCheckAtKeys = Math.max(
      KEYS_MIN,
      keys * Math.max(GROWTH, Math.min(4, warnsAt / (2 * bytes))),
    )
    if (bytes < this.#limitBytes / 5) this.#bytesAtLastWarning = 0
    if (bytes < warnsAt) return
    this.#bytesAtLastWarning = bytes
    const largest = Object.fromEntries([...groups].toSorted((a, b) => b[1] - a[1]).slice(0, 5))
    const cause = tombstoneBytes > bytes / 2 ? { tombstoneBytes, cause: TOMBSTONE_CAUSE } : {}
    this.#env.log.warn(
      { keys, heapBytes: bytes, heapLimitBytes: this.#limitBytes, largest, ...cause },
      'replicated data takes much of the heap on every node. Delete keys, set expireAfterMs or keysMax, or raise the heap limit',
    )
  }
}

function crdtBytes(value: Crdt): number {
  try {
    // Check the signature and result, because a custom CRDT may have an unrelated `sample`, such as one that records a
    // value.
    const sample = value.sample?.length === 0 ? value.sample() : undefined
    const bytes =
      sample && Array.isArray(sample.values)
        ? sample.overheadBytes + extrapolateBytes(sample.values, sample.count, 0)
        : NaN
    return Number.isFinite(bytes) ? bytes : REGISTER_BYTES + dataBytes(value.toJSON(), 0)
  } catch {
    // An exception from a custom CRDT must not fail a write or a metrics scrape.
    return REGISTER_BYTES
  }
}

function dataBytes(data: unknown, depth: number): number {
  if (typeof data === 'string') return 24 + data.length
  if (typeof data !== 'object' || data === null || depth > DEPTH_MAX) return 8
  if (ArrayBuffer.isView(data)) return 200 + data.byteLength
  const isCollection = data instanceof Map || data instanceof Set
  const items: unknown[] = Array.isArray(data)
    ? data
    : isCollection
      ? [...data]
      : Object.values(data)
  return (
    48 + extrapolateBytes(items.slice(0, Array.isArray(data) ? 4 : 32), items.length, depth + 1)
  )
}

/** Extrapolates the size of `count` values from `sample`. */
function extrapolateBytes(sample: readonly unknown[], count: number, depth: number): number {
  const bytes = sample.reduce<number>((sum, data) => sum + dataBytes(data, depth), 0)
  return (bytes * count) / Math.max(1, sample.length)
}

const TOMBSTONE_CAUSE =
  'most of it is tombstones of removed LWWMap entries. Reuse the names of entries, use an ORMap or keys that expire, or lower tombstoneMs'
const SAMPLED_KEYS = 128
const GOLDEN = (Math.sqrt(5) - 1) / 2
const KEY_BYTES = 250
const TOMBSTONE_BYTES = 230
const LIFE_BYTES = 330
const REGISTER_BYTES = 320
const DEPTH_MAX = 8
const KEYS_MIN = 64
const GROWTH = 1.25
