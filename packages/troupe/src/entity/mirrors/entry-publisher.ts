import { isSameValue, VersionedMap } from '@troupe/crdt/spi'
import type { Write } from '@troupe/persistence'
import { revisionAfter } from '@troupe/persistence/spi'
import type { StateCache } from '../../record/state-cache.ts'
import { type Copier, UNCHANGED } from './copier.ts'

/** An entry for each mirror of the type. */
type Entries = readonly unknown[]

/** What a change of the state does to the mirrors. */
interface EntryChange {
  readonly entries: Entries
  /** The memory that the entries take beyond those that they replace. */
  readonly addedBytes: number
  /** What `EntryPublisher` remembers until the next change. */
  readonly kept: Entries | undefined
}

/** Computes the entries of one loaded entity as its state changes, and publishes the changed ones once they are stored. */
export class EntryPublisher {
  readonly #copier: Copier
  readonly #id: string
  /** The entries of the state in memory. Undefined before the first change, and if they are large. */
  #entries: Entries | undefined
  /** The entries that have changed since the last write began. */
  #unwritten: Entries | undefined
  /** The room that is reserved for `#unwritten`, and for the entries of the write in flight. */
  #unwrittenBytes = 0
  #writingBytes = 0
  #isClosed = false
  /** The stored record. A load does not tell its generation, so the first change is copied by a read, which does. */
  #record: { generation?: number } = {}

  constructor(copier: Copier, id: string) {
    this.#copier = copier
    this.#id = id
  }

  /** Computes the entries of the encoded state `after`, for `changed`. Throws if one is invalid, or has no room. */
  entriesAfter(
    before: string | undefined,
    after: string | undefined,
    cache: StateCache,
  ): EntryChange {
    const all = this.#entriesOf(after, cache)
    const known = this.#entries ?? this.#storedEntriesOf(before, cache)
    let [bytes, addedBytes] = [0, 0]
    const entries = this.#copier.replicas.map((replica, i) => {
      const entryBytes = replica.bytesOf(all[i])
      bytes += entryBytes
      if (known[i] !== UNKNOWN && isSameValue(known[i], all[i])) return UNCHANGED
      // Compare with the earlier state, so that a call may shrink an entry that an overfull mirror has left out.
      const earlier = known[i] === UNKNOWN ? replica.map?.get(this.#id) : known[i]
      const growth = entryBytes - replica.bytesOf(earlier)
      if (growth > 0) replica.checkRoom(this.#id, addedBytes + growth)
      addedBytes += growth
      return all[i]
    })
    // The memory budget does not count what is kept. An entry can be a substring, which keeps all of a large state.
    if (bytes > KEPT_BYTES_MAX) return { entries, addedBytes, kept: undefined }
    const isSmall = (after?.length ?? 0) <= KEPT_BYTES_MAX
    const kept = isSmall ? all : all.map((entry) => entry && VersionedMap.copyOf(entry))
    return { entries, addedBytes, kept }
  }

  changed({ entries, addedBytes, kept }: EntryChange): void {
    this.#entries = kept
    if (this.#isClosed || entries.every((entry) => entry === UNCHANGED)) return
    this.#unwritten = merged(this.#unwritten, entries)
    const bytes = Math.max(0, this.#unwrittenBytes + addedBytes)
    this.#copier.memory.reservedBytes += bytes - this.#unwrittenBytes
    this.#unwrittenBytes = bytes
  }

  /** Returns the changed entries that the next write stores. Pass them to `written`. */
  takeUnwritten(): Entries | undefined {
    const entries = this.#unwritten
    this.#unwritten = undefined
    this.#writingBytes += this.#unwrittenBytes
    this.#unwrittenBytes = 0
    return entries
  }

  /**
   * `groupGeneration` is that of the entity's shard, with which the store has accepted the write. Returns a promise if
   * the writer must wait for the mirrors.
   */
  written(
    write: Write,
    entries: Entries | undefined,
    groupGeneration: number = 0,
  ): Promise<void> | undefined {
    const record = this.#record
    if (write.removes === true) this.#record = {}
    if (entries === undefined) return undefined
    const bytes = this.#writingBytes
    this.#writingBytes = 0
    this.#copier.memory.reservedBytes -= bytes
    if (record.generation !== undefined) {
      this.#copier.publish(this.#id, record.generation, revisionAfter(write), entries)
      return undefined
    }
    // The removal of a record raises its shard's generation, so a higher one belongs to a later record.
    this.#copier.refresh(this.#id, bytes, ({ generation, revision }) => {
      if (revision > 0 && generation <= groupGeneration) record.generation = generation
    })
    return bytes > 0 ? this.#copier.whenNearlyCurrent() : undefined
  }

  /** Releases the room of the changes that a discarded entity has not stored. */
  close(): void {
    this.#copier.memory.reservedBytes -= this.#unwrittenBytes + this.#writingBytes
    this.#unwrittenBytes = this.#writingBytes = 0
    this.#isClosed = true
  }

  /** Copies whatever the store has, after a write whose outcome is unknown. */
  refresh(): void {
    this.#copier.refresh(this.#id)
  }

  #entriesOf(state: string | undefined, cache: StateCache): Entries {
    // Decode a copy for each mirror, as a scan does. The method may still hold the objects of its own state.
    return this.#copier.replicas.map((replica) =>
      state === undefined ? undefined : replica.entryOf(cache.decode(state), this.#id),
    )
  }

  #storedEntriesOf(state: string | undefined, cache: StateCache): Entries {
    try {
      return this.#entriesOf(state, cache)
    } catch {
      // A call may repair a state for which the function throws.
      return this.#copier.replicas.map(() => UNKNOWN)
    }
  }
}

function merged(earlier: Entries | undefined, later: Entries): Entries {
  return later.map((entry, i) => (entry === UNCHANGED && earlier ? earlier[i] : entry))
}

const KEPT_BYTES_MAX = 2_048
const UNKNOWN = Symbol('unknown')
