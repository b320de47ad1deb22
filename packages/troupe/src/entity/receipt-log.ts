import type { Encoded, Stored, Write } from '@troupe/persistence'
import { type CallKey, type StoredOutcome, UNTIL_RELEASED } from './protocol.ts'
import { parseBytes } from './record.ts'

export interface Receipt extends CallKey {
  readonly value: StoredOutcome
}

/**
 * The results of calls with a key: idempotency keys, sends, nested calls and HTTP calls. Pure.
 *
 * A write appends its new receipts as events and drops expired events from the front, so its cost does
 * not depend on how many are remembered. A long-lived receipt would block the front. So each time the
 * log has doubled, the following writes copy the live receipts to the end, a few at a time.
 */
export class ReceiptLog {
  readonly #receipts = new Map<string, Receipt>()
  /** By revision, oldest first. */
  readonly #events = new Map<number, readonly Receipt[]>()
  #unwritten: Receipt[] = []
  /** Receipts in `#events`, including expired and replaced ones. */
  #length = 0
  #compactedLength: number
  #compactUpTo = 0
  #sweptAt = 0

  constructor(events: readonly Stored[], now: number) {
    for (const { revision, bytes } of events) {
      const receipts = parseBytes(bytes) as Receipt[]
      this.#events.set(revision, receipts)
      this.#length += receipts.length
      for (const receipt of receipts) this.#receipts.set(receipt.id, receipt)
    }
    this.#sweep(now)
    this.#compactedLength = this.#receipts.size
  }

  get isEmpty(): boolean {
    return this.#events.size === 0
  }

  find(id: string, now: number): Receipt | undefined {
    const receipt = this.#receipts.get(id)
    return receipt !== undefined && receipt.until >= now ? receipt : undefined
  }

  hasRoom(now: number): boolean {
    if (this.#receipts.size >= RECEIPTS_MAX && now - this.#sweptAt > 1_000) this.#sweep(now)
    return this.#receipts.size < RECEIPTS_MAX
  }

  add(receipt: Receipt): void {
    this.#receipts.set(receipt.id, receipt)
    this.#unwritten.push(receipt)
  }

  /** Lets the receipt of a send expire once no attempt can be in flight. False if there is none. */
  release(id: string, now: number): boolean {
    const receipt = this.#receipts.get(id)
    if (receipt?.until !== UNTIL_RELEASED) return false
    this.add({ ...receipt, until: now + RELEASED_MS })
    return true
  }

  /** When the last receipt expires. */
  lastExpiry(): number {
    let last = 0
    for (const { until } of this.#receipts.values()) last = Math.max(last, until)
    return last
  }

  /** The log's part of the write that follows `revision`. */
  write(revision: number, now: number): Pick<Write, 'events' | 'forgetUpTo'> {
    const appended = this.#unwritten
    this.#unwritten = []
    if (this.#compactUpTo === 0 && this.#length > 2 * this.#compactedLength + EVENT_RECEIPTS) {
      this.#compactUpTo = revision
    }
    let forgetUpTo = 0
    let budget = 4 * (appended.length + 1)
    for (const [at, receipts] of this.#events) {
      if (this.#compactUpTo > 0 && at > this.#compactUpTo) {
        this.#compactUpTo = 0
        this.#compactedLength = this.#length
      }
      if (budget <= 0) break
      const live = receipts.filter((receipt) => this.#keep(receipt, now))
      if (live.length > 0 && this.#compactUpTo === 0) break
      appended.push(...live)
      this.#events.delete(at)
      this.#length -= receipts.length
      budget -= receipts.length
      forgetUpTo = at
    }
    const events: Encoded[] = []
    for (let i = 0; i < appended.length; i += EVENT_RECEIPTS) {
      const receipts = appended.slice(i, i + EVENT_RECEIPTS)
      events.push({ bytes: Buffer.from(JSON.stringify(receipts)), version: 1 })
      this.#events.set(revision + events.length, receipts)
    }
    this.#length += appended.length
    return { events, forgetUpTo }
  }

  /** Whether the receipt is still needed. Drops it from memory if it has expired. */
  #keep(receipt: Receipt, now: number): boolean {
    if (this.#receipts.get(receipt.id) !== receipt) return false
    if (receipt.until < now) this.#receipts.delete(receipt.id)
    return receipt.until >= now
  }

  #sweep(now: number): void {
    this.#sweptAt = now
    for (const receipt of this.#receipts.values()) this.#keep(receipt, now)
  }
}

export const RECEIPTS_MAX = 1_000_000
const EVENT_RECEIPTS = 32
const RELEASED_MS = 300_000
