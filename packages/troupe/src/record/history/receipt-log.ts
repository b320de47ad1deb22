import type { Encoded, Stored, Write } from '@troupe/persistence'
import { sizeOf } from '../protocol.ts'
import { parseBytes, toBytes } from '../record.ts'
import { expiryOf, isLive, type Receipt } from './receipt.ts'

/**
 * Receipts stored as events, and all held in memory (format 1). Pure. A write appends new receipts and drops the oldest
 * events whose receipts have expired, so its cost does not usually depend on the log's size. One long-lived receipt
 * would keep its event and all later events from being dropped. So whenever the log doubles in length, writes gradually
 * copy the live receipts to the log's end.
 */
export class ReceiptLog {
  bytes = 0
  /** No receipt in memory expires before this time. */
  earliest: number = Infinity
  readonly #receipts = new Map<string, Receipt>()
  /** The receipts of each stored event, by revision, oldest first. */
  readonly #events = new Map<number, readonly Receipt[]>()
  readonly #unwritten = new Map<string, Receipt>()
  /** The number of receipts in `#events`, including expired and replaced ones. */
  #length = 0
  #compactedLength: number
  #compactUpTo = 0
  #isSwept = false

  constructor(events: readonly Stored[], now: number) {
    for (const { revision, bytes } of events) {
      const receipts = parseBytes(bytes) as Receipt[]
      this.#events.set(revision, receipts)
      this.#length += receipts.length
      for (const receipt of receipts) this.#set(receipt)
    }
    this.#findEarliest()
    this.dropExpired(now)
    this.#compactedLength = this.#receipts.size
  }

  get isEmpty(): boolean {
    return this.#events.size === 0
  }

  get size(): number {
    return this.#receipts.size
  }

  find(id: string, now: number): Receipt | undefined {
    const receipt = this.#receipts.get(id)
    return isLive(receipt, now) ? receipt : undefined
  }

  add(receipt: Receipt): void {
    this.#set(receipt)
    this.#unwritten.set(receipt.id, receipt)
    this.earliest = Math.min(this.earliest, expiryOf(receipt))
  }

  /** Drops expired receipts from memory. The store is not changed. */
  dropExpired(now: number): void {
    for (const receipt of this.#receipts.values()) this.#keep(receipt, now)
  }

  /**
   * Makes the next write erase expired receipts (see `REWRITE_BYTES_MAX`). Replaces each receipt whose `checkAt` has
   * passed with the result of `renew`.
   */
  sweep(now: number, renew: (held: Receipt) => Receipt): void {
    this.dropExpired(now)
    for (const receipt of this.#receipts.values()) {
      if (expiryOf(receipt) < now) this.add(renew(receipt))
    }
    this.#findEarliest()
    this.#isSwept = true
  }

  write(revision: number, now: number): Pick<Write, 'events' | 'forgetUpTo'> {
    const appended = [...this.#unwritten.values()].filter((each) => this.#keep(each, now))
    this.#unwritten.clear()
    const rewrites = this.#isSwept && this.bytes <= REWRITE_BYTES_MAX
    const hasDoubled = this.#length > 2 * this.#compactedLength + EVENT_RECEIPTS
    if (rewrites || (this.#compactUpTo === 0 && hasDoubled)) this.#compactUpTo = revision
    let forgetUpTo = 0
    let budget = this.#isSwept ? Infinity : 4 * (appended.length + 1)
    this.#isSwept = false
    for (const [at, receipts] of this.#events) {
      if (this.#compactUpTo > 0 && at > this.#compactUpTo) this.#endCompaction()
      if (budget <= 0 || appended.length > COPIES_MAX) break
      const live = receipts.filter((receipt) => this.#keep(receipt, now))
      if (live.length > 0 && this.#compactUpTo === 0) break
      appended.push(...live)
      this.#events.delete(at)
      this.#length -= receipts.length
      budget -= receipts.length
      forgetUpTo = at
    }
    const isCompacted = this.#events.size === 0
    const events: Encoded[] = []
    for (let i = 0; i < appended.length; i += EVENT_RECEIPTS) {
      const receipts = appended.slice(i, i + EVENT_RECEIPTS)
      events.push({ bytes: toBytes(receipts), version: 1 })
      this.#events.set(revision + events.length, receipts)
    }
    this.#length += appended.length
    if (isCompacted) this.#endCompaction()
    return { events, forgetUpTo }
  }

  #endCompaction(): void {
    this.#compactUpTo = 0
    this.#compactedLength = this.#length
  }

  #set(receipt: Receipt): void {
    const before = this.#receipts.get(receipt.id)
    this.bytes += bytesOf(receipt) - (before === undefined ? 0 : bytesOf(before))
    this.#receipts.set(receipt.id, receipt)
  }

  #keep(receipt: Receipt, now: number): boolean {
    const { id } = receipt
    if (this.#receipts.get(id) !== receipt) return false
    const bytes = bytesOf(receipt)
    if (isLive(receipt, now)) return true
    this.#receipts.delete(id)
    this.bytes -= bytes
    return false
  }

  #findEarliest(): void {
    this.earliest = Infinity
    for (const receipt of this.#receipts.values())
      this.earliest = Math.min(this.earliest, expiryOf(receipt))
  }
}

export function bytesOf({ id, value }: Receipt): number {
  return id.length + sizeOf(value) + 40
}

const EVENT_RECEIPTS = 32
/**
 * A sweep rewrites the whole log if the log is at most this size. From a larger log, it drops only the oldest expired
 * events.
 */
const REWRITE_BYTES_MAX = 1024 * 1024
/** Limits the receipts copied per write. It is high enough for one write to copy a whole log of `REWRITE_BYTES_MAX`. */
const COPIES_MAX = 30_000
