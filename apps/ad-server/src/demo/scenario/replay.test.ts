import { describe, expect, it } from 'vitest'
import { catalogSchema } from '../../catalog/schema.ts'
import { type Recordings, replayDrive } from './replay.ts'

const LOG = `time\tvisitor\tmethod\tpath\tstatus\tbytes\tagent
2015-05-17T10:05:03+00:00\t1\tGET\t/blog/ssl.html\t200\t10\tbrowser
2015-05-17T10:05:04+00:00\t1\tGET\t/style.css\t200\t10\tbrowser
2015-05-17T10:05:05+00:00\t2\tGET\t/\t304\t0\tbrowser
2015-05-17T10:05:06+00:00\t2\tGET\t/blog/ssl.html\t200\t10\tbrowser
2015-05-17T10:05:07+00:00\t3\tGET\t/robots\t200\t10\tbot
2015-05-17T10:05:08+00:00\t3\tPOST\t/form\t200\t10\tbrowser
2015-05-17T10:05:09+00:00\t3\tGET\t/gone\t404\t10\tbrowser
2015-05-17T10:05:10+00:00\t3\tGET\t/half
yesterday\t3\tGET\t/\t200\t10\tbrowser
2015-05-17T10:05:11+00:00\t3\tGET\tnot a path\t200\t10\tbrowser
2015-05-17T10:05:11+00:00\t3\tGET\t/\tfine\t10\tbrowser

`
const VOLUME = `timestamp,value
2015-02-26 21:42:53,10
2015-02-26 21:47:53,30
2015-02-26 21:47:59,30
2015-02-26 21:52:53,-5
2015-02-31 21:52:53,5
2015-02-26 21:52:53,5,5
`
const CPM = `timestamp,value
2011-07-01 00:00:01,0.4
2011-07-01 01:00:01,0.8
2011-07-01 02:00:01,0.0001
2011-07-01 03:00:01,NaN
`
const CPC = `timestamp,value
2011-07-01 00:00:01,0.1
2011-07-01 01:00:01,0.0000001
2011-07-01 02:00:01,0.1
`

const recordings = (changes: Partial<Recordings> = {}): Recordings => ({
  weblog: { file: 'weblog/requests.tsv', text: LOG },
  traffic: [{ file: 'traffic/volume-A.csv', text: VOLUME }],
  exchanges: [
    {
      id: 'exchange-2',
      cpm: { file: 'ad-exchange/exchange-2-cpm.csv', text: CPM },
      cpc: { file: 'ad-exchange/exchange-2-cpc.csv', text: CPC },
    },
  ],
  ...changes,
})
const drive = replayDrive('folder', recordings(), { slotsPerDay: 1_000 })

