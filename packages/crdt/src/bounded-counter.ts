import type { Crdt, Digest, RecordSample, Replica } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { ChangeIndex, type Tracked } from './internal/change-index.ts'
import { compareByContent } from './internal/content.ts'
import type { IsOld } from './internal/slot-counter.ts'
import { ReplicaNamesReader, ReplicaNamesWriter } from './internal/stamp-wire.ts'
import type { ByteReader } from './wire/byte-reader.ts'
import type { ByteWriter } from './wire/byte-writer.ts'
import { malformed } from './wire/wire-error.ts'

/** Counts this replica's `grant` calls, which show the replicator that the node passes rights on. */
export let grantCallsOf: (counter: BoundedCounter) => number
export let dropEarlierSums: (counter: BoundedCounter, isOld: IsOld) => boolean

/** A read-only view of a counter. */
export interface ReadonlyBoundedCounter {
  /** The remaining amount, as known to this replica; never below 0. */
  readonly value: number
  /** The amount that this replica may decrement without requesting more rights. */
  readonly rights: number
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns the amount that `replica` may decrement, as known locally. */
  rightsOf(replica: string): number
  /** Returns `value`. */
  toJSON(): number
}

/**
 * A counter that never goes below 0, even during a partition: for stock, budgets or seats. The *rights* to decrement
 * are divided among the replicas. A replica gains rights by incrementing, or by requesting them from others. For a
 * bound other than 0, count the distance to it.
 *
 * Each replica writes only its own totals, which only grow. It therefore knows all its spending, and unseen updates can
 * only add to its rights.
 * Source: bounded counters (Balegas et al.: "Extending eventually consistent cloud databases for enforcing numeric
 * invariants", 2015); escrow (O'Neil, 1986).
 */
export class BoundedCounter implements Crdt, ReadonlyBoundedCounter {
  /** The type's name in messages and stores. */
  static readonly typeName = 'BoundedCounter'
  readonly #replica: string
  readonly #cells = new Map<string, Cell>()
  /** The amount that each replica may decrement. Can be negative while updates are missing. */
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

  /** Creates a counter at 0 for `replica`. */
  static create(replica: Replica): BoundedCounter {
    return new BoundedCounter(replica)
  }

  /** The type's name in messages and stores. */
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

  /**
   * Adds `by` to the counter and this replica's rights. Throws `INVALID_INCREMENT` unless it is a non-negative integer.
   */
  increment(by = 1): void {
    this.#write(ADDED, this.#replica, '', by)
  }

  /**
   * Subtracts `by`, or returns false if this replica has too few rights; `request` obtains more. Throws
   * `INVALID_INCREMENT` unless `by` is a non-negative integer.
   */
  decrement(by = 1): boolean {
    return this.#spend(TAKEN, '', by)
  }

  /** Transfers `amount` decrement rights to another replica. Returns false if this replica has too few. */
  transfer(to: string, amount: number): boolean {
    return to !== this.#replica && this.#spend(GIVEN, to, amount)
  }

  /**
   * Requests `amount` more rights from other replicas, which respond with `grant`. Replicas that match `isPreferred`
   * come first, then those with the most known rights. Repeating a pending request does not increase it. Returns the
   * amount requested, which is lower if the others hold too little.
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

  /** Transfers the rights that other replicas have requested, while any are left. Returns the amount transferred. */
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

  /** Yields the replicas that counted, transferred or requested after change `since`, possibly with duplicates. */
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
   * Transfers the rights of `gone` to `into`. `gone` must have stopped and its changes must have replicated, or rights
   * could be spent twice.
   */
  prune(gone: string, into: string): boolean {
    if (into !== this.#replica || gone === into) return false
    const before = this.changes
    // A replica is overdrawn if a restored copy reveals spending that was unknown when it was pruned. Repay the
    // deficit, so that the rights add up to the value again.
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

  /** Yields each replica that gave rights to this one and has overspent, with its deficit. */
  *overdrafts(): Generator<readonly [replica: string, amount: number]> {
    for (const [giver, balance] of this.#rights)
      if (balance < 0 && this.#amountOf(GIVEN, giver, this.#replica) > 0) yield [giver, -balance]
  }

  /** Returns the replicas that hold or owe rights, or may still be granted some. */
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

  /** Returns the rights that `by` has requested and `from` has not yet granted. */
  #outstanding(by: string, from: string): number {
    return this.#amountOf(ASKED, by, from) - this.#amountOf(GIVEN, from, by)
  }

  #amountOf(kind: number, replica: string, other: string): number {
    return this.#cells.get(keyOf(kind, replica, other))?.amount ?? 0
  }
}

/**
 * A grow-only total of the amount that `replica` has added, subtracted, given to `other`, or requested from `other`.
 */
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
