import { isSameValue } from '@troupe/crdt/spi'
import type { Write } from '@troupe/persistence'
import { revisionAfter } from '@troupe/persistence/spi'
import type { StateCache } from '../../record/state-cache.ts'
import { type Copier, UNCHANGED } from './copier.ts'

/** An entry for each mirror of the type. */
type Entries = readonly unknown[]

/** Computes the entries of one loaded entity as its state changes, and publishes the changed ones once they are stored. */
export class EntryPublisher {
  readonly #copier: Copier
  readonly #id: string
  /** The entries of the state in memory. Undefined before the first change. */
  #entries: Entries | undefined
  /** The entries that have changed since the last write began. */
  #unwritten: Entries | undefined
  /** The stored record. A load does not tell its generation, so the first change is copied by a read, which does. */
  #record: { generation?: number } = {}

  constructor(copier: Copier, id: string) {
    this.#copier = copier
    this.#id = id
  }

  /** Computes the entries of the encoded state `after`, for `changed`. Throws if one is invalid, or has no room. */
  entriesAfter(before: string | undefined, after: string | undefined, cache: StateCache): Entries {
    const entries = this.#entriesOf(after, cache)
    const known = (this.#entries ??= this.#storedEntriesOf(before, cache))
    return this.#copier.replicas.map((replica, i) => {
      if (known[i] !== UNKNOWN && isSameValue(known[i], entries[i])) return UNCHANGED
      replica.checkRoom(this.#id, entries[i], 1)
      return entries[i]
    })
  }

  changed(entries: Entries): void {
    if (entries.every((entry) => entry === UNCHANGED)) return
    this.#entries = merged(this.#entries, entries)
    this.#unwritten = merged(this.#unwritten, entries)
  }

  /** Returns the changed entries that the next write stores. Pass them to `written`. */
  takeUnwritten(): Entries | undefined {
    const entries = this.#unwritten
    this.#unwritten = undefined
    return entries
  }

  /** `groupGeneration` is that of the entity's shard, with which the store has accepted the write. */
  written(write: Write, entries: Entries | undefined, groupGeneration: number = 0): void {
    const record = this.#record
    if (write.removes === true) this.#record = {}
    if (entries === undefined) return
    if (record.generation !== undefined)
      return this.#copier.publish(this.#id, record.generation, revisionAfter(write), entries)
    // The removal of a record raises its shard's generation, so a higher one belongs to a later record.
    this.#copier.refresh(this.#id, ({ generation, revision }) => {
      if (revision > 0 && generation <= groupGeneration) record.generation = generation
    })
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

const UNKNOWN = Symbol('unknown')