describe('replayDrive', () => {
  it('reports the line of a row whose method is malformed', () => {
    const weblog = { file: 'log', text: LOG.replace('GET', 'GET.') }
    expect(replayDrive('folder', recordings({ weblog }), { slotsPerDay: 1 }).remarks).toContain(
      'log:2: no method: got "GET.", expected an HTTP method such as GET',
    )
  })

  it('reports for each file how many rows were used, and why the other rows were refused', () => {
    expect(drive.rows).toEqual([
      {
        file: 'weblog/requests.tsv',
        read: 11,
        used: 3,
        refused: {
          'not a page (image, style, download)': 1,
          'a bot, not a visitor': 1,
          'not a GET': 1,
          'no page was shown (status)': 1,
          'not 7 columns': 1,
          'no time': 1,
          'no path': 1,
          'no status': 1,
        },
      },
      {
        file: 'traffic/volume-A.csv',
        read: 6,
        used: 2,
        refused: {
          'a second row for the same time': 1,
          'no number >= 0': 1,
          'no time': 1,
          'not 2 columns': 1,
        },
      },
      {
        file: 'ad-exchange/exchange-2-cpm.csv',
        read: 4,
        used: 2,
        refused: { 'CPM below $0.001': 1, 'no number >= 0': 1 },
      },
      {
        file: 'ad-exchange/exchange-2-cpc.csv',
        read: 3,
        used: 1,
        refused: {
          'more clicks than impressions': 1,
          'no CPM for this hour': 1,
        },
      },
    ])
  })

  it('builds a valid catalog whose sites and pages come from the web log', () => {
    const parsed = catalogSchema.safeParse(drive.scenario)

    expect(parsed).toEqual({ success: true, data: drive.scenario })
    expect(drive.scenario.sites.map((site) => [site.siteId, site.pages.map((p) => p.url)])).toEqual(
      [
        ['blog', ['/blog/ssl.html']],
        ['home', ['/']],
      ],
    )
  })

  it('visits the pages in the order of the web log, and starts over at its end', () => {
    const urls = Array.from({ length: 6 }, () => {
      const { site, page } = drive.traffic.nextPage(0.5)
      return drive.scenario.sites[site]?.pages[page]?.url
    })

    const walk = ['/blog/ssl.html', '/', '/blog/ssl.html']
    expect(urls).toEqual([...walk, ...walk])
  })

  it("sets a campaign's hourly bids to the CPMs that the ad exchange recorded", () => {
    const friday = Date.UTC(2015, 1, 27)
    const bidsOn = (at: number) => drive.scenarioOn(at).campaigns[0]?.cpmMicrosByHour

    expect(bidsOn(friday)?.slice(0, 3)).toEqual([400_000, 800_000, 800_000])
    expect(bidsOn(friday + 86_400_000)?.slice(0, 3)).toEqual([400_000, 800_000, 800_000])
  })

  it('gives each campaign the same budget every day', () => {
    const budgetsOn = (at: number) =>
      drive.scenarioOn(at).campaigns.map((campaign) => campaign.dailyBudgetMicros)

    expect(budgetsOn(Date.UTC(2015, 1, 28))).toEqual(budgetsOn(Date.UTC(2015, 1, 27)))
  })

  it("derives the creatives' click rates from the recorded CPM and cost per click", () => {
    const [plain, bold] = drive.scenario.campaigns[0]?.creatives ?? []

    expect(plain?.clickRate).toBeCloseTo(0.004 * 0.6, 9)
    expect(bold?.clickRate).toBeCloseTo(0.004 * 1.4, 9)
    expect(drive.traffic.clickFactorAt('exchange-2', 0)).toBeCloseTo(1, 9)
  })

  it('throws an error with the file and line when the web log has no header', () => {
    const weblog = { file: 'weblog/requests.tsv', text: 'nonsense\nmore nonsense\n' }

    expect(() => replayDrive('folder', recordings({ weblog }), { slotsPerDay: 1 })).toThrow(
      'weblog/requests.tsv:1: got "nonsense", expected a header',
    )
  })
})

describe('recorded traffic volume', () => {
  it('is normalized to a mean of 1, with extreme bursts capped', () => {
    const quiet = Array.from({ length: 2_015 }, (_, i) => `${isoOf(i)},10`)
    const text = ['timestamp,value', ...quiet, `${isoOf(2_015)},100000`].join('\n')
    const { traffic, remarks } = replayDrive(
      'folder',
      recordings({ traffic: [{ file: 'traffic/volume-A.csv', text }] }),
      { slotsPerDay: 1 },
    )
    const { volumeAt, startMs } = traffic
    const volumes = Array.from({ length: 2_016 }, (_, i) => volumeAt(startMs + i * 300_000))

    expect(volumes.reduce((sum, volume) => sum + volume, 0) / 2_016).toBeCloseTo(1, 6)
    expect(Math.max(...volumes)).toBeLessThan(50)
    expect(remarks.slice(-1)).toEqual([
      'traffic: the volume of 1 of 2016 intervals is cut to 5 times the mean',
    ])
  })
})

function isoOf(i: number): string {
  return new Date(Date.UTC(2015, 1, 26) + i * 300_000).toISOString().slice(0, 19)
}
