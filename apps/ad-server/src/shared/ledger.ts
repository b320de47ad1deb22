import type { Charge, DaySpend } from './budget-protocol.ts'

/** A campaign's totals for one day, creative and site. Empty ids mean unknown. */
export interface ReportLine {
  readonly day: number
  readonly creativeId: string
  readonly siteId: string
  readonly impressions: number
  readonly clicks: number
  readonly spentMicros: number
}

/** Batches are numbered so that the report entity can ignore duplicates. */
export interface Batch {
  readonly number: number
  /** Total spend per day. The report entity raises its own daily totals to at least these amounts. */
  readonly totals?: readonly DaySpend[]
  readonly lines: readonly ReportLine[]
}

export interface LedgerState {
  readonly batch: Batch | undefined
  readonly lines: readonly ReportLine[]
}

/**
 * A campaign's charges and clicks that the report entity has not yet confirmed. The ledger is stored in the same write
 * as the budget, so reports show exactly what was charged.
 */
export class Ledger {
  /** The pending batch, resent until the report entity confirms it. */
  batch: Batch | undefined
  readonly #lines = new Map<string, ReportLine>()

  constructor({ batch, lines }: LedgerState) {
    this.batch = batch
    for (const line of lines) this.add(line)
  }

  get isEmpty(): boolean {
    return this.batch === undefined && this.#lines.size === 0
  }

  add(line: Addend): void {
    const key = `${line.day}|${line.creativeId}|${line.siteId}`
    this.#lines.set(key, sumOf(line, this.#lines.get(key)))
  }

  /**
   * Returns the state to store. If no batch is pending, first creates one from the unsent charges and clicks. Unless
   * `isDue` is true, only a full batch is created. `number` must increase between batches. Store a batch before sending
   * it.
   */
  state(number: number, isDue: boolean = true): LedgerState {
    if (this.batch === undefined && this.#lines.size >= (isDue ? 1 : BATCH_LINES_MAX)) {
      const lines = [...this.#lines.values()]
      this.#lines.clear()
      for (const line of lines.splice(BATCH_LINES_MAX)) this.add(line)
      this.batch = { number, lines }
    }
    return { batch: this.batch, lines: [...this.#lines.values()] }
  }

  confirmed(number: number): void {
    if (this.batch?.number === number) this.batch = undefined
  }
}

/** Rebuilds a ledger from daily totals, because release 0.2.0 stores campaigns without a ledger. */
export function ledgerOf(days: readonly DaySpend[], number: number): Ledger {
  const totals = days.flatMap(({ day, spentMicros }) =>
    spentMicros > 0 ? { day, spentMicros } : [],
  )
  return new Ledger({
    batch: totals.length > 0 ? { number, totals, lines: [] } : undefined,
    lines: [],
  })
}

type Addend = Charge & { readonly clicks?: number }

/** Lists each field because object spreads are slow, and this is a hot path. */
export function sumOf(line: Addend, other: ReportLine | undefined): ReportLine {
  return {
    day: line.day,
    creativeId: line.creativeId,
    siteId: line.siteId,
    impressions: line.impressions + (other?.impressions ?? 0),
    clicks: (line.clicks ?? 0) + (other?.clicks ?? 0),
    spentMicros: line.spentMicros + (other?.spentMicros ?? 0),
  }
}

/** Keeps a batch small enough for one entity call, even with the longest ids. */
const BATCH_LINES_MAX = 1_000
