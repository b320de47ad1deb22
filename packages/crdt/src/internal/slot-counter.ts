import type { Crdt, Replica } from '../crdt.ts'
import { CrdtError } from '../errors.ts'
import { ByteReader } from '../wire/byte-reader.ts'
import { ByteWriter } from '../wire/byte-writer.ts'
import { malformed } from '../wire/wire-error.ts'
import { Indexed } from './indexed.ts'
import { ChangeIndex, type Tracked } from './change-index.ts'
import { readReplicaId } from './stamp-wire.ts'
import { type Transfer, Transfers } from './transfers.ts'

/**
 * Decides whether the counts of replica `writer` date from before the counter's key was deleted or expired. For a
 * transfer or a request for rights, `taker` is the other replica involved; otherwise it is ''.
 */
export type IsOld = (writer: string, taker: string) => boolean

export let dropEarlierCounts: (counter: SlotCounter, isOld: IsOld) => boolean
export let takeOverCounts: (counter: SlotCounter, gone: string) => boolean

/** Which counts a slot has: only `up`, or `up` and `down`. */
export type SlotKind = 'Grows' | 'GrowsAndShrinks'

/**
 * The base class of counters that keep each replica's totals in a *slot*. Only a replica itself raises its slot, so
 * merging keeps the larger count.
 *
 * A permanently stopped replica is removed in two steps. First, another replica adds those counts to its own slot, and
 * records a `Transfer` so that nothing counts twice. A delta with either slot also carries the transfer. Second, once
 * every replica has the transfer, it is dropped along with the old slot.
 *
 * A node that takes over many replicas keeps their counts in a second slot, its *estate*. Otherwise each of its own
 * increments would carry all those transfers. When encoded, an estate is a replica like any other.
 */
