import {
  BoundedCounter,
  type Crdt,
  encodeState,
  GCounter,
  mergeState,
  PNCounter,
  type Replica,
} from '@troupe/crdt'
import { dropEarlierLife } from '@troupe/crdt/spi'
import { type ByteReader, decode, encode, map, record, string, uint } from '@troupe/crdt/wire'

type Counter = GCounter | PNCounter | BoundedCounter

/**
 * Metadata that distinguishes a counter from earlier ones with its name. It travels in the `layout` field, and is
 * excluded from the digest.
 */
interface Lifetime {
  /** Each process's mark: the time of its first write. A process gets a new mark only after dropping the key. */
  readonly marks: ReadonlyMap<string, number>
  /** The latest first-write time in any copy of this counter that this node or a peer loaded from disk. */
  readonly storedUpTo: number
  /**
   * A wall-clock time. The counts of processes that first wrote before it date from before the key expired or was
   * deleted, and are discarded.
   */
  readonly floor: number
}

/**
 * Keeps a durable counter that expired or was deleted, and was then created again, from regaining its old counts when a
 * node restarts with an old copy on disk. Each period in which the key exists is a *lifetime*.
 *
 * Each process records when it first wrote to the counter, as its *mark*. It gets a new mark only after it has dropped
 * the key. So if a stored copy has an earlier mark for a process than another replica has, the copy is from an earlier
 * lifetime, and its counts are discarded. A process's counts always stay if its mark is later than the copy, or no earlier
 * than the other replica's first mark. No clock decides whether a lifetime has ended.
 */
export class CounterLifetime {
  /**
   * Set when `#metadata` changes. The driver then clears it and rewrites the key on disk, because recovery expects the
   * complete metadata in the key's first record.
   */
  hasMetadataChanged = false
  /**
   * Set when a peer sent counts from before the key was recreated, and they were discarded. The driver then clears
   * it, and sends the current value to all members.
   */
  hasDiscardedCounts = false
  readonly #counter: Counter
  readonly #replica: Replica
  readonly #metadata = { marks: new Map<string, number>(), storedUpTo: 0, floor: 0 }
  #metadataChangeNumber = 0
  #hasLocalWrite = false
  /**
   * During a slow start, `Recovery` can take this counter out of the table and merge it back later. This holds the time
   * of this process's first write to that copy, or 0. New writes reuse it, because a later time would signal that the
   * key was recreated, and the merge would discard the copy's counts.
   */
  readonly #earlierFirstWriteAt: number

  static of(value: Crdt, replica: Replica, aside?: CounterLifetime): CounterLifetime | undefined {
    const hasTotals =
      value instanceof GCounter || value instanceof PNCounter || value instanceof BoundedCounter
    return hasTotals ? new CounterLifetime(value, replica, aside) : undefined
  }

  private constructor(counter: Counter, replica: Replica, aside?: CounterLifetime) {
    this.#counter = counter
    this.#replica = replica
    this.#earlierFirstWriteAt = (aside && aside.#metadata.marks.get(replica.id)) ?? 0
  }

