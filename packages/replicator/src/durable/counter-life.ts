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
 * Metadata that distinguishes a counter from earlier ones with its name. It travels in the `layout` field, which
 * earlier releases ignore, and is excluded from the digest.
 */
interface Life {
  /** Each process's mark: the time of its first write. A process gets a new mark only after dropping the key. */
  readonly marks: ReadonlyMap<string, number>
  /** The latest time in `marks` that this node or a peer loaded from a store. */
  readonly storedUpTo: number
  /** A wall-clock cutoff. If a process first wrote before it, its totals predate the key's expiry or deletion. */
  readonly floor: number
}

/**
 * Keeps a recreated durable counter from regaining the totals of an earlier *life*, before it expired or was deleted.
 *
 * Each process records the time of its first write as its *mark*. If a stored copy has an earlier mark for a process
 * than another replica has, that process dropped the key in between, so the copy's totals are discarded. Totals whose
 * mark is later than the copy, or no earlier than the other replica's first mark, always stay. No clock decides whether
 * a life has ended.
 */
export class CounterLife {
  /**
   * Set when the first-write times in `#life` change. `Replicator` resets it and stores a snapshot, so that the key's
   * first record has them all.
   */
  isRemarked = false
  /** Set when received totals were discarded as obsolete. `Replicator` resets it, and sends the key to all members. */
  hasRefused = false
  readonly #counter: Counter
  readonly #replica: Replica
  readonly #life = { marks: new Map<string, number>(), storedUpTo: 0, floor: 0 }
  #markedAt = 0
  #hasWritten = false
  /**
   * This process's first-write time in a value that `Recovery` set aside, or 0. It is reused, because a later time
   * would make that value look obsolete.
   */
  readonly #markAside: number

  static of(value: Crdt, replica: Replica, aside?: CounterLife): CounterLife | undefined {
    const hasTotals =
      value instanceof GCounter || value instanceof PNCounter || value instanceof BoundedCounter
    return hasTotals ? new CounterLife(value, replica, aside) : undefined
  }

  private constructor(counter: Counter, replica: Replica, aside?: CounterLife) {
    this.#counter = counter
    this.#replica = replica
    this.#markAside = (aside && aside.#life.marks.get(replica.id)) ?? 0
  }

  /** Records the time of this process's first write to the counter. Called after every local change. */
  written(): void {
    const { marks, floor } = this.#life
    // Replace any restored first-write time of this process, so that a new increment is not discarded with an obsolete
    // total. Bounded counters keep the old time, or stale rights would survive too.
    const keepsMark = this.#hasWritten || this.#counter instanceof BoundedCounter
    this.#hasWritten = true
    if (keepsMark && marks.has(this.#replica.id)) return
    const mark = Math.max(this.#replica.stamp().wallMs, Math.max(floor, ...marks.values()) + 1)
    marks.set(this.#replica.id, this.#markAside > floor ? this.#markAside : mark)
    this.#marked()
  }

  #marked(): void {
    this.#markedAt = this.#counter.changes
    this.isRemarked = true
  }

  /**
   * Stops treating totals loaded from a store as possibly obsolete. Called when this node may refuse, or has refused,
   * the key's expiry.
   */
  keptAlive(): void {
    this.#life.storedUpTo = 0
  }

  forget(replica: string): boolean {
    return this.#life.marks.delete(replica)
  }

  /**
   * Encodes the processes' first-write times for a delta of the changes after `from`. If no time has changed since,
   * includes only the earliest one and those of the delta's writers.
   */
  layout(from: number): Uint8Array {
    if (from <= this.#markedAt) return encode(lifeCodec, this.#life)
    const [writers, first] = [new Set(this.#counter.changedSince(from)), firstMark(this.#life)]
    const marks = [...this.#life.marks].filter(([id, mark]) => mark === first || writers.has(id))
    return encode(lifeCodec, { ...this.#life, marks: new Map(marks) })
  }

  /**
   * Merges a state, discarding either side's totals from before the key expired or was deleted. `isStored` means that
   * the state comes from this node's store.
   */
  merge(reader: ByteReader, layout: Uint8Array, isStored: boolean): void {
    const [ours, self] = [this.#life, this.#replica.id]
    const theirs = { ...decode(lifeCodec, layout) }
    // Do not count this process's first-write time as stored: `Recovery` also replays its current writes as stored
    // records.
    for (const [id, mark] of isStored ? theirs.marks : [])
      if (id !== self) theirs.storedUpTo = Math.max(theirs.storedUpTo, mark)
    const isAgreed = [...theirs.marks].every(([id, mark]) => ours.marks.get(id) === mark)
    if (isAgreed && theirs.floor <= ours.floor) this.#counter.merge(reader)
    else this.#reconcile(reader, theirs)
    ours.storedUpTo = Math.max(ours.storedUpTo, theirs.storedUpTo)
  }

  #reconcile(reader: ByteReader, theirs: Life): void {
    const [counter, ours] = [this.#counter, this.#life]
    const type = counter.constructor as unknown as { create(replica: Replica): Counter }
    const incoming = type.create(this.#replica)
    incoming.merge(reader)
    const floor = Math.max(endOf(ours, theirs), endOf(theirs, ours, this.#replica.id))
    const [oldHere, oldThere] = [endedIn(ours, theirs, floor), endedIn(theirs, ours, floor)]
    // Select the totals of the processes in `old`. A process that never wrote has no entry in `marks`, so judge it by
    // `taker`, the process that took over its rights.
    const among =
      (old: Set<string>, { marks }: Life) =>
      (writer: string, taker: string) =>
        old.has(marks.has(writer) ? writer : taker)
    if (dropEarlierLife(incoming, among(oldThere, theirs))) this.hasRefused = true
    dropEarlierLife(counter, among(oldHere, ours))
    mergeState(counter, encodeState(incoming))
    for (const id of oldHere) ours.marks.delete(id)
    for (const [id, mark] of theirs.marks)
      if (!oldThere.has(id)) ours.marks.set(id, Math.max(mark, ours.marks.get(id) ?? 0))
    ours.floor = floor
    this.#marked()
  }
}

/**
 * Returns the first-write time below which the totals of `older` are obsolete. It rises if `newer` shows that the key
 * was recreated. `self` is the process that holds `newer`.
 */
function endOf(older: Life, newer: Life, self?: string): number {
  const first = firstMark(newer)
  const hasEnded = [...older.marks].some(([id, mark]) =>
    isReplaced(older, mark, newer.marks.get(id) ?? (id === self && first < Infinity ? first : 0)),
  )
  return Math.max(older.floor, hasEnded ? Math.min(first, older.storedUpTo + 1) : 0)
}

/** Returns the processes in `life` whose totals predate the key's expiry or deletion. */
function endedIn(life: Life, other: Life, floor: number): Set<string> {
  const ended = new Set<string>()
  for (const [id, mark] of life.marks)
    if (mark < floor || isReplaced(life, mark, other.marks.get(id) ?? 0)) ended.add(id)
  return ended
}

/**
 * Whether a process's first-write time `mark` is superseded by its time on another replica. Only times loaded from a
 * store qualify: others may belong to a member that refused the key's expiry, whose totals still count.
 */
function isReplaced({ storedUpTo }: Life, mark: number, otherMark: number): boolean {
  return mark <= storedUpTo && mark < otherMark
}

function firstMark({ marks }: Life): number {
  return Math.min(...marks.values())
}

const lifeCodec = record<Life>({
  marks: map(string({ maxBytes: 64 }), uint(), { max: 100_000 }),
  storedUpTo: uint(),
  floor: uint(),
})
