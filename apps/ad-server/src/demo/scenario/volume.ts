import type { RowTally } from './row-tally.ts'
import { TimeSeries } from './time-series.ts'
import { readValueRows } from './value-rows.ts'

export interface RecordedVolume {
  readonly volume: TimeSeries
  readonly capped: number
}

/**
 * Combines recordings of traffic volume per 5 minutes into one series with mean 1.
 *
 * Each file's values are divided by their mean, so that all files weigh the same. Bursts are capped at `VOLUME_MAX`,
 * since larger bursts would overload the load generator. Returns undefined if a file has no usable row.
 */
export function readVolume(
  files: readonly { readonly text: string; readonly tally: RowTally }[],
): RecordedVolume | undefined {
  const all = files.map(({ text, tally }) => readValueRows(text, STEP_MS, tally, { isCount: true }))
  const [first] = all
  if (first === undefined || all.some((samples) => samples.length === 0)) return undefined
  const series = all.map((samples) => new TimeSeries(samples, STEP_MS))
  const means = series.map((each) => each.mean || 1)
  const longest = series.reduce((a, b) => (b.length > a.length ? b : a))
  let capped = 0
  const joint = longest.map((_, at) => {
    const sum = series.reduce((total, each, i) => total + each.at(at) / (means[i] ?? 1), 0)
    const value = sum / series.length
    if (value > VOLUME_MAX) capped++
    return Math.min(value, VOLUME_MAX)
  })
  const mean = joint.mean || 1
  return { volume: joint.map((value) => value / mean), capped }
}

/** The volume cap, as a multiple of the mean before capping. A normal week peaks at about twice the mean. */
export const VOLUME_MAX = 5
const STEP_MS = 300_000
