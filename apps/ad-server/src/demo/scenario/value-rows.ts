import type { RowTally } from './row-tally.ts'
import { got, numberReader, readTable, TIME_FORM, TIME_NAMES, timeOf } from './table.ts'
import type { Sample } from './time-series.ts'

interface ValueOptions {
  /** Whether the values are counts, and not prices. */
  readonly isCount?: boolean
  /** Returns a reason to refuse a row, or undefined. */
  readonly check?: (sample: Sample) => string | undefined
}

/** Reads `timestamp,value` rows with values >= 0, at most one per `stepMs`. */
export function readValueRows(
  text: string,
  stepMs: number,
  tally: RowTally,
  { isCount = false, check }: ValueOptions = {},
): Sample[] {
  const samples: Sample[] = []
  const steps = new Set<number>()
  const rows = readTable(text, COLUMNS, tally)
  const numberOf = numberReader(rows, 1, tally.file, isCount)
  for (const {
    line,
    cells: [time = '', figure = ''],
  } of rows) {
    const sample = { at: timeOf(time) ?? NaN, value: numberOf(figure) }
    if (Number.isNaN(sample.at)) {
      tally.malformed(line, 'no time', got(time, TIME_FORM))
      continue
    }
    if (!Number.isFinite(sample.value)) {
      tally.malformed(line, 'no number >= 0', got(figure, 'a number such as 1234.5'))
      continue
    }
    const step = Math.floor(sample.at / stepMs)
    const fault = steps.has(step) ? 'a second row for the same time' : check?.(sample)
    if (fault !== undefined) {
      tally.malformed(
        line,
        fault,
        got(`${time}, ${figure}`, `one plausible value every ${stepMs / 60_000} minutes`),
      )
      continue
    }
    steps.add(step)
    samples.push(sample)
    tally.use()
  }
  return samples
}

const COLUMNS = [
  { names: TIME_NAMES },
  { names: ['value', 'cpm', 'cpc', 'price', 'volume', 'count', 'views', 'requests'] },
]
