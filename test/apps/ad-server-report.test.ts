import { parse } from 'csv-parse/sync'
import { expect, it, vi } from 'vitest'
import {
  Campaign,
  type CampaignState,
  freshCampaign,
} from '../../apps/ad-server/src/actors/campaign/campaign.ts'
import type { ReportClient } from '../../apps/ad-server/src/report/report-entity.ts'
import { readReport, toCsv } from '../../apps/ad-server/src/report/report.ts'
import { startAds } from './ad-server-app.ts'
import { campaignOf, scenarioOf } from './ad-server-cluster.ts'

const SHOES = scenarioOf(campaignOf('shoes', { name: 'Shoes' }))

it(
  "GET /reports returns a campaign's impressions, clicks and spend, even after the campaign is deleted",
  { tags: 'long' },
  async () => {
    const { admin, cluster, get, serve, wait } = await startAds(SHOES)
    const ads = [0, 1, 2, 0].map((i) => serve(i))
    for (const i of [1, 2]) get(ads[0].clickUrl, i)
    await wait()
    await cluster.restart()
    await wait(10)
    await admin('DELETE /campaigns/shoes')
    await wait(10)

    const counts = { impressions: 4, clicks: 1, spentMicros: 4_000 }
    const names = { advertiserId: 'adv', campaignId: 'shoes', campaignName: 'Shoes' }
    const row = { date: '2026-01-01', ...names, creativeId: 'shoes-1', siteId: 'site-1', ...counts }
    expect((await admin('GET /reports')).body).toEqual({
      from: row.date,
      to: row.date,
      rows: [row],
      totals: counts,
    })
    expect((await admin('GET /campaigns/shoes/spend')).body).toMatchObject({ spentMicros: 4_000 })
    expect((await admin('GET /campaigns/never/spend')).status).toBe(404)
    for (const [query, rows] of [
      ['from=2025-12-01&to=2026-02-01', [row]],
      ['from=2025-12-01&to=2025-12-31', []],
      ['from=2026-01-02&to=2026-01-02', []],
      ['campaignId=shoes', [row]],
      ['campaignId=shoe', []],
    ] as const)
      expect((await admin(`GET /reports?${query}`)).body.rows, query).toEqual(rows)
    for (const query of [
      'from=2026-02-30',
      'from=2026-01-02&to=2026-01-01',
      'format=xml',
      'form=2026-01-01',
    ])
      expect(await admin(`GET /reports?${query}`), query).toMatchObject({
        status: 400,
        body: { code: 'INVALID' },
      })
  },
)

it.each(['before', 'after'])(
  'a click is counted once if its handler throws %s changing the campaign',
  async (when) => {
    const { admin, get, node, serve, wait } = await startAds(SHOES)
    using click = vi.spyOn(Campaign.prototype, 'click')
    click.mockImplementationOnce(function (this: Campaign, ...args) {
      if (when === 'after') this.click(...args)
      throw new Error('as planned')
    })

    get(serve().clickUrl)
    await wait(25)

    expect((await admin('GET /reports')).body.totals.clicks).toBe(1)
    expect(node().counters.get('lostClicks')).toBe(0)
    expect(click.mock.results[0]?.type).toBe('throw')
  },
)

it('the report entity counts a repeated batch only once', { tags: 'long' }, async () => {
  const { admin, cluster } = await startAds(SHOES)
  const source = { advertiserId: 'adv', incarnation: 'x', name: undefined }
  const day = Date.UTC(2026, 0, 1) / 86_400_000
  const counts = { impressions: 2, clicks: 1, spentMicros: 7 }
  const lines = Array.from({ length: 1_000 }, (_, i) => ({
    day,
    creativeId: `c${i}`,
    siteId: 's',
    ...counts,
  }))
  for (const number of [1, 1, 2, 1])
    await cluster.client.report('hats').add(source, { number, lines })
  expect((await admin('GET /reports')).body.totals).toEqual({
    impressions: 4_000,
    clicks: 2_000,
    spentMicros: 14_000,
  })
})

it(
  'GET /reports sums its rows by day, campaign, creative or site according to groupBy',
  { tags: 'long' },
  async () => {
    const { admin, cluster } = await startAds(SHOES)
    const day = Date.UTC(2026, 0, 1) / 86_400_000
    const add = (id: string, advertiserId: string, ...lines: [number, string, string, number][]) =>
      cluster.client.report(id).add(
        { advertiserId, incarnation: advertiserId, name: undefined },
        {
          number: 1,
          lines: lines.map(([later, creativeId, siteId, spentMicros]) => ({
            day: day + later,
            creativeId,
            siteId,
            impressions: 2,
            clicks: 1,
            spentMicros,
          })),
        },
      )
    await add('hats', 'ann', [0, 'red', 'news', 1], [1, 'red', 'blog', 2], [1, 'blue', 'news', 4])
    await add('hats', 'bob', [1, 'red', 'news', 8])
    await add('tea', 'ann', [0, 'green', 'news', 16], [1, '', '', 32], [2, 'green', 'news', 64])
    const rowsOf = async (groupBy: string) => {
      const { body } = await admin(`GET /reports?from=2026-01-01&to=2026-01-02&groupBy=${groupBy}`)
      expect(body.totals).toEqual({ impressions: 12, clicks: 6, spentMicros: 63 })
      return body.rows.map((row: object) => Object.values(row).join().slice('2026-01-'.length))
    }

    expect(await rowsOf('campaign')).toEqual([
      '01,ann,hats,hats,,,6,3,7',
      '01,bob,hats,hats,,,2,1,8',
      '01,ann,tea,tea,,,4,2,48',
    ])
    expect(await rowsOf('day')).toEqual(['01,,,,,,4,2,17', '02,,,,,,8,4,46'])
    expect(await rowsOf('creative')).toEqual([
      '01,ann,hats,hats,blue,,2,1,4',
      '01,ann,hats,hats,red,,4,2,3',
      '01,bob,hats,hats,red,,2,1,8',
      '01,ann,tea,tea,,,2,1,32',
      '01,ann,tea,tea,green,,2,1,16',
    ])
    for (const list of ['site,day', 'day,%20site,day', 'day&groupBy=site'])
      expect(await rowsOf(list)).toEqual([
        '01,,,,,news,4,2,17',
        '02,,,,,,2,1,32',
        '02,,,,,blog,2,1,2',
        '02,,,,,news,4,2,12',
      ])
    for (const list of ['advertiser', 'day,', '', 'constructor'])
      expect(await admin(`GET /reports?groupBy=${list}`), list).toMatchObject({
        status: 400,
        body: { error: expect.stringMatching(/^groupBy: .*day, campaign, creative, site/) },
      })
  },
)