export abstract class SlotCounter extends Indexed<Slot> implements Crdt {
  abstract readonly typeName: string
  readonly #replica: string
  readonly #isSigned: boolean
  /** The slots by replica. Created lazily: a Map would take a fifth of a single-slot counter's memory. */
  #slots: Map<string, Slot> | undefined
  #mine: Slot | undefined
  readonly #index: ChangeIndex<Slot> = new ChangeIndex<Slot>((slot, hash) => {
    const left = this.#left(slot)
    // Exclude a fully transferred slot, so the digest matches replicas that have dropped it.
    if (left.up === 0 && left.down === 0 && this.#transfers?.from(slot.replica).length) return false
    hash.text(slot.replica).number(slot.up).number(slot.down)
    return true
  }, replicaOf)
  #transfers: Transfers | undefined
  /** The counter's value: the sum of `#share` over all slots. */
  #sum = 0

  static {
    dropEarlierCounts = (counter, isOld) => counter.#dropEarlierLife(isOld)
    takeOverCounts = (counter, gone) => {
      const hasMany = (counter.#transfers?.sources ?? 0) >= OWN_TRANSFERS_MAX
      return counter.#takeOver(gone, counter.#replica + (hasMany ? ESTATE : ''))
    }
  }

  protected constructor(replica: Replica, kind: SlotKind) {
    super()
    this.#replica = replica.id
    this.#isSigned = kind === 'GrowsAndShrinks'
  }

  protected get index(): ChangeIndex<Slot> {
    return this.#index
  }

  /** The total over all replicas; exact up to 2^53 - 1. */
  get value(): number {
    return this.#sum
  }

  /** Adds to this replica's totals. Throws `INVALID_INCREMENT` unless both amounts are non-negative integers. */
  protected add(up: number, down: number): void {
    this.#add((this.#mine ??= this.#slot(this.#replica)), this.#replica, up, down)
  }

  #add(slot: Slot | undefined, name: string, up: number, down: number): void {
    const [sumUp, sumDown] = [(slot?.up ?? 0) + up, (slot?.down ?? 0) + down]
    if (!(up >= 0 && down >= 0 && Number.isSafeInteger(sumUp) && Number.isSafeInteger(sumDown))) {
      throw new CrdtError(
        'INVALID_INCREMENT',
        `a counter amount must be an integer >= 0 that keeps the replica's total within 2^53 - 1, got ${up + down}`,
      )
    }
    if (up + down === 0) return
    this.#raise(slot ?? this.#slotOf(name), sumUp, sumDown)
  }

  /** Returns a replica's totals, including those taken over from stopped replicas, or zeros if it is unknown. */
  countsOf(replica: string): Counts {
    const { up, down } = this.#slot(replica) ?? NOTHING
    const slot = this.#slot(replica + ESTATE)
    if (slot === undefined) return { up, down }
    const estate = { up: slot.up, down: slot.down }
    return { up: up + estate.up, down: down + estate.down, estate }
  }

  /**
   * Merges one replica's totals, and returns whether they grew. Throws a `WireError` for an invalid id or count. Totals
   * do not describe takeovers, so use `merge` for a replica that has taken over others.
   */
  mergeCounts(replica: string, total: Counts): boolean {
    const estate = total.estate ?? this.#slot(replica + ESTATE) ?? NOTHING
    const own = { up: beyond(total.up, estate.up), down: beyond(total.down, estate.down) }
    const hasGrown = this.#mergeCounts(replica, own)
    return this.#mergeCounts(replica + ESTATE, estate) || hasGrown
  }

  #mergeCounts(replica: string, counts: Counts): boolean {
    if (counts.up === 0 && counts.down === 0) return false
    if (counts.down !== 0 && !this.#isSigned) throw malformed('a GCounter cannot count down')
    // Round-trip through the wire format, to reject any slot that peers would reject.
    const writer = new ByteWriter()
    this.#write(writer, { ...counts, replica })
    writer.byte(END)
    return this.merge(new ByteReader(writer.finish()))
  }

  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number {
    const written: string[] | undefined = this.#transfers && []
    const reached = this.index.writeAfter(writer, since, bytesMax, (slot) => {
      this.#write(writer, slot)
      written?.push(slot.replica)
    })
    this.#writeTransfers(writer, written && this.#transfers?.neededBy(written))
    return reached
  }

  writeState(writer: ByteWriter): void {
    const slots = [...this.index.all()].sort((a, b) => (a.replica < b.replica ? -1 : 1))
    for (const slot of slots) this.#write(writer, slot)
    this.#writeTransfers(writer, this.#transfers?.all)
  }

  merge(reader: ByteReader): boolean {
    const slots: { readonly replica: string; readonly counts: Counts }[] = []
    const transfers: { readonly transfer: Transfer; readonly into: Counts }[] = []
    for (let kind = reader.byte(); kind !== END; kind = reader.byte()) {
      if (kind === SLOT) {
        slots.push({ replica: readReplicaId(reader), counts: this.#readCounts(reader) })
      } else if (kind === TRANSFER) {
        const [from, to] = [readReplicaId(reader), readReplicaId(reader)]
        if (from === to) throw malformed('a transfer to oneself')
        const transfer = { from, to, ...this.#readCounts(reader) }
        const into = this.#readCounts(reader)
        if (into.up < transfer.up || into.down < transfer.down) throw malformed('more was taken')
        transfers.push({ transfer, into })
      } else throw malformed(`unknown entry kind ${kind}`)
    }
    if (slots.length > 1 && new Set(slots.map(replicaOf)).size < slots.length)
      throw malformed('duplicate slot')
    const before = this.changes
    for (const { transfer, into } of transfers) {
      this.#learn(transfer)
      this.#mergeSlot(transfer.to, into)
    }
    for (const { replica, counts } of slots) this.#mergeSlot(replica, counts)
    return this.changes > before
  }

  *changedSince(since: number): Iterable<string> {
    for (let slot = this.index.firstAfter(since); slot !== undefined; slot = slot.newer) {
      yield writerOf(slot.replica)
    }
  }

  includes(other: this): boolean {
    for (const { replica, up, down } of other.index.all()) {
      const mine = this.#slot(replica) ?? NOTHING
      if (up > mine.up || down > mine.down) return false
    }
    return (other.#transfers?.all ?? []).every((theirs) => {
      const mine = this.#transfers?.find(theirs.from, theirs.to) ?? NOTHING
      return theirs.up <= mine.up && theirs.down <= mine.down
    })
  }

  /** Returns `value`. */
  toJSON(): number {
    return this.value
  }

  /** See `Crdt.activeReplicas`. */
  activeReplicas(): readonly string[] {
    // Pruning calls this for every counter in one turn, so it avoids an iterator and, mostly, a set.
    const active: string[] = []
    for (let slot = this.index.firstAfter(0); slot !== undefined; slot = slot.newer) {
      const { up, down } = this.#left(slot)
      if (up + down > 0) active.push(writerOf(slot.replica))
    }
    return active.length > 1 ? [...new Set(active)] : active
  }

  /** See `Crdt.prune`. */
  prune(gone: string, into: string): boolean {
    return into === this.#replica && this.#takeOver(gone, into)
  }

  #takeOver(gone: string, to: string): boolean {
    const before = this.changes
    for (const from of gone === this.#replica ? [] : slotsOf(gone)) {
      const slot = this.#slot(from)
      const { up, down } = slot === undefined ? NOTHING : this.#left(slot)
      if (up === 0 && down === 0) continue
      const taken = this.#transfers?.find(from, to) ?? NOTHING
      this.#learn({ from, to, up: taken.up + up, down: taken.down + down })
      this.#add(this.#slot(to), to, up, down)
    }
    return this.changes > before
  }

  /** See `Crdt.forget`. */
  forget(gone: string): boolean {
    if (this.#transfers === undefined || gone === this.#replica) return false
    return slotsOf(gone).filter((slot) => this.#forget(slot, [])).length > 0
  }

  #dropEarlierLife(isOld: IsOld): boolean {
    const isOldSlot = (slot: string): boolean => isOld(writerOf(slot), '')
    const old = [...this.index.all()].filter(({ replica }) => isOldSlot(replica))
    const ended = (this.#transfers?.all ?? []).filter(
      ({ from, to }) => isOld(writerOf(from), writerOf(to)) || isOldSlot(to),
    )
    if (old.length + ended.length === 0) return false
    for (const transfer of ended) this.#dropTransfer(transfer)
    for (const slot of old) this.#drop(slot)
    for (const slot of this.index.all()) this.index.recount(slot)
    this.#mine = undefined
    this.index.skip()
    return true
  }

  #drop(slot: Slot): void {
    this.#sum -= this.#shareOf(slot.replica)
    this.#slots?.delete(slot.replica)
    this.index.drop(slot)
    this.#sum += this.#shareOf(slot.replica)
  }

  #dropTransfer(transfer: Transfer): void {
    this.#sum -= this.#shareOf(transfer.from)
    this.#transfers?.delete(transfer)
    if (this.#transfers?.isEmpty === true) this.#transfers = undefined
    this.#sum += this.#shareOf(transfer.from)
  }

  #forget(gone: string, after: readonly string[]): boolean {
    // First forget the replicas that `gone` took over, because their transfers refer to it.
    for (const { from } of this.#transfers?.to(gone) ?? []) {
      if (!after.includes(from)) this.#forget(from, [...after, gone])
    }
    if (this.#transfers === undefined || this.#transfers.to(gone).length > 0) return false
    const slot = this.#slot(gone)
    const taken = this.#transfers.from(gone)
    const [only] = taken
    if (writerOf(gone) === this.#replica || only === undefined || taken.length > 1) return false
    // The slot is missing if a peer resent the transfer after this replica dropped both.
    const { up, down } = slot ?? only
    // Keep the slot only if it exceeds the transfer. A lagging slot is outside the digest, so anti-entropy would never
    // update it.
    if (only.up < up || only.down < down) return false
    this.#dropTransfer(only)
    if (slot !== undefined) this.#drop(slot)
    return true
  }

  #mergeSlot(replica: string, counts: Counts): void {
    const slot = this.#slotOf(replica)
    const { up, down } = larger(counts, slot)
    if (up > slot.up || down > slot.down) this.#raise(slot, up, down)
  }

  #raise(slot: Slot, up: number, down: number): void {
    const before = this.#share(slot.replica, slot)
    slot.up = up
    slot.down = down
    this.index.touch(slot)
    this.#sum += this.#share(slot.replica, slot) - before
  }

  #learn(transfer: Transfer): void {
    const known = this.#transfers?.find(transfer.from, transfer.to)
    if (known !== undefined && transfer.up <= known.up && transfer.down <= known.down) return
    const before = this.#shareOf(transfer.from)
    if (known === undefined) (this.#transfers ??= new Transfers()).add({ ...transfer })
    else Object.assign(known, larger(known, transfer))
    this.#sum += this.#shareOf(transfer.from) - before
    const from = this.#slot(transfer.from)
    if (from !== undefined) this.index.touch(from)
    this.index.touch(this.#slotOf(transfer.to))
  }

  #shareOf(replica: string): number {
    return this.#share(replica, this.#slot(replica) ?? NOTHING)
  }

  /**
   * Returns a slot's contribution to the value: its counts, or a larger transfer that arrived first, minus all
   * transfers from it. If two replicas took the same counts, a negative result cancels the duplicate.
   */
  #share(replica: string, slot: Counts): number {
    if (this.#transfers === undefined) return slot.up - slot.down
    const taken = this.#transfers.from(replica)
    const { up, down } = taken.reduce(larger, slot)
    return taken.reduce((share, each) => share - (each.up - each.down), up - down)
  }

  /** Returns the slot's counts that have not been transferred. */
  #left(slot: Slot): Counts {
    const transfers = this.#transfers?.from(slot.replica)
    if (transfers === undefined || transfers.length === 0) return slot
    const once = transfers.reduce(larger, NOTHING)
    return { up: Math.max(0, slot.up - once.up), down: Math.max(0, slot.down - once.down) }
  }

  protected get slots(): Map<string, Slot> {
    return (this.#slots ??= new Map(Array.from(this.index.all(), (slot) => [slot.replica, slot])))
  }

  #slot(replica: string): Slot | undefined {
    if (this.#slots !== undefined) return this.#slots.get(replica)
    const only = this.index.firstAfter(0)
    return only?.replica === replica ? only : undefined
  }

  /** Finds or creates a slot. The caller must index a new one. */
  #slotOf(replica: string): Slot {
    let slot = this.#slot(replica)
    if (slot === undefined) {
      slot = new Slot(replica)
      if (this.changes > 0 || this.#slots !== undefined) this.slots.set(replica, slot)
    }
    return slot
  }

  #write(writer: ByteWriter, slot: Counts & { readonly replica: string }): void {
    writer.byte(SLOT)
    writer.string(slot.replica)
    this.#writeCounts(writer, slot)
  }

  /** Writes each transfer with its recipient's totals, because peers must merge both together. */
  #writeTransfers(writer: ByteWriter, transfers: readonly Transfer[] = NO_TRANSFERS): void {
    for (const transfer of transfers) {
      writer.byte(TRANSFER)
      writer.string(transfer.from)
      writer.string(transfer.to)
      this.#writeCounts(writer, transfer)
      this.#writeCounts(writer, this.#slotOf(transfer.to))
    }
    writer.byte(END)
  }

  #writeCounts(writer: ByteWriter, { up, down }: Counts): void {
    writer.uint(up)
    if (this.#isSigned) writer.uint(down)
  }

  #readCounts(reader: ByteReader): Counts {
    const counts = { up: reader.uint(), down: this.#isSigned ? reader.uint() : 0 }
    if (counts.up === 0 && counts.down === 0) throw malformed('an entry without a count')
    return counts
  }
}

