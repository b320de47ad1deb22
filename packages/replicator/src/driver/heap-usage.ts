import { oldGenerationLimit, oldGenerationUsed } from '@troupe/actor/spi'
import { type Crdt, LWWMap } from '@troupe/crdt'
import { heapBytesOf, VersionedMap } from '@troupe/crdt/spi'
import type { Environment } from '../environment.ts'
import { ReplicatorError } from '../errors.ts'
import { isExemptKey } from '../settings.ts'
import type { ReplicaTable } from '../table/replica-table.ts'

export interface HeapUsage {
  readonly bytes: number
  /** The part of `bytes` that tombstones take. */
  readonly tombstoneBytes: number
  /** Bytes per group of keys, such as `session-*`. */
  readonly groups: ReadonlyMap<string, number>
}

/**
 * Estimates the memory of all keys from a sample. Keys with many changes may be large, and are sampled more often. A
 * thorough sample takes time in proportion to the data, but a few large values cannot distort it.
 */
export function heapUsageOf(table: ReplicaTable, isThorough: boolean = false): HeapUsage {
  const sampledKeys = SAMPLED_KEYS + (isThorough ? table.size / STRIDE : 0)
  const groups = new Map<string, number>()
  const names = new Set<string>()
  let bytes = 0
  let tombstoneBytes = 0
  let weights = 0
  let draw = 0
  for (const { trackedUpTo: weight } of table.entries) weights += weight
  for (const { name, trackedUpTo: weight, value, counterLifetime: life } of table.entries) {
    const chance = Math.min(1, sampledKeys * (1 / table.size + weight / weights))
    // Stepping by the golden ratio samples evenly, even if the keys were created in a repeating pattern.
    draw += draw < 1 - GOLDEN ? GOLDEN : GOLDEN - 1
    if (draw >= chance) continue
    const storedBytes = table.isDurable(name) ? STORED_BYTES : 0
    const keyBytes = KEY_BYTES + name.length + storedBytes + (life ? LIFE_BYTES : 0)
    const share = Math.round(
      (keyBytes + (value ? crdtBytes(value, isThorough, names) : 0)) / chance,
    )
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

/**
 * Warns when replicated data takes a quarter of the heap, and again as it grows. From half of it on, refuses the local
 * writes that would add to it, so that this node survives, and the next one can load the stored keys.
 */
export class HeapMonitor {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #limitBytes: number
  readonly #heapUsed: () => number
  #isFull = false
  #nextMeasurementAt = 0
  /** The lowest measured size of the heap since the last check. */
  #lowestUsed = 0
  #bytesAtLastWarning = 0
  #changesAtLastCheck = 0
  #changeCount = 0
  #nextCheckAtKeys = KEYS_MIN

  constructor(
    env: Environment,
    table: ReplicaTable,
    limitBytes: number = oldGenerationLimit(),
    heapUsed: () => number = oldGenerationUsed,
  ) {
    this.#heapUsed = heapUsed
    this.#limitBytes = limitBytes
    this.#env = env
    this.#table = table
  }

  /** Throws TOO_MANY_KEYS if the data is at its limit, unless `value` replaces another, and is small or no larger. */
  admit(name: string, value?: unknown, replaced?: { readonly value: unknown }): void {
    if (!this.#isFull || isExemptKey(name)) return
    if (
      replaced !== undefined &&
      heapBytesOf(value) <= Math.max(SMALL_BYTES, heapBytesOf(replaced.value))
    )
      return
    this.#env.counters.countRefusal('TooManyKeys')
    throw new ReplicatorError(
      'TOO_MANY_KEYS',
      `${name} cannot grow, because replicated data takes its limit of ${Math.round(this.#limitBytes / 2 ** 21)} MiB, half of the heap. The log names the largest keys. Remove data, set expireAfterMs, or raise --max-old-space-size on all nodes`,
    )
  }

  /** Counts a change at the monotonic time `now`, and checks early if the keys or the heap have grown. */
  entryChanged(now: number = 0): void {
    this.#changeCount++
    if (this.#table.size >= this.#nextCheckAtKeys || this.#hasHeapGrown(now)) this.check()
  }

  #hasHeapGrown(now: number): boolean {
    if (now < this.#nextMeasurementAt) return false
    const used = this.#heapUsed()
    const roomMs = (this.#limitBytes / 2 - used) / GROWTH_BYTES_PER_MS
    this.#nextMeasurementAt = now + Math.max(MEASURE_MS, roomMs)
    this.#lowestUsed = Math.min(this.#lowestUsed, used)
    return used >= Math.max(this.#limitBytes / 2, this.#lowestUsed + this.#limitBytes / 32)
  }

  check(): void {
    // Dropped tombstones make room without a change.
    if (this.#changeCount === this.#changesAtLastCheck && !this.#isFull) return
    this.#changesAtLastCheck = this.#changeCount
    const keys = this.#table.size
    const { bytes, tombstoneBytes, groups } = heapUsageOf(this.#table)
    this.#lowestUsed = this.#heapUsed()
    this.#isFull =
      bytes >= this.#limitBytes / 3 &&
      this.#lowestUsed >= this.#limitBytes / 2 &&
      heapUsageOf(this.#table, true).bytes >= this.#limitBytes / 2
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

/** `names` collects the property names of the sample. Objects share a name, so only its first use counts. */
function crdtBytes(value: Crdt, isThorough: boolean, names: Set<string>): number {
  try {
    // Check the signature and result, because a custom CRDT may have an unrelated `sample`, such as one that records a
    // value.
    const sample = value.sample?.length === 0 ? value.sample() : undefined
    const stride = Math.min(STRIDE, Math.ceil((sample?.count ?? 0) / STRIDE))
    const values = (isThorough && sample?.spread?.(stride)) || sample?.values
    // The fields of the first record must not be extrapolated as if they were ids.
    if (Array.isArray(values) && values.length > 1) dataBytes(values[0], 0, names)
    const bytes =
      sample && Array.isArray(values)
        ? sample.overheadBytes + extrapolateBytes(values, sample.count, 0, names)
        : NaN
    return Number.isFinite(bytes) ? bytes : REGISTER_BYTES + dataBytes(value.toJSON(), 0, names)
  } catch {
    // An exception from a custom CRDT must not fail a write or a metrics scrape.
    return REGISTER_BYTES
  }
}

function dataBytes(data: unknown, depth: number, names: Set<string>): number {
  if (typeof data === 'string') return heapBytesOf(data)
  if (typeof data !== 'object' || data === null || depth > DEPTH_MAX) return 8
  if (ArrayBuffer.isView(data)) return 200 + data.byteLength
  const isCollection = data instanceof Map || data instanceof Set
  const items: unknown[] = Array.isArray(data)
    ? data
    : isCollection
      ? [...data]
      : Object.values(data)
  const sample = items.slice(0, Array.isArray(data) ? 4 : 32)
  let nameBytes = 0
  for (const name of Array.isArray(data) ? [] : Object.keys(data).slice(0, sample.length)) {
    if (!names.has(name)) nameBytes += ((NAME_BYTES + name.length) * items.length) / sample.length
    names.add(name)
  }
  return 48 + nameBytes + extrapolateBytes(sample, items.length, depth + 1, names)
}

/** Extrapolates the size of `count` values from `sample`. */
function extrapolateBytes(
  sample: readonly unknown[],
  count: number,
  depth: number,
  names: Set<string>,
): number {
  const bytes = sample.reduce<number>((sum, data) => sum + dataBytes(data, depth, names), 0)
  return (bytes * count) / Math.max(1, sample.length)
}

const TOMBSTONE_CAUSE =
  'most of it is tombstones of removed LWWMap entries. Reuse the names of entries, use an ORMap or keys that expire, or lower tombstoneMs'
const SAMPLED_KEYS = 128
/** A thorough sample has one in this many keys and entries. It is prime, so that it follows no pattern of the writes. */
const STRIDE = 31
/** The least time between two measurements of the heap. */
const MEASURE_MS = 20
/** The fastest that writes can fill the heap. A measurement is slow, so the next waits until it can matter. */
const GROWTH_BYTES_PER_MS = 500_000
const GOLDEN = (Math.sqrt(5) - 1) / 2
const KEY_BYTES = 250
/** The bookkeeping of a durable key's records, and the first record during a start. */
const STORED_BYTES = 550
const SMALL_BYTES = 128
/** The memory of a property's name that no other object has, without its characters. */
const NAME_BYTES = 100
const TOMBSTONE_BYTES = 230
const LIFE_BYTES = 330
const REGISTER_BYTES = 320
const DEPTH_MAX = 8
const KEYS_MIN = 64
const GROWTH = 1.25
