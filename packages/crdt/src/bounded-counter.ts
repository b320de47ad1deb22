import type { Crdt, Digest, RecordSample, Replica } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { ChangeIndex, type Tracked } from './internal/change-index.ts'
import { compareByContent } from './internal/content.ts'
import type { IsOld } from './internal/slot-counter.ts'
import { ReplicaNamesReader, ReplicaNamesWriter } from './internal/stamp-wire.ts'
import type { ByteReader } from './wire/byte-reader.ts'
import type { ByteWriter } from './wire/byte-writer.ts'
import { malformed } from './wire/wire-error.ts'

/** How often `grant` was called on this replica. The replicator learns from it that the node passes rights on. */
export let grantCallsOf: (counter: BoundedCounter) => number
export let dropEarlierSums: (counter: BoundedCounter, isOld: IsOld) => boolean

/** A counter as readers see it. */
export interface ReadonlyBoundedCounter {
  /** What is left, as far as it is known here; never below 0. */
  readonly value: number
  /** How much of it this replica may take away without asking anybody. */
  readonly rights: number
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** How much a replica may take away, as far as it is known here. */
  rightsOf(replica: string): number
  /** The value. */
  toJSON(): number
}

/**
 * A counter that never goes below 0, whatever happens to the network: a stock, a budget, seats. The right
 * to take away is divided among the replicas. Who counts up gets the right to take as much away again;
 * who has none left asks others for some of theirs. For another bound than 0, count the distance to it.
 *
 * Each replica writes only its own cells, and they only grow, so it always knows all it has spent and
 * given away; what it does not know yet can only be more than it thinks it has.
 * Source: bounded counters (Balegas et al.: "Extending eventually consistent cloud databases for
 * enforcing numeric invariants", 2015); escrow (O'Neil, 1986).
 */