/** One replica's totals in a counter. */
export interface Counts {
  /** The sum of the replica's increments. */
  readonly up: number
  /** The sum of the replica's decrements. */
  readonly down: number
  /**
   * The part of `up` and `down` that a node stores separately after taking over more than six replicas. Pass it to
   * `mergeCounts`, or a later state merge counts it twice.
   */
  readonly estate?: Counts
}

class Slot implements Tracked<Slot> {
  change = 0
  older: Slot | undefined
  newer: Slot | undefined
  hashHigh = 0
  hashLow = 0
  readonly replica: string
  up = 0
  down = 0

  constructor(replica: string) {
    this.replica = replica
  }
}

function replicaOf({ replica }: Pick<Slot, 'replica'>): string {
  return replica
}

function slotsOf(replica: string): readonly string[] {
  return [replica, replica + ESTATE]
}

function writerOf(slot: string): string {
  return slot.endsWith(ESTATE) ? slot.slice(0, -ESTATE.length) : slot
}

/** Returns how far `count` exceeds `held`. An invalid count is returned unchanged. */
function beyond(count: number, held: number): number {
  return Number.isSafeInteger(count) && count > 0 ? Math.max(0, count - held) : count
}

function larger(a: Counts, b: Counts): Counts {
  return { up: Math.max(a.up, b.up), down: Math.max(a.down, b.down) }
}

const NOTHING: Counts = { up: 0, down: 0 }
const NO_TRANSFERS: readonly Transfer[] = []
/** The id suffix of a node's second slot, which holds counts taken over from stopped replicas. */
const ESTATE = '+estate'
/** How many takeovers go into a node's own slot: enough for two deploys of three nodes. */
const OWN_TRANSFERS_MAX = 6
const END = 0
const SLOT = 1
const TRANSFER = 2
