import type { Crdt, Replica } from '../crdt.ts'
import { CrdtError } from '../errors.ts'
import { ByteReader } from '../wire/byte-reader.ts'
import { ByteWriter } from '../wire/byte-writer.ts'
import { malformed } from '../wire/wire-error.ts'
import { Indexed } from './indexed.ts'
import { ChangeIndex, type Tracked } from './change-index.ts'
import { readReplicaId } from './stamp-wire.ts'

/** Gets the replica that wrote a total, and the one that it gave to, asked or was taken over by, or ''. */
export type IsOld = (writer: string, taker: string) => boolean

export let dropEarlierCounts: (counter: SlotCounter, isOld: IsOld) => boolean

/** Which counts a slot has: only `up`, or `up` and `down`. */
export type SlotKind = 'Grows' | 'GrowsAndShrinks'

/**
 * What each replica has counted up and down. Only a replica itself raises its slot, so the larger count
 * is the later one, and merging keeps it.
 *
 * A replica that is gone for good can be forgotten in two steps. One of the others takes over its
 * counts: it raises its own slot, and a `Transfer` says what it took from whom, so that nothing counts
 * twice. Transfers travel with every delta, so that whoever sees their effect knows of them. Once
 * everybody has it, slot and transfer say nothing more, and can be dropped.
 */
export abstract class SlotCounter extends Indexed<Slot> implements Crdt {
  abstract readonly typeName: string
  readonly #replica: string
  readonly #isSigned: boolean
  /** Many counters have one slot, and a Map would take a fifth of their memory. */
  #slots: Map<string, Slot> | undefined
  #mine: Slot | undefined
  protected readonly index: ChangeIndex<Slot> = new ChangeIndex<Slot>((slot, hash) => {
    const left = this.#left(slot)
    // What has been taken over completely is as good as forgotten.
    if (left.up === 0 && left.down === 0 && this.#hasTransfersFrom(slot.replica)) return false
    hash.text(slot.replica).number(slot.up).number(slot.down)
    return true
  }, replicaOf)
  #transfers: Transfer[] = []
  #sum = 0
  /** What transfers make count twice. */
  #doubled = 0

  static {
    dropEarlierCounts = (counter, isOld) => counter.#dropEarlierLife(isOld)
  }

  protected constructor(replica: Replica, kind: SlotKind) {
    super()
    this.#replica = replica.id
    this.#isSigned = kind === 'GrowsAndShrinks'
  }

  /** What all replicas have counted; exact up to 2^53 - 1. */
  get value(): number {
    return this.#sum - this.#doubled
  }

  /** Raises this replica's slot. Throws `INVALID_INCREMENT` unless `up` and `down` are whole and at least 0. */
  protected add(up: number, down: number): void {
    const mine = (this.#mine ??= this.#slot(this.#replica))
    const [sumUp, sumDown] = [(mine?.up ?? 0) + up, (mine?.down ?? 0) + down]
    if (!(up >= 0 && down >= 0 && Number.isSafeInteger(sumUp) && Number.isSafeInteger(sumDown))) {
      throw new CrdtError(
        'INVALID_INCREMENT',
        `a counter amount must be an integer >= 0 that keeps the replica's total within 2^53 - 1, got ${up + down}`,
      )
    }
    if (up + down === 0) return
    this.#raise(mine ?? this.#slotOf(this.#replica), sumUp, sumDown)
  }

  /** The slot of one replica; zeros if it has none. */
  countsOf(replica: string): Counts {
    const { up, down } = this.#slot(replica) ?? NOTHING
    return { up, down }
  }

  /** Merges the slot of one replica and no other. True if it grew. Throws a `WireError` for an invalid id or count. */
  mergeCounts(replica: string, counts: Counts): boolean {
    if (counts.up === 0 && counts.down === 0) return false
    if (counts.down !== 0 && !this.#isSigned) throw malformed('a GCounter cannot count down')
    // Through the wire format, so that only a slot that other replicas accept gets in.
    const writer = new ByteWriter()
    this.#write(writer, { ...counts, replica })
    writer.byte(END)
    return this.merge(new ByteReader(writer.finish()))
  }

  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number {
    const reached = this.index.writeAfter(writer, since, bytesMax, (slot) =>
      this.#write(writer, slot),
    )
    this.#writeTransfers(writer)
    return reached
  }

  writeState(writer: ByteWriter): void {
    const slots = [...this.index.all()].sort((a, b) => (a.replica < b.replica ? -1 : 1))
    for (const slot of slots) this.#write(writer, slot)
    this.#writeTransfers(writer)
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
      yield slot.replica
    }
  }

  includes(other: this): boolean {
    for (const { replica, up, down } of other.index.all()) {
      const mine = this.#slot(replica) ?? NOTHING
      if (up > mine.up || down > mine.down) return false
    }
    return other.#transfers.every((theirs) => {
      const mine = this.#find(theirs) ?? NOTHING
      return theirs.up <= mine.up && theirs.down <= mine.down
    })
  }

