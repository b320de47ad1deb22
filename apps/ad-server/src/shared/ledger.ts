import type { Charge, DaySpend } from './budget-protocol.ts'

/** What a campaign has shown on one day, with one creative, on one site. Empty ids stand for unknown ones. */
export interface ReportLine {
  readonly day: number
  readonly creativeId: string
  readonly siteId: string
  readonly impressions: number
  readonly clicks: number
  readonly spentMicros: number
}

/** Numbered, so that the report applies it once however often it is sent. */
export interface Batch {
  readonly number: number
  /** What whole days have cost. The report adds the part that it lacks. */
  readonly totals?: readonly DaySpend[]
  readonly lines: readonly ReportLine[]
}

export interface LedgerState {
  readonly batch: Batch | undefined
  readonly lines: readonly ReportLine[]
}

/**
 * The charges and clicks of a campaign that its report does not have yet. Pure. It is stored in one write with the
 * budget, so the report gets exactly what was charged.
 */
export class Ledger {
  /** Sent until it is confirmed. */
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
   * Makes the next batch if it is due or full, and the last one was confirmed. It must be stored before it is sent.
   * `number` only rises.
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

/** An owner on release 0.2.0 keeps only the spend of each day, and drops the ledger of a newer owner. */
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

/** Runs for nearly every ad, so it avoids spreads, which are slow in V8. */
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

/** With the longest ids, a batch still fits into one call. */
const BATCH_LINES_MAX = 1_000