it(
  'readReport rejects a month with too many rows unless the rows are grouped by campaign',
  { tags: 'long' },
  async () => {
    const counts = { impressions: 1, clicks: 0, spentMicros: 3 }
    const lines = Array.from({ length: 70_000 }, (_, i) => ({
      day: i % 31,
      advertiserId: 'adv',
      creativeId: 'c',
      siteId: `s${i}`,
      ...counts,
    }))
    const client = Object.assign(() => ({ read: async () => ({ name: '', lines }) }), {
      list: () => ['a', 'b', 'c'],
    }) as unknown as ReportClient

    await expect(readReport(client, 0, 30)).rejects.toThrow('groupBy=campaign')
    const report = await readReport(client, 0, 30, undefined, ['campaign'])

    expect(parse(toCsv(report, ['campaign']), { bom: true })).toEqual([
      ['advertiserId', 'campaignId', 'campaignName', ...Object.keys(counts)],
      ...['a', 'b', 'c'].map((id) => ['adv', id, id, '70000', '0', '210000']),
    ])
  },
)

it('GET /reports includes spend stored without an itemized ledger, as in the format of release 0.2.0', async () => {
  const { admin, cluster } = await startAds(SHOES)
  const fresh = freshCampaign('adv|hats', 'x', 9)
  let state: CampaignState = {
    ...fresh,
    budget: { ...fresh.budget, budgetMicros: 99, history: [{ day: 7, spentMicros: 3 }] },
  }
  for (const micros of [5, 20]) {
    // The old owner charges, and stores only the fields that it knows.
    const { ledger: _, budget, ...known } = state
    const campaign = new Campaign(
      { ...known, budget: { ...budget, spentMicros: budget.spentMicros + micros } },
      0,
    )
    for (const click of ['a', 'b']) {
      campaign.click(click + micros, 'hats-1', 'site-1', 0)
      state = campaign.state(state.revision + 1)
      await cluster.client.report('hats').add(campaign.source[1], state.ledger!.batch!)
      campaign.ledger.confirmed(state.ledger!.batch!.number)
    }
  }
  expect((await admin('GET /reports?from=1970-01-01')).body.rows).toMatchObject([
    { date: '1970-01-08', creativeId: '', spentMicros: 3 },
    { date: '1970-01-10', creativeId: '', spentMicros: 25 },
    { date: '1970-01-10', creativeId: 'hats-1', clicks: 4 },
  ])
})

it.each([
  ['=cmd|calc', "'=cmd|calc"],
  ['+1', "'+1"],
  ['-tea', "'-tea"],
  ['@home', "'@home"],
  ['007', "'007"],
  ['1e5', "'1e5"],
  ['2026-03', "'2026-03"],
  ...['May 2026', 'SEPT2', '1-Mar', '$5', '(5)', ' 5', '9 am', '#N/A', ' =1', 'TRUE'].map(
    (name) => [name, `'${name}`],
  ),
  ...['May', 'market-1', 'e1', 'Spring 2026'].map((name) => [name, name]),
  ['a,"b";=c', 'a,"b";=c'],
  ['300x250 thé', '300x250 thé'],
])(
  'toCsv writes a name so that a spreadsheet reads it as text, not as a formula, number or date: %s',
  (name, cell) => {
    const ids = {
      advertiserId: name,
      campaignId: name,
      campaignName: name,
      creativeId: name,
      siteId: name,
    }
    const totals = { impressions: 1, clicks: 0, spentMicros: 5 }
    const csv = toCsv({
      from: '',
      to: '',
      rows: [{ date: '2026-01-01', ...ids, ...totals }],
      totals,
    })
    expect(parse(csv, { bom: true })).toEqual([
      ['date', ...Object.keys({ ...ids, ...totals })],
      ['2026-01-01', cell, cell, cell, cell, cell, '1', '0', '5'],
    ])
  },
)

it('GET /reports returns 503 while the store is unavailable', async () => {
  const { admin, cluster } = await startAds(SHOES)
  cluster.store.fail()
  expect(await admin('GET /reports')).toMatchObject({ status: 503, body: { code: 'UNCONFIRMED' } })
})
