import { AdServerError } from '../../errors.ts'
import type { CatalogData } from '../../catalog/catalog-data.ts'
import { type AdvertiserFigures, campaignsOf, type Demand } from './campaigns.ts'
import { type Exchange, readExchange } from './exchange.ts'
import { RowTally } from './row-tally.ts'
import { sitesOf } from './sites.ts'
import type { TimeSeries } from './time-series.ts'
import type { Drive } from './traffic.ts'
import { readVolume, type RecordedVolume, VOLUME_MAX } from './volume.ts'
import { readWeblog } from './weblog.ts'

export interface RecordedFile {
  readonly file: string
  readonly text: string
}

export interface Recordings {
  readonly weblog: RecordedFile
  /** One or more files of traffic volume per 5 minutes. */
  readonly traffic: readonly RecordedFile[]
  readonly exchanges: readonly {
    readonly id: string
    readonly cpm: RecordedFile
    readonly cpc: RecordedFile
  }[]
}

/**
 * Builds a scenario from recordings: pages and visit order from the weblog, volume from the traffic files, and hourly
 * bids and click rates from the ad exchanges. The recordings may cover different dates, so each time series is looped.
 *
 * Throws `REPLAY_UNREADABLE` if a file has no usable row.
 */
export function replayDrive(folder: string, recordings: Recordings, demand: Demand): Drive {
  const tallies = new Map<string, RowTally>()
  const withTally = ({ file, text }: RecordedFile) => {
    const tally = new RowTally(file)
    tallies.set(file, tally)
    return { text, tally }
  }
  const log = withTally(recordings.weblog)
  const weblog = readWeblog(log.text, log.tally)
  const traffic = readVolume(recordings.traffic.map(withTally))
  const exchanges = recordings.exchanges.map(({ id, cpm, cpc }) =>
    readExchange(id, withTally(cpm), withTally(cpc)),
  )
  const rows = [...tallies.values()].map((tally) => tally.counts())
  for (const { file, used, problems } of tallies.values()) {
    if (used > 0) continue
    const reasons = Object.keys(rows.find((each) => each.file === file)?.refused ?? {}).join('; ')
    throw new AdServerError(
      'REPLAY_UNREADABLE',
      `${folder}/${file} has no usable rows: ${problems[0] ?? (reasons || 'it is empty')}`,
    )
  }
  const found = exchanges.filter((exchange) => exchange !== undefined)
  if (traffic === undefined)
    throw new AdServerError('REPLAY_UNREADABLE', `${folder}/traffic has no volume file`)
  const { sites, places } = sitesOf(weblog.pages)
  const scenarioOn = (at: number): CatalogData => ({
    name: `replay of ${folder}`,
    source: `recordings in ${folder}`,
    campaigns: campaignsOf(
      found.map((exchange) => advertiserOn(exchange, at)),
      demand,
    ),
    sites,
    trafficByHour: hoursOf(traffic.volume, at),
  })
  const byAdvertiser = new Map(
    found.map(({ id, clickRate }) => [id, { clickRate, mean: clickRate.mean || 1 }]),
  )
  let visit = 0
  return {
    scenario: scenarioOn(traffic.volume.firstMidnightMs),
    scenarioOn,
    traffic: {
      startMs: traffic.volume.firstMidnightMs,
      volumeAt: (at) => traffic.volume.at(at),
      nextPage: () => {
        const page = weblog.visits[visit++ % weblog.visits.length] ?? 0
        return places[page] ?? { site: 0, page: 0 }
      },
      clickFactorAt: (advertiserId, at) => {
        const recorded = byAdvertiser.get(advertiserId)
        return recorded === undefined ? 1 : recorded.clickRate.at(at) / recorded.mean
      },
    },
    rows,
    remarks: [...[...tallies.values()].flatMap(({ problems }) => problems), ...remarksOn(traffic)],
  }
}

function remarksOn({ volume, capped }: RecordedVolume): string[] {
  const days = volume.length / 288
  return [
    ...(days < 7
      ? [`traffic: the recording is shorter than a week and repeats every ${24 * days} hours`]
      : []),
    ...(capped > 0
      ? [
          `traffic: the volume of ${capped} of ${volume.length} intervals is cut to ${VOLUME_MAX} times the mean`,
        ]
      : []),
  ]
}

/**
 * Returns an exchange's bids on the day that contains `at`. Its budget follows from its mean bid, so it is the same
 * every day.
 */
function advertiserOn({ id, cpmMicros, clickRate }: Exchange, at: number): AdvertiserFigures {
  return {
    advertiserId: id,
    cpmMicrosByHour: hoursOf(cpmMicros, at).map(Math.round),
    meanCpmMicros: cpmMicros.mean,
    clickRate: clickRate.mean,
  }
}

/** Returns the 24 hourly means of the day containing `at`. Each mean is kept above 0. */
function hoursOf(series: TimeSeries, at: number): number[] {
  const midnight = Math.floor(at / DAY_MS) * DAY_MS
  return Array.from({ length: 24 }, (_, hour) => {
    let sum = 0
    for (let step = 0; step < 12; step++)
      sum += series.at(midnight + (12 * hour + step) * (HOUR_MS / 12))
    return Math.max(1e-9, sum / 12)
  })
}

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
