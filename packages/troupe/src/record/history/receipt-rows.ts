import type { Row, RowChange } from '@troupe/persistence'
import { type KeyRange, parseBytes, rowId, rowsOf, sortable, toBytes } from '../record.ts'
import { IdFilter } from './id-filter.ts'
import { expiryOf, type Receipt } from './receipt.ts'

/**
 * Receipts stored as rows (format 2). Memory holds only unwritten changes, and receipts looked up for the next calls.
 * Pure.
 *
 * A Bloom filter of the stored ids lets most new calls skip the lookup. After the entity loads, the filter is unused
 * until all existing rows have been scanned into it.
 *
 * Lookups, sweeps and changes must not overlap.
 */
export class ReceiptRows {
  /** No receipt expires before this time. Undefined when there are no rows. */
  earliest: number | undefined
  /** Looked-up receipts by row id; undefined marks an absent one. */
  readonly #known = new Map<string, Receipt | undefined>()
  #unwritten = new Map<string, Change>()
  #writing: ReadonlyMap<string, Change> | undefined
  #filter = new IdFilter()
  /** The row key at which the scan that fills the Bloom filter resumes; undefined once the scan is complete. */
  #unscanned: string | undefined
  /** The number of receipts erased or replaced since `#filter` was last reset. */
  #outdated = 0
  #lookups = 0

  constructor(earliest: number | undefined) {
    this.earliest = earliest
    this.#resetFilter()
  }

  get bytes(): number {
    return this.#filter.bytes
  }

  /**
   * Call once per lookup in the store. While the Bloom filter is incomplete, this method periodically returns a row
   * range to read and pass to `scanned`.
   */
  nextScan(): KeyRange | undefined {
    if (this.#unscanned === undefined || ++this.#lookups % LOOKUPS_PER_SCAN !== 0) return undefined
    return { from: this.#unscanned, to: EXPIRIES.to }
  }

  scanned(page: readonly Row[], isLastPage: boolean): void {
    for (const { key } of page)
      this.#filter.add(key.slice(key.indexOf('/', EXPIRIES.from.length) + 1))
    this.#unscanned = isLastPage ? undefined : `${(page.at(-1) as Row).key}\0`
  }

  knows(id: string): boolean {
    const row = rowId(id)
    return this.earliest === undefined || this.#known.has(row) || this.#isAbsent(row)
  }

  /** Returns the row keys to read and pass to `found`. */
  lookUp(ids: Iterable<string>): string[] {
    const keys = new Set<string>()
    for (const id of ids) {
      const row = rowId(id)
      if (this.#known.has(row) || this.#isAbsent(row)) continue
      const change = this.#unwritten.get(row) ?? this.#writing?.get(row)
      if (change === undefined) keys.add(RECEIPTS.from + row)
      else this.#known.set(row, change.receipt)
    }
    return [...keys]
  }

  found(keys: readonly string[], values: readonly (Uint8Array | undefined)[]): void {
    for (const [i, key] of keys.entries()) {
      const bytes = values[i]
      this.#known.set(key.slice(RECEIPTS.from.length), bytes && (parseBytes(bytes) as Receipt))
    }
  }

  /** Returns a looked-up receipt, which may have expired. */
  get(id: string): Receipt | undefined {
    return this.#known.size === 0 ? undefined : this.#known.get(rowId(id))
  }

  forget(id: string): void {
    if (this.#known.size > 0) this.#known.delete(rowId(id))
  }

  /** Adds or replaces a receipt. To replace a stored receipt, call `lookUp` first. */
  put(receipt: Receipt): void {
    const row = rowId(receipt.id)
    const before = this.#known.get(row)
    this.#filter.add(row)
    this.#change(row, receipt, before && expiryKey(row, before))
    this.earliest = Math.min(this.earliest ?? Infinity, expiryOf(receipt))
  }

  /**
   * Erases the expired receipts in `page`, the first page of `EXPIRIES`. Write all pending changes before reading that
   * page. Returns the ids of up to `HELD_MAX` receipts whose `checkAt` has passed. The caller must look up those
   * receipts and `put` them again.
   */
  sweep(page: readonly Row[], isLastPage: boolean, now: number): string[] {
    // Rebuild the Bloom filter, which cannot remove ids. This is safe here, because there are no unwritten changes.
    if (this.#outdated > this.#filter.size / 2) this.#resetFilter()
    const held: string[] = []
    for (const { key, bytes } of page) {
      const [, time, row] = /^x\/(\d+)\/(.*)$/.exec(key) as unknown as [string, string, string]
      this.earliest = Number(time)
      if (this.earliest >= now || held.length === HELD_MAX) return held
      if (bytes.length > 0) held.push(parseBytes(bytes) as string)
      else this.#change(row, undefined, key)
    }
    if (isLastPage) this.earliest = held.length > 0 ? now : undefined
    return held
  }

  write(rows: RowChange[]): void {
    if (this.#unwritten.size === 0) return
    for (const [row, { receipt, storedExpiry }] of this.#unwritten) {
      const key = RECEIPTS.from + row
      if (storedExpiry !== undefined) rows.push({ type: 'Delete', key: storedExpiry })
      if (receipt === undefined) rows.push({ type: 'Delete', key })
      else {
        const bytes = receipt.holder === undefined ? EMPTY : toBytes(receipt.id)
        rows.push({ type: 'Put', key, bytes: toBytes(receipt) })
        rows.push({ type: 'Put', key: expiryKey(row, receipt), bytes })
      }
    }
    this.#writing = this.#unwritten
    this.#unwritten = new Map()
  }

  written(): void {
    this.#writing = undefined
  }

  #isAbsent(row: string): boolean {
    return this.#unscanned === undefined && !this.#filter.mayHave(row)
  }

  #resetFilter(): void {
    this.#filter = new IdFilter()
    this.#outdated = 0
    this.#unscanned = this.earliest === undefined ? undefined : EXPIRIES.from
  }

  #change(row: string, receipt: Receipt | undefined, expiry: string | undefined): void {
    if (expiry !== undefined) this.#outdated++
    const earlier = this.#unwritten.get(row)
    this.#unwritten.set(row, { receipt, storedExpiry: earlier ? earlier.storedExpiry : expiry })
    if (this.#known.has(row)) this.#known.set(row, receipt)
  }
}

interface Change {
  readonly receipt: Receipt | undefined
  /** The key of the expiry index row that this change replaces. */
  readonly storedExpiry: string | undefined
}

function expiryKey(row: string, receipt: Receipt): string {
  return `${EXPIRIES.from}${sortable(Math.floor(expiryOf(receipt)))}/${row}`
}

export const EXPIRIES: KeyRange = rowsOf('x')
const RECEIPTS = rowsOf('c')
/** The limit on receipt ids that one `sweep` returns. It is low, because each receipt may hold a 1 MiB result. */
const HELD_MAX = 32
/**
 * One page of rows is scanned into the Bloom filter after this many lookups. A quiet entity thus rarely scans, and a
 * busy entity scans faster than it adds rows.
 */
const LOOKUPS_PER_SCAN = 8
const EMPTY = new Uint8Array(0)
