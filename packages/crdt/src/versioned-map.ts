import type { Crdt, RecordSample, Replica } from './crdt.ts'
import { ChangeIndex, type Tracked } from './internal/change-index.ts'
import { type EntryHash, hashBytes } from './internal/hash.ts'
import { Indexed } from './internal/indexed.ts'
import { printAsData } from './internal/inspect.ts'
import { lend } from './internal/loans.ts'
import { readMapKey } from './internal/map-key.ts'
import { isObject, valueCodec } from './internal/stamped.ts'
import type { ReadonlyLWWMap } from './lww-map.ts'
import type { ByteReader } from './wire/byte-reader.ts'
import type { ByteWriter } from './wire/byte-writer.ts'
import { LayoutReader, LayoutWriter } from './wire/layout.ts'
import { compareBytes } from './wire/value.ts'
import { malformed } from './wire/wire-error.ts'

/** The place of a stored state in its entity's history. Versions are ordered by these fields, in this order. */
export interface Version {
  /** Raised when the store has gone back, so that the restored state wins. */
  readonly era: number
  /** Tells apart the records that have had the same id. */
  readonly generation: number
  readonly revision: number
}

export function compareVersions(a: Version, b: Version): number {
  return a.era - b.era || a.generation - b.generation || a.revision - b.revision
}

/**
 * The replicated map behind a mirror of entities. For each key, the entry or tombstone with the highest version wins,
 * so no clock decides. Nodes that copy the same state write equal entries.
 */