  /** The value. */
  toJSON(): number {
    return this.value
  }

  /** See `Crdt.activeReplicas`. */
  activeReplicas(): readonly string[] {
    const active: string[] = []
    for (const slot of this.index.all()) {
      const { up, down } = this.#left(slot)
      if (up + down > 0) active.push(slot.replica)
    }
    return active
  }

  /** See `Crdt.prune`. */
  prune(gone: string, into: string): boolean {
    const slot = this.#slot(gone)
    if (into !== this.#replica || gone === into || slot === undefined) return false
    const { up, down } = this.#left(slot)
    if (up === 0 && down === 0) return false
    const taken = this.#find({ from: gone, to: into }) ?? NOTHING
    this.#learn({ from: gone, to: into, up: taken.up + up, down: taken.down + down })
    this.add(up, down)
    return true
  }

  /** See `Crdt.forget`. */
  forget(gone: string): boolean {
    return this.#transfers.length > 0 && this.#forget(gone, [])
  }

  #dropEarlierLife(isOld: IsOld): boolean {
    const old = [...this.index.all()].filter(({ replica }) => isOld(replica, ''))
    const kept = this.#transfers.filter(({ from, to }) => !isOld(from, to) && !isOld(to, ''))
    if (old.length === 0 && kept.length === this.#transfers.length) return false
    for (const slot of old) this.#drop(slot)
    this.#transfers = kept
    for (const slot of this.index.all()) this.index.recount(slot)
    this.#mine = undefined
    this.#recount()
    this.index.skip()
    return true
  }

  #drop(slot: Slot): void {
    this.#slots?.delete(slot.replica)
    this.index.drop(slot)
    this.#sum -= slot.up - slot.down
  }

  #forget(gone: string, after: readonly string[]): boolean {
    // Those whom it had taken over go first: what names it has to go with it.
    for (const { from, to } of this.#transfers) {
      if (to === gone && !after.includes(from)) this.#forget(from, [...after, gone])
    }
    if (this.#transfers.some(({ to }) => to === gone)) return false
    const slot = this.#slot(gone)
    const taken = this.#transfers.filter(({ from }) => from === gone)
    const [only] = taken
    if (gone === this.#replica || only === undefined || taken.length > 1) return false
    // Somebody who forgets later may have told of the transfer once more: then there is no slot.
    const { up, down } = slot ?? only
    // A slot that is behind the transfer is not in the digest, so no repair would bring it up to date.
    if (only.up < up || only.down < down) return false
    this.#transfers = this.#transfers.filter((transfer) => transfer !== only)
    if (slot !== undefined) this.#drop(slot)
    this.#recount()
    return true
  }

  #mergeSlot(replica: string, counts: Counts): void {
    const slot = this.#slotOf(replica)
    const { up, down } = larger(counts, slot)
    if (up > slot.up || down > slot.down) this.#raise(slot, up, down)
  }

