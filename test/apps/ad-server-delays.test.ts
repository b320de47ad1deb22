import { expect, it } from 'vitest'
import { startAds } from './ad-server-app.ts'
import { AdCluster, campaignOf, creativeOf, manySites, scenarioOf } from './ad-server-cluster.ts'

const SHOES = scenarioOf(campaignOf('shoes'))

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