  /** Records the time of this process's first write to the counter. Called after every local change. */
  recordLocalWrite(): void {
    const { marks, floor } = this.#metadata
    // A peer's old copy can carry this process's first-write time from before the key was recreated. Replace that time,
    // or a merge that discards the old count would discard this increment too. A bounded counter keeps it, so that its
    // outdated rights are still discarded.
    const keepsMark = this.#hasLocalWrite || this.#counter instanceof BoundedCounter
    this.#hasLocalWrite = true
    if (keepsMark && marks.has(this.#replica.id)) return
    const mark = Math.max(this.#replica.stamp().wallMs, Math.max(floor, ...marks.values()) + 1)
    marks.set(
      this.#replica.id,
      this.#earlierFirstWriteAt > floor ? this.#earlierFirstWriteAt : mark,
    )
    this.#metadataChanged()
  }

  #metadataChanged(): void {
    this.#metadataChangeNumber = this.#counter.changes
    this.hasMetadataChanged = true
  }

  /**
   * Declares the current counts valid, so that a merge no longer suspects them of coming from an outdated copy on disk.
   * Called when this node has vetoed the key's expiry, or still may.
   */
  markCountsValid(): void {
    this.#metadata.storedUpTo = 0
  }

  forgetReplica(replica: string): boolean {
    return this.#metadata.marks.delete(replica)
  }

  /**
   * Encodes the metadata that accompanies a delta of the changes after `from`: when each process first wrote. If that
   * is unchanged since `from`, it includes only the earliest time and those of the delta's writers.
   */
  encodeMetadata(from: number): Uint8Array {
    if (from <= this.#metadataChangeNumber) return encode(lifeCodec, this.#metadata)
    const [writers, first] = [
      new Set(this.#counter.changedSince(from)),
      earliestFirstWrite(this.#metadata),
    ]
    const marks = [...this.#metadata.marks].filter(
      ([id, mark]) => mark === first || writers.has(id),
    )
    return encode(lifeCodec, { ...this.#metadata, marks: new Map(marks) })
  }

  /**
   * Merges a state, discarding either side's totals from before the key expired or was deleted. `isStored` means that
   * the state comes from this node's store.
   */
  merge(reader: ByteReader, layout: Uint8Array, isStored: boolean): void {
    const [ours, self] = [this.#metadata, this.#replica.id]
    const theirs = { ...decode(lifeCodec, layout) }
    // Skip this process: `Recovery` replays its recent writes as if they came from disk, and they must not be mistaken
    // for counts from before the key was recreated.
    for (const [id, mark] of isStored ? theirs.marks : [])
      if (id !== self) theirs.storedUpTo = Math.max(theirs.storedUpTo, mark)
    const isAgreed = [...theirs.marks].every(([id, mark]) => ours.marks.get(id) === mark)
    if (isAgreed && theirs.floor <= ours.floor) this.#counter.merge(reader)
    else this.#reconcile(reader, theirs)
    ours.storedUpTo = Math.max(ours.storedUpTo, theirs.storedUpTo)
  }

  #reconcile(reader: ByteReader, theirs: Lifetime): void {
    const [counter, ours] = [this.#counter, this.#metadata]
    const type = counter.constructor as unknown as { create(replica: Replica): Counter }
    const incoming = type.create(this.#replica)
    incoming.merge(reader)
    const floor = Math.max(
      lifetimeCutoffOf(ours, theirs),
      lifetimeCutoffOf(theirs, ours, this.#replica.id),
    )
    const [oldHere, oldThere] = [
      obsoleteWriters(ours, theirs, floor),
      obsoleteWriters(theirs, ours, floor),
    ]
    // Build the predicate that selects the counts to discard: those of the processes in `old`. A process that never
    // wrote has no entry in `marks`, so it is judged by `taker`, the process that took over its rights.
    const among =
      (old: Set<string>, { marks }: Lifetime) =>
      (writer: string, taker: string) =>
        old.has(marks.has(writer) ? writer : taker)
    if (dropEarlierLife(incoming, among(oldThere, theirs))) this.hasDiscardedCounts = true
    dropEarlierLife(counter, among(oldHere, ours))
    mergeState(counter, encodeState(incoming))
    for (const id of oldHere) ours.marks.delete(id)
    for (const [id, mark] of theirs.marks)
      if (!oldThere.has(id)) ours.marks.set(id, Math.max(mark, ours.marks.get(id) ?? 0))
    ours.floor = floor
    this.#metadataChanged()
  }
}

/**
 * Returns a cutoff time: in `older`, the counts of processes that first wrote before it are discarded. The cutoff rises
 * if `newer` shows that the key was recreated. `self` is the process that holds `newer`.
 */
function lifetimeCutoffOf(older: Lifetime, newer: Lifetime, self?: string): number {
  const first = earliestFirstWrite(newer)
  const hasEnded = [...older.marks].some(([id, mark]) =>
    isMarkSuperseded(
      older,
      mark,
      newer.marks.get(id) ?? (id === self && first < Infinity ? first : 0),
    ),
  )
  return Math.max(older.floor, hasEnded ? Math.min(first, older.storedUpTo + 1) : 0)
}

/** Returns the processes in `life` whose totals predate the key's expiry or deletion. */
function obsoleteWriters(life: Lifetime, other: Lifetime, floor: number): Set<string> {
  const ended = new Set<string>()
  for (const [id, mark] of life.marks)
    if (mark < floor || isMarkSuperseded(life, mark, other.marks.get(id) ?? 0)) ended.add(id)
  return ended
}

/**
 * Whether another replica has a later first-write time than `mark` for the same process, which shows that the key was
 * recreated. That counts only if `mark` came from disk. Otherwise it may come from a member that vetoed the key's
 * expiry, whose counts are still valid.
 */
function isMarkSuperseded({ storedUpTo }: Lifetime, mark: number, otherMark: number): boolean {
  return mark <= storedUpTo && mark < otherMark
}

function earliestFirstWrite({ marks }: Lifetime): number {
  return Math.min(...marks.values())
}

const lifeCodec = record<Lifetime>({
  marks: map(string({ maxBytes: 64 }), uint(), { max: 100_000 }),
  storedUpTo: uint(),
  floor: uint(),
})
