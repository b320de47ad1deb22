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

/** Sent and stored as the counter's layout, which earlier releases ignore. It is not part of the digest. */
interface Life {
  /** The time of each process's first write. A process has a new mark only after it has dropped the key. */
  readonly marks: ReadonlyMap<string, number>
  /** The latest mark that has come out of a stored copy. */
  readonly storedUpTo: number
  /** The totals of a process with a lower mark belong to a life that has ended. */
  readonly floor: number
}

/**
 * Keeps the totals of a durable counter apart from those that it had before it expired or was deleted.
 *
 * If a stored copy has an earlier mark of a process than another replica has, that process has dropped the key in
 * between, so the copy is from an earlier life. Its totals are discarded. Totals whose mark is later than the copy,
 * or no earlier than the other replica's first mark, always stay. No clock decides whether a life has ended.
 */
export class CounterLife {
  /** The marks have changed. The driver resets this, and stores the key whole, so its first record has all marks. */
  isRemarked = false
  /** Totals of an ended life have arrived. The driver resets this, and sends the key to all members. */
  hasRefused = false
  readonly #counter: Counter
  readonly #replica: Replica
  readonly #life = { marks: new Map<string, number>(), storedUpTo: 0, floor: 0 }
  #markedAt = 0
  #hasWritten = false
  /** This process's mark in a copy that recovery has set aside, or 0. A second mark would end that copy's life. */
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

  /** This process has changed the counter. */
  written(): void {
    const { marks, floor } = this.#life
    // A new mark saves a count that is added to a returned total. It would also save returned rights.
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

  /** This node takes part in the key's expiry and may still refuse it, so what it once restored is current. */
  keptAlive(): void {
    this.#life.storedUpTo = 0
  }

  forget(replica: string): boolean {
    return this.#life.marks.delete(replica)
  }

  /** The layout for the changes after `from`. If no mark is new, it has only the earliest and those of the writers. */
  layout(from: number): Uint8Array {
    if (from <= this.#markedAt) return encode(lifeCodec, this.#life)
    const [writers, first] = [new Set(this.#counter.changedSince(from)), firstMark(this.#life)]
    const marks = [...this.#life.marks].filter(([id, mark]) => mark === first || writers.has(id))
    return encode(lifeCodec, { ...this.#life, marks: new Map(marks) })
  }

  /** Merges a state, without the totals of an ended life on either side. `isStored`: it is from this node's store. */
  merge(reader: ByteReader, layout: Uint8Array, isStored: boolean): void {
    const [ours, self] = [this.#life, this.#replica.id]
    const theirs = { ...decode(lifeCodec, layout) }
    // Recovery also sets aside what this process has written, and that is no earlier life.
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
    // The rights of a process that never wrote were taken over in the life of the process that took them.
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

/** The floor of `older`, raised if `newer` is a later life. `self` holds `newer`, and has a mark there if it wrote. */
function endOf(older: Life, newer: Life, self?: string): number {
  const first = firstMark(newer)
  const hasEnded = [...older.marks].some(([id, mark]) =>
    isReplaced(older, mark, newer.marks.get(id) ?? (id === self && first < Infinity ? first : 0)),
  )
  return Math.max(older.floor, hasEnded ? Math.min(first, older.storedUpTo + 1) : 0)
}

/** The processes whose totals in `life` are discarded. */
function endedIn(life: Life, other: Life, floor: number): Set<string> {
  const ended = new Set<string>()
  for (const [id, mark] of life.marks)
    if (mark < floor || isReplaced(life, mark, other.marks.get(id) ?? 0)) ended.add(id)
  return ended
}

/** A mark that no store has returned may be from a member that has refused the expiry, and whose totals still count. */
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