  #raise(slot: Slot, up: number, down: number): void {
    this.#sum += up - slot.up - (down - slot.down)
    slot.up = up
    slot.down = down
    this.index.touch(slot)
    if (this.#transfers.length > 0) this.#recount()
  }

  #learn(transfer: Transfer): void {
    const known = this.#find(transfer)
    if (known !== undefined) {
      const { up, down } = larger(known, transfer)
      if (up === known.up && down === known.down) return
      known.up = up
      known.down = down
    } else {
      this.#transfers.push({ ...transfer })
      this.#transfers.sort((a, b) => (a.from + a.to < b.from + b.to ? -1 : 1))
    }
    const from = this.#slot(transfer.from)
    if (from !== undefined) this.index.touch(from)
    this.index.touch(this.#slotOf(transfer.to))
    this.#recount()
  }

  /**
   * Each replica counts once: as much as its slot says, or as much as was taken from it, should that
   * have arrived first. Two that took the same at the same time are noticed here too.
   */
  #recount(): void {
    // In one pass: hundreds may have gone at once, and each of them is told of alone.
    const all = new Map<string, Taken>()
    for (const transfer of this.#transfers) {
      all.set(transfer.from, takenMore(all.get(transfer.from) ?? NONE_TAKEN, transfer))
    }
    this.#doubled = 0
    for (const [from, { once, taken }] of all) {
      const slot = this.#slot(from) ?? NOTHING
      const truly = larger(slot, once)
      this.#doubled += slot.up + taken.up - truly.up - (slot.down + taken.down - truly.down)
    }
  }

  #takenFrom(from: string): Taken {
    let all = NONE_TAKEN
    for (const transfer of this.#transfers) {
      if (transfer.from === from) all = takenMore(all, transfer)
    }
    return all
  }

  /** What nobody has taken over yet. */
  #left(slot: Slot): Counts {
    if (this.#transfers.length === 0) return slot
    const { once } = this.#takenFrom(slot.replica)
    return { up: Math.max(0, slot.up - once.up), down: Math.max(0, slot.down - once.down) }
  }

  #hasTransfersFrom(replica: string): boolean {
    return this.#transfers.some(({ from }) => from === replica)
  }

  #find({ from, to }: { readonly from: string; readonly to: string }): Transfer | undefined {
    return this.#transfers.find((each) => each.from === from && each.to === to)
  }

  protected get slots(): Map<string, Slot> {
    return (this.#slots ??= new Map(Array.from(this.index.all(), (slot) => [slot.replica, slot])))
  }

  #slot(replica: string): Slot | undefined {
    if (this.#slots !== undefined) return this.#slots.get(replica)
    const only = this.index.firstAfter(0)
    return only?.replica === replica ? only : undefined
  }

  /** The caller must put a new slot into the index. */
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

  /** Each with what its taker has counted altogether: neither makes sense without the other. */
  #writeTransfers(writer: ByteWriter): void {
    for (const transfer of this.#transfers) {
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

/** What one replica has counted. */
export interface Counts {
  /** The sum of its increments. */
  readonly up: number
  /** The sum of its decrements. */
  readonly down: number
}

/** What others took over from one replica: as it counts, and added up. */
interface Taken {
  readonly once: Counts
  readonly taken: Counts
}

function takenMore({ once, taken }: Taken, transfer: Transfer): Taken {
  return {
    once: larger(once, transfer),
    taken: { up: taken.up + transfer.up, down: taken.down + transfer.down },
  }
}

/** Of what `from` has counted, `to` has added this much to its own. Only `to` raises it. */
interface Transfer {
  readonly from: string
  readonly to: string
  up: number
  down: number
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

function larger(a: Counts, b: Counts): Counts {
  return { up: Math.max(a.up, b.up), down: Math.max(a.down, b.down) }
}

const NOTHING: Counts = { up: 0, down: 0 }
const NONE_TAKEN: Taken = { once: NOTHING, taken: NOTHING }
const END = 0
const SLOT = 1
const TRANSFER = 2