export class BoundedCounter implements Crdt, ReadonlyBoundedCounter {
  /** What nodes call the type. */
  static readonly typeName = 'BoundedCounter'
  readonly #replica: string
  readonly #cells = new Map<string, Cell>()
  /** Of each replica: what it may take away. May be below 0 where not all is known. */
  readonly #rights = new Map<string, number>()
  readonly #index = new ChangeIndex<Cell>((cell, hash) => {
    hash.number(cell.kind).text(cell.replica).text(cell.other).number(cell.amount)
    return true
  })
  #left = 0
  #grantCalls = 0

  static {
    grantCallsOf = (counter) => counter.#grantCalls
    dropEarlierSums = (counter, isOld) => counter.#dropEarlierLife(isOld)
  }

  private constructor(replica: Replica) {
    compareByContent(this)
    this.#replica = replica.id
  }

  /** A counter at 0; `replica` writes to it. */
  static create(replica: Replica): BoundedCounter {
    return new BoundedCounter(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return BoundedCounter.typeName
  }

  get value(): number {
    return Math.max(0, this.#left)
  }

  get rights(): number {
    return this.rightsOf(this.#replica)
  }

  get changes(): number {
    return this.#index.changes
  }

  get digest(): Digest {
    return this.#index.digest
  }

  rightsOf(replica: string): number {
    return Math.max(0, this.#rights.get(replica) ?? 0)
  }

  /** Adds `by`, an integer of at least 0, and with it the right to take it away. Throws `INVALID_INCREMENT`. */
  increment(by = 1): void {
    this.#write(ADDED, this.#replica, '', by)
  }

  /**
   * Takes away `by`, an integer of at least 0, if this replica has the right to. False when it has not, and
   * nothing changed: `request` asks for more. Throws `INVALID_INCREMENT` for what is no such integer.
   */
  decrement(by = 1): boolean {
    return this.#spend(TAKEN, '', by)
  }

  /** Gives another replica the right to take away `amount`. False when this one does not have that much. */
  transfer(to: string, amount: number): boolean {
    return to !== this.#replica && this.#spend(GIVEN, to, amount)
  }

  /**
   * Asks others for the right to take away `amount` more: those who have most, as far as it is known
   * here. They give it with `grant`. Asking again before an answer came does not ask for more. Returns
   * how much was asked for: less than `amount` when there is not as much. Replicas for which `isPreferred`
   * holds are asked first.
   */
  request(amount = 1, isPreferred?: (replica: string) => boolean): number {
    const others = [...this.#rights].filter(([replica]) => replica !== this.#replica)
    const rank = (replica: string): number => (isPreferred?.(replica) ? 0 : 1)
    others.sort((a, b) => rank(a[0]) - rank(b[0]) || b[1] - a[1] || (a[0] < b[0] ? -1 : 1))
    let asked = 0
    for (const [replica, rights] of others) {
      const part = Math.min(rights, amount - asked)
      if (part <= 0) break
      asked += part
      const missing = part - this.#outstanding(this.#replica, replica)
      if (missing > 0) this.#write(ASKED, this.#replica, replica, missing)
    }
    return asked
  }

  /** Gives others what they have asked this replica for, as far as it has it. Returns how much. */
  grant(): number {
    this.#grantCalls++
    const before = this.rights
    for (const { kind, replica, other } of this.#cells.values()) {
      if (kind !== ASKED || other !== this.#replica) continue
      const amount = Math.min(this.#outstanding(replica, other), this.rights)
      if (amount > 0) this.transfer(replica, amount)
    }
    return before - this.rights
  }

  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number {
    const names = new ReplicaNamesWriter()
    const reached = this.#index.writeAfter(writer, since, bytesMax, (cell) =>
      writeCell(writer, names, cell),
    )
    writer.byte(END)
    return reached
  }

  writeState(writer: ByteWriter): void {
    const names = new ReplicaNamesWriter()
    const cells = [...this.#cells].sort(([a], [b]) => (a < b ? -1 : 1))
    for (const [, cell] of cells) writeCell(writer, names, cell)
    writer.byte(END)
  }

  merge(reader: ByteReader): boolean {
    const names = new ReplicaNamesReader()
    const cells: Cell[] = []
    for (let kind = reader.byte(); kind !== END; kind = reader.byte()) {
      if (kind > ASKED) throw malformed(`unknown cell kind ${kind}`)
      const replica = names.read(reader)
      const other = hasOther(kind) ? names.read(reader) : ''
      if (other === replica) throw malformed('a replica that gives to itself')
      const cell = new Cell(kind, replica, other)
      cell.amount = reader.uint()
      if (cell.amount === 0) throw malformed('a cell without an amount')
      cells.push(cell)
    }
    const before = this.changes
    for (const { kind, replica, other, amount } of cells) this.#raise(kind, replica, other, amount)
    return this.changes > before
  }

  /** Replicas that have counted, given or asked after number `since`; some may come twice. */
  *changedSince(since: number): Generator<string> {
    for (let cell = this.#index.firstAfter(since); cell !== undefined; cell = cell.newer) {
      yield cell.replica
    }
  }

  includes(other: BoundedCounter): boolean {
    for (const [key, { amount }] of other.#cells) {
      if (amount > (this.#cells.get(key)?.amount ?? 0)) return false
    }
    return true
  }

  /**
   * Gives `into` the rights of a replica that is gone. Only for one that is certain to have stopped, and
   * whose changes have spread: what it took away unseen would be taken away twice.
   */
  prune(gone: string, into: string): boolean {
    if (into !== this.#replica || gone === into) return false
    const before = this.changes
    // A replica is overdrawn if a stored copy returns with a sale or transfer that its takeover had missed.
    // The surplus goes back to it, so that the rights add up to the value again.
    for (const [debtor, balance] of this.#rights) {
      const payer = debtor === gone ? into : gone
      if (balance < 0) this.#write(GIVEN, payer, debtor, Math.min(-balance, this.rightsOf(payer)))
    }
    this.#write(GIVEN, gone, into, this.rightsOf(gone))
    return this.changes > before
  }

  #dropEarlierLife(isOld: IsOld): boolean {
    const old = [...this.#cells].filter(([, { replica, other }]) => isOld(replica, other))
    for (const [key, cell] of old) {
      this.#cells.delete(key)
      this.#index.drop(cell)
      this.#book(cell, -cell.amount)
    }
    if (old.length > 0) this.#index.skip()
    return old.length > 0
  }

  /** The replicas that gave rights to this one and have used more than they had, each with its deficit. */
  *overdrafts(): Generator<readonly [replica: string, amount: number]> {
    for (const [giver, balance] of this.#rights)
      if (balance < 0 && this.#amountOf(GIVEN, giver, this.#replica) > 0) yield [giver, -balance]
  }

  /** The replicas that hold or owe rights, or may still be granted some. */
  activeReplicas(): readonly string[] {
    const active = new Set<string>()
    for (const [replica, balance] of this.#rights) if (balance !== 0) active.add(replica)
    for (const { kind, replica, other } of this.#cells.values())
      if (kind === ASKED && this.#outstanding(replica, other) > 0) active.add(replica)
    return [...active]
  }

  sample(): RecordSample {
    return this.#index.sample(700, 200)
  }

  toJSON(): number {
    return this.value
  }

  #spend(kind: number, other: string, amount: number): boolean {
    if (amount > this.rights) {
      if (!Number.isSafeInteger(amount)) throw notAnAmount(amount)
      return false
    }
    this.#write(kind, this.#replica, other, amount)
    return true
  }

  #write(kind: number, replica: string, other: string, by: number): void {
    const amount = this.#amountOf(kind, replica, other) + by
    if (!(by >= 0 && Number.isSafeInteger(by) && Number.isSafeInteger(amount)))
      throw notAnAmount(by)
    if (by > 0) this.#raise(kind, replica, other, amount)
  }

  #raise(kind: number, replica: string, other: string, amount: number): void {
    const key = keyOf(kind, replica, other)
    let cell = this.#cells.get(key)
    if (cell === undefined) {
      cell = new Cell(kind, replica, other)
      this.#cells.set(key, cell)
    } else if (cell.amount >= amount) return
    this.#book(cell, amount - cell.amount)
    cell.amount = amount
    this.#index.touch(cell)
  }

  #book({ kind, replica, other }: Cell, by: number): void {
    if (kind === ASKED) return
    if (kind === ADDED) this.#left += by
    if (kind === TAKEN) this.#left -= by
    this.#addRights(replica, kind === ADDED ? by : -by)
    if (kind === GIVEN) this.#addRights(other, by)
  }

  #addRights(replica: string, by: number): void {
    this.#rights.set(replica, (this.#rights.get(replica) ?? 0) + by)
  }

  /** What `from` was asked for by `by` and has not given yet. */
  #outstanding(by: string, from: string): number {
    return this.#amountOf(ASKED, by, from) - this.#amountOf(GIVEN, from, by)
  }

  #amountOf(kind: number, replica: string, other: string): number {
    return this.#cells.get(keyOf(kind, replica, other))?.amount ?? 0
  }
}

/** One sum that only grows: what `replica` has added, taken away, given to `other`, or asked of it. */
class Cell implements Tracked<Cell> {
  change = 0
  older: Cell | undefined
  newer: Cell | undefined
  hashHigh = 0
  hashLow = 0
  readonly kind: number
  readonly replica: string
  readonly other: string
  amount = 0

  constructor(kind: number, replica: string, other: string) {
    this.kind = kind
    this.replica = replica
    this.other = other
  }
}

function keyOf(kind: number, replica: string, other: string): string {
  return `${kind}${replica.length}:${replica}${other}`
}

function writeCell(writer: ByteWriter, names: ReplicaNamesWriter, cell: Cell): void {
  writer.byte(cell.kind)
  names.write(writer, cell.replica)
  if (hasOther(cell.kind)) names.write(writer, cell.other)
  writer.uint(cell.amount)
}

function hasOther(kind: number): boolean {
  return kind === GIVEN || kind === ASKED
}

function notAnAmount(amount: number): CrdtError {
  return new CrdtError(
    'INVALID_INCREMENT',
    `a counter amount must be an integer >= 0 that keeps the replica's total within 2^53 - 1, got ${amount}`,
  )
}

const END = 0
const ADDED = 1
const TAKEN = 2
const GIVEN = 3
const ASKED = 4
