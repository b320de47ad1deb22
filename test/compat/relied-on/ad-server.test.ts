// What scripts rely on when they use the ad server's routes.
import { expect, it } from 'vitest'
import { startAds } from '../../apps/ad-server-app.ts'
import {
  AdCluster,
  campaignOf,
  creativeOf,
  manySites,
  scenarioOf,
} from '../../apps/ad-server-cluster.ts'

const SHOES = scenarioOf(campaignOf('shoes'))
const MIDNIGHT_MS = Date.UTC(2026, 0, 2)

it("an ad's spend is reported within two seconds, and its click within 11 seconds", async () => {
  const { admin, get, serve, wait } = await startAds(SHOES)
  get(serve().clickUrl)

  await wait(2)
  expect((await admin('GET /campaigns/shoes/spend')).body.spentMicros).toBe(1_000)
  await wait(9)
  expect((await admin('GET /reports')).body.rows).toEqual([
    {
      date: '2026-01-01',
      advertiserId: 'adv',
      campaignId: 'shoes',
      campaignName: 'shoes',
      creativeId: 'shoes-1',
      siteId: 'site-1',
      impressions: 1,
      clicks: 1,
      spentMicros: 1_000,
    },
  ])
})

it('a campaign that was deleted yesterday retains its spend history when it is created again', async () => {
  const { admin, shown, wait } = await startAds(SHOES, { startMs: MIDNIGHT_MS - 10_000 })
  const history = async () => (await admin('GET /campaigns/shoes/spend')).body.history
  const yesterday = [{ date: '2026-01-01', spentMicros: 3_000 }]
  expect(shown()).toBe('shoes-1,shoes-1,shoes-1')
  await admin('DELETE /campaigns/shoes')
  await wait(15)
  expect(await history()).toEqual(yesterday)

  await admin('POST /campaigns', campaignOf('shoes'))
  await wait()

  expect(shown()).toBe('shoes-1,shoes-1,shoes-1')
  expect(await history()).toEqual(yesterday)
})

it.each([
  ['a landing URL', 0, { landingUrl: 'https://new.example/' }],
  ['a landing URL', 1_000, { landingUrl: 'https://new.example/' }],
  ['a floor price', 0, { floorMicros: 2e6 }],
])(
  'a change to %s reaches all ad slots within two seconds, even if all bids changed %i ms earlier',
  { tags: 'long' },
  async (_, afterMs, edit) => {
    const catalogOf = (
      maxCpmMicros: number,
      { landingUrl = 'https://old.example/', floorMicros = 1e6 },
    ) => {
      const { sites, ...rest } = manySites(
        [30, 30, 30],
        ...Array.from({ length: 25 }, (_, i) => campaignOf(`c${i}`, { maxCpmMicros })),
        campaignOf('tea', { creatives: [{ ...creativeOf('tea-1'), landingUrl }] }),
      )
      return { ...rest, sites: sites.map((site) => ({ ...site, floorCpmMicros: floorMicros })) }
    }
    await using ads = await AdCluster.start(catalogOf(5e6, {}), { nodes: 1 })
    const [{ clock }, node] = [ads.cluster, ads.at(0)]
    await clock.advance('5s')

    node.load(catalogOf(6e6, {}))
    await clock.advance(afterMs)
    node.load(catalogOf(6e6, edit))
    await clock.advance('2s')

    const views = node.flat.namespaces().flatMap((slot) => node.flat.viewsOf(slot))
    expect(views.filter((view) => view.creativeId === 'tea-1')).toMatchObject(Array(90).fill(edit))
  },
)

it('a click is counted once although the store is down for a minute', async () => {
  const { admin, cluster, get, serve, wait } = await startAds(SHOES)
  const { clickUrl } = serve()
  cluster.store.fail()
  get(clickUrl)
  await wait(60)
  cluster.store.heal()
  await wait(60)

  expect((await admin('GET /reports')).body.rows).toMatchObject([{ clicks: 1 }])
})
