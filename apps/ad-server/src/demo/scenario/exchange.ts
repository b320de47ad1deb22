import { CPM_MICROS_MAX, CPM_MICROS_MIN, microsOfDollars } from '../../money.ts'
import type { RowTally } from './row-tally.ts'
import { TimeSeries } from './time-series.ts'
import { readValueRows } from './value-rows.ts'

export interface Exchange {
  /** The id of the exchange and its simulated advertiser, such as `exchange-2`. */
  readonly id: string
  /** Price of 1,000 impressions, in micro-dollars. */
  readonly cpmMicros: TimeSeries
  readonly clickRate: TimeSeries
}

/**
 * Reads an exchange's hourly CPM (cost per 1,000 impressions) and CPC (cost per click) files, and derives the click
 * rate. Returns undefined if either file has no usable row.
 */
export function readExchange(
  id: string,
  cpm: { readonly text: string; readonly tally: RowTally },
  cpc: { readonly text: string; readonly tally: RowTally },
): Exchange | undefined {
  const prices = readValueRows(cpm.text, HOUR_MS, cpm.tally, {
    check: ({ value }) => {
      if (microsOfDollars(value) < CPM_MICROS_MIN) return 'CPM below $0.001'
      return microsOfDollars(value) > CPM_MICROS_MAX ? 'CPM above $1000' : undefined
    },
  })
  const cpmOfHour = new Map(prices.map(({ at, value }) => [hourOf(at), value]))
  const rateOf = (at: number, cpc: number) => (cpmOfHour.get(hourOf(at)) ?? NaN) / (1_000 * cpc)
  const perClick = readValueRows(cpc.text, HOUR_MS, cpc.tally, {
    check: ({ at, value }) => {
      if (!cpmOfHour.has(hourOf(at))) return 'no CPM for this hour'
      return rateOf(at, value) <= 1 ? undefined : 'more clicks than impressions'
    },
  })
  if (prices.length === 0 || perClick.length === 0) return undefined
  const bids = prices.map(({ at, value }) => ({ at, value: microsOfDollars(value) }))
  const rates = perClick.map(({ at, value }) => ({ at, value: rateOf(at, value) }))
  return {
    id,
    cpmMicros: new TimeSeries(bids, HOUR_MS),
    clickRate: new TimeSeries(rates, HOUR_MS),
  }
}

function hourOf(at: number): number {
  return Math.floor(at / HOUR_MS)
}

const HOUR_MS = 3_600_000