export class VersionedMap<V> extends Indexed<Entry<V>> implements Crdt, ReadonlyLWWMap<string, V> {
  static readonly typeName = 'Mirror'
  /** The memory of an entry without its key and value, with its share of the tables and the digest tree. */
  static readonly entryBytes = 230
  readonly #replica: Replica
  readonly #live = new Map<string, Entry<V>>()
  readonly #removed = new Map<string, Entry<V>>()
  readonly #index: ChangeIndex<Entry<V>> = new ChangeIndex(
    (entry, hash) => this.#hash(entry, hash),
    ({ key }) => key,
  )
  /** Tombstones older than this wall-clock time are excluded from the digest. */
  #comparedSince = 0
  #heapBytes = 0
  readonly #fields = new Set<string>()

  private constructor(replica: Replica) {
    super()
    this.#replica = replica
  }

  static create<V>(replica: Replica): VersionedMap<V> {
    return new VersionedMap<V>(replica)
  }

  /** Copies a valid value through its encoding. A plain copy of a substring would keep the whole string in memory. */
  static copyOf<V>(value: V): V {
    const { bytes, layout } = encodingOf(value)
    return valueCodec.read(new LayoutReader(bytes, layout)) as V
  }

  protected get index(): ChangeIndex<Entry<V>> {
    return this.#index
  }

  get typeName(): string {
    return VersionedMap.typeName
  }

  get size(): number {
    return this.#live.size
  }

  get tombstones(): number {
    return this.#removed.size
  }

  /** The estimated memory of the entries and tombstones. */
  get heapBytes(): number {
    return this.#heapBytes
  }

  override sample(): RecordSample {
    return { count: this.#index.count, values: [], overheadBytes: this.#heapBytes }
  }

  get(key: string): V | undefined {
    return lend(this.#live.get(key), this.#replica)
  }

  has(key: string): boolean {
    return this.#live.has(key)
  }

  keys(): IterableIterator<string> {
    return this.#live.keys()
  }

  *values(): Generator<V> {
    for (const [, value] of this.entries()) yield value
  }

  *entries(): Generator<[string, V]> {
    for (const entry of this.#live.values()) yield [entry.key, lend(entry, this.#replica)]
  }

  toJSON(): Record<string, V> {
    return Object.fromEntries(this.entries())
  }

  /** Returns the version of an entry or tombstone. */
  versionOf(key: string): Version | undefined {
    const entry = this.#find(key)
    return entry && { era: entry.era, generation: entry.generation, revision: entry.revision }
  }

  /**
   * Writes a copy of `value`, or a tombstone for undefined, unless the key has a higher version. The caller has
   * validated the key and the value.
   */
  setVersion(key: string, version: Version, value: V | undefined): void {
    const known = this.#find(key)
    const order = known === undefined ? 1 : compareVersions(version, known)
    if (order < 0) return
    const rival = order === 0 ? known : undefined
    if (rival !== undefined && isSameValue(rival.value, value)) return
    const removedAt = value === undefined ? this.#replica.stamp().wallMs : 0
    const entry = new Entry<V>(key, version, Math.max(removedAt, (rival?.rank ?? -1) + 1))
    if (value !== undefined) {
      const { bytes, layout } = encodingOf(value)
      entry.readValue(new LayoutReader(bytes, layout))
    }
    this.#store(entry, known)
  }

  /** Marks an entry or tombstone as changed, so that the next delta has it. */
  resend(key: string): void {
    const entry = this.#find(key)
    if (entry !== undefined) this.#index.touch(entry)
  }

  /** With `upToChange`, keeps the tombstones that this replica has got after that change. */
  forgetTombstones(olderThanWallMs: number, upToChange: number = Infinity): number {
    const { size } = this.#removed
    for (const entry of this.#removed.values()) {
      if (entry.rank >= olderThanWallMs || entry.addedAt > upToChange) continue
      this.#removed.delete(entry.key)
      this.#index.drop(entry)
      this.#heapBytes -= entry.heapBytes
    }
    return size - this.#removed.size
  }

  compareRemovalsSince(wallMs: number): void {
    const before = this.#comparedSince
    this.#comparedSince = wallMs
    for (const entry of this.#removed.values())
      if (entry.rank < before !== entry.rank < wallMs) this.#index.recount(entry)
  }

  renewRemovals(): void {
    for (const entry of this.#removed.values()) this.#index.touch(entry)
  }

  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number {
    const reached = this.#index.writeAfter(writer, since, bytesMax, (entry) => entry.write(writer))
    writer.byte(END)
    return reached
  }

  writeState(writer: ByteWriter): void {
    const keys = [...this.#live.keys(), ...this.#removed.keys()]
    for (const key of keys.sort()) this.#find(key)?.write(writer)
    writer.byte(END)
  }

  merge(reader: ByteReader): boolean {
    const entries: Entry<V>[] = []
    for (let kind = reader.byte(); kind !== END; kind = reader.byte())
      entries.push(readEntry(reader, kind))
    const { changes } = this
    for (const entry of entries) {
      const known = this.#find(entry.key)
      if (entry.winsOver(known)) this.#store(entry, known)
    }
    return this.changes > changes
  }

  *changedSince(since: number): Generator<string> {
    for (let entry = this.#index.firstAfter(since); entry; entry = entry.newer) yield entry.key
  }

  addedSince(key: string, since: number): boolean {
    return (this.#live.get(key)?.addedAt ?? 0) > since
  }

  includes(other: VersionedMap<V>): boolean {
    return !other.#index.all().some((theirs) => theirs.winsOver(this.#find(theirs.key)))
  }

  #find(key: string): Entry<V> | undefined {
    return this.#live.get(key) ?? this.#removed.get(key)
  }

  #store(next: Entry<V>, known: Entry<V> | undefined): void {
    const [from, to] = [known && this.#tableOf(known), this.#tableOf(next)]
    next.heapBytes = VersionedMap.entryBytes + textBytesOf(next.key)
    if (next.value !== undefined) next.heapBytes += heapBytesOf(next.value, this.#fields)
    this.#heapBytes += next.heapBytes - (known?.heapBytes ?? 0)
    const entry = known?.become(next) ?? next
    this.#index.touch(entry)
    if (from === to) return
    from?.delete(entry.key)
    to.set(entry.key, entry)
    entry.addedAt = entry.change
    // Extend the digest tree in small steps. Building it for a whole scan at once would block the event loop.
    if (this.#index.count % TREE_STEP === 0) void this.#index.digests.size
  }

  #tableOf({ value }: Entry<V>): Map<string, Entry<V>> {
    return value === undefined ? this.#removed : this.#live
  }

  #hash(entry: Entry<V>, hash: EntryHash): boolean {
    if (entry.value === undefined && entry.rank < this.#comparedSince) return false
    hash.text(entry.key).number(entry.era).number(entry.generation).number(entry.revision)
    hash.number(entry.rank).number(entry.valueHash >>> 0)
    return true
  }
}

class Entry<V> implements Version, Tracked<Entry<V>> {
  change = 0
  older: Entry<V> | undefined
  newer: Entry<V> | undefined
  hashHigh = 0
  hashLow = 0
  /** The change number at which the key was last added or removed. */
  addedAt = 0
  readonly key: string
  era: number
  generation: number
  revision: number
  /**
   * Orders the entries of one version, which differ if the mirror's function has changed. Each replacement raises it.
   * For a tombstone, it is also the wall-clock time of the removal.
   */
  rank: number
  /** Undefined for a tombstone. */
  value: V | undefined
  valueHash = 0
  heapBytes = 0

  constructor(key: string, { era, generation, revision }: Version, rank: number) {
    this.key = key
    this.era = era
    this.generation = generation
    this.revision = revision
    this.rank = rank
  }

  readValue(reader: ByteReader): void {
    const start = reader.position
    this.value = valueCodec.read(reader) as V
    this.valueHash = hashBytes(reader.dataView, start, reader.position)
  }

  become(next: Entry<V>): this {
    this.era = next.era
    this.generation = next.generation
    this.revision = next.revision
    this.rank = next.rank
    this.value = next.value
    this.valueHash = next.valueHash
    this.heapBytes = next.heapBytes
    return this
  }

  winsOver(known: Entry<V> | undefined): boolean {
    if (known === undefined) return true
    const order = compareVersions(this, known) || this.rank - known.rank
    return (order || this.valueHash - known.valueHash) > 0
  }

  write(writer: ByteWriter): void {
    writer.byte(this.value === undefined ? REMOVAL : PUT)
    writer.string(this.key)
    writer.uint(this.era)
    writer.uint(this.generation)
    writer.uint(this.revision)
    writer.uint(this.rank)
    if (this.value !== undefined) valueCodec.write(writer, this.value)
  }
}

function readEntry<V>(reader: ByteReader, kind: number): Entry<V> {
  if (kind !== PUT && kind !== REMOVAL) throw malformed(`unknown entry kind ${kind}`)
  const key = readMapKey(reader)
  const version = { era: reader.uint(), generation: reader.uint(), revision: reader.uint() }
  const entry = new Entry<V>(key, version, reader.uint())
  if (kind === PUT) entry.readValue(reader)
  return entry
}

function encodingOf(value: unknown): { readonly bytes: Uint8Array; readonly layout: Uint8Array } {
  scratch.reset()
  valueCodec.write(scratch, value)
  return { bytes: scratch.finish(), layout: scratch.layout() }
}

/** Returns whether a reader sees no difference between two valid values, or undefined for none. Order counts. */
export function isSameValue(a: unknown, b: unknown): boolean {
  if (!isObject(a) || !isObject(b)) return Object.is(a, b)
  const [one, other] = [encodingOf(a), encodingOf(b)]
  return compareBytes(one.bytes, other.bytes) === 0 && compareBytes(one.layout, other.layout) === 0
}

/**
 * Estimates the memory of plain data. The sizes are those of V8 without pointer compression.
 *
 * Objects with the same fields share their names, but an object that is keyed by ids pays for each. `fields` collects
 * the first names of a mirror, which count as shared. Ids soon fill it.
 */
export function heapBytesOf(data: unknown, fields: Set<string> = new Set()): number {
  if (typeof data === 'string') return 24 + textBytesOf(data)
  if (!isObject(data)) return 8
  if (ArrayBuffer.isView(data)) return 200 + data.byteLength
  const isTable = data instanceof Map || data instanceof Set
  let bytes = isTable ? 200 : 56
  if (!isTable && !Array.isArray(data)) bytes += nameBytesOf(Object.keys(data), fields)
  const parts: Iterable<unknown> = isTable ? data : Object.values(data)
  for (const part of parts) bytes += 8 + heapBytesOf(part, fields)
  return bytes
}

function nameBytesOf(names: readonly string[], fields: Set<string>): number {
  let [bytes, slots] = [0, 0]
  for (const name of names) {
    if (fields.has(name)) continue
    // V8 keeps the values of small whole numbers in an array with gaps. Those names come in ascending order.
    if (SMALL_INDEX.test(name)) slots = Number(name)
    else if (fields.size < FIELDS_MAX && name.length <= FIELD_LENGTH_MAX && !ID.test(name))
      fields.add(name)
    else bytes += NAME_BYTES + textBytesOf(name)
  }
  return bytes + 12 * slots + (names.length > SHARED_NAMES_MAX ? 40 * names.length : 0)
}

/** One character beyond Latin-1 makes V8 use two bytes for each. */
function textBytesOf(text: string): number {
  return WIDE.test(text) ? 2 * text.length : text.length
}

printAsData(VersionedMap)

const scratch = new LayoutWriter()

/** The memory of a name that no other object has, without its characters: a string, and a hidden class or a slot. */
const NAME_BYTES = 100
const FIELDS_MAX = 256
const FIELD_LENGTH_MAX = 64
/** An object with more properties has its own hash table. */
const SHARED_NAMES_MAX = 127
const SMALL_INDEX = /^(0|[1-9]\d{0,2})$/
const ID = /\d{4}/
const WIDE = /[\u0100-\uFFFF]/
const TREE_STEP = 256
const END = 0
const PUT = 1
const REMOVAL = 2
