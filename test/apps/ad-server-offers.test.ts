/** The auctions of a node share what the campaigns offer, and ask again only after a change. */
import { refOf } from 'troupe'
import { expect, it, vi } from 'vitest'
import { AuctioneerEntity } from '../../apps/ad-server/src/actors/auctioneer/auctioneer-entity.ts'
import { Campaign } from '../../apps/ad-server/src/actors/campaign/campaign.ts'
import type { CampaignData, CatalogData } from '../../apps/ad-server/src/catalog/catalog-data.ts'
import { AdCluster, campaignOf, creativeOf, manySites, SHOES } from './ad-server-cluster.ts'

const PAGES = [1, 1, 1, 1, 1, 1, 1, 1]
const catalogWith = (shoes: Partial<CampaignData> = {}) =>
  manySites(PAGES, campaignOf('shoes', shoes), campaignOf('hats'))

async function start(catalog = catalogWith(), nodes = 1) {
  const ads = await AdCluster.start(catalog, { nodes })
  const { cluster } = ads
  const node = ads.at(0)
  await cluster.clock.advance('10s')
  const requests = (to: string) => cluster.messages({ to, type: 'CampaignBidRequest' })
  const startedWith = new Set(requests('campaign').map(({ message }) => message))
  let floor = 0
  return {
    cluster,
    node,
    /** The number of asks since the start. */
    asks: (to = 'campaign') =>
      requests(to).filter(({ message }) => !startedWith.has(message)).length,
    async load(data: CatalogData) {
      for (const i of cluster.nodes.keys()) ads.at(i).load(data)
      await cluster.clock.advance('1s')
    },
    /** Causes an auction of one site, which may reuse offers. */
    async editSite() {
      const { sites, ...rest } = node.catalog.current
      await this.load({ ...rest, sites: sites.with(0, { ...sites[0]!, floorCpmMicros: ++floor }) })
    },
    request() {
      const bidders = cluster.nodes[0].createProbe<number>()
      refOf(node, AuctioneerEntity, 'site-0').tell({ type: 'RunAuction', replyTo: bidders.ref })
      return bidders
    },
    shoes: (site = 'site-0') =>
      node.flat.read(site, 'slot-0').filter((view) => view.campaignId === SHOES),
    [Symbol.asyncDispose]: () => ads[Symbol.asyncDispose](),
  }
}

it(
  'a campaign edit causes one bid request to that campaign from each node that runs auctions',
  { tags: 'long' },
  async () => {
    await using t = await start(catalogWith(), 3)
    await t.load(catalogWith({ creatives: [creativeOf('shoes-2')] }))
    await t.cluster.clock.advance('10s')

    const auctions = t.cluster.messages({ to: 'auctioneer', type: 'TurnStarted' })
    expect(t.asks()).toBe(new Set(auctions.map(({ node }) => node)).size)
    expect(t.asks('campaign/adv|hats')).toBe(0)
    for (const i of PAGES.keys())
      expect(t.shoes(`site-${i}`)).toMatchObject([{ creativeId: 'shoes-2' }])
  },
)

it('an auction after a site edit reuses cached bids, unlike an explicitly requested auction', async () => {
  await using t = await start()
  await t.editSite()
  expect(t.shoes()).toMatchObject([{ floorMicros: 1 }])
  expect(t.asks()).toBe(0)

  await t.request().expectMessage(2)
  expect(t.asks()).toBe(2)
})

it("each site's auction filters a campaign's cached bid by site allowlist, category, creative size and floor price", async () => {
  const catalog = catalogWith({
    siteAllowlist: [0, 1, 2, 3, 4].map((i) => `site-${i}`),
    categories: ['sport', 'travel'],
    creatives: [creativeOf('shoes-1'), { ...creativeOf('shoes-wide'), width: 728 }],
  })
  const [page] = catalog.sites[0]!.pages
  const changes = [
    { pages: [{ ...page!, categoryScores: { news: 1, travel: 0.5 } }] },
    { pages: [{ ...page!, categoryScores: { news: 1 } }] },
    { pages: [{ ...page!, slots: [{ ...page!.slots[0]!, width: 728 }] }] },
    { floorCpmMicros: 6e6 },
  ]
  const sites = catalog.sites.slice(0, 6).map((site, i) => ({ ...site, ...changes[i] }))
  await using t = await start({ ...catalog, sites })

  expect(
    sites.map(({ siteId }) => t.shoes(siteId).map((ad) => `${ad.creativeId} ${ad.category}`)),
  ).toEqual([['shoes-1 travel'], [], ['shoes-wide sport'], [], ['shoes-1 sport'], []])
})

it.each([
  { epoch: 2 },
  { configHash: 1 },
  { maxCpmMicros: 1 },
  { isExhausted: true },
  { status: 'Paused' },
] as const)(
  'a node requests a new bid from a campaign whose record has changed, even if the change was then reverted: %o',
  async (change) => {
    await using t = await start()
    const record = t.node.directory.recordOf(SHOES)!
    t.node.directory.observe({ ...record, ...change, revision: record.revision + 1 })
    t.node.directory.observe({ ...record, revision: record.revision + 2 })
    await t.cluster.clock.advance('1s')

    expect(t.asks(`campaign/${SHOES}`)).toBeGreaterThan(0)
    expect(t.asks('campaign/adv|hats')).toBe(0)
  },
)

it("a node requests a new bid when a campaign's catalog entry changes, without waiting for the replicated campaign record", async () => {
  await using t = await start()
  vi.spyOn(t.node.directory, 'observe').mockReturnValue()
  await t.load(catalogWith({ creatives: [creativeOf('shoes-2')] }))

  expect(t.shoes()).toMatchObject([{ creativeId: 'shoes-2' }])
  expect(t.asks()).toBe(1)
})

it.each([
  { epoch: 7 },
  { bids: [] },
  { bids: [{ category: 'sport', cpmMicros: 2e6 }] },
  { creatives: [creativeOf('shoes-2')] },
])(
  "an auction is repeated when a campaign's bid does not match the auctioneer's version of the catalog (case %#)",
  async (other) => {
    await using t = await start()
    const before = t.shoes()
    const bid = Reflect.get(Campaign.prototype, 'bid')
    using _ = vi.spyOn(Campaign.prototype, 'bid').mockImplementation(function (
      this: Campaign,
      ...ask
    ) {
      const reply = bid.apply(this, ask)
      return reply.campaignId === SHOES && t.asks(`campaign/${SHOES}`) <= 1
        ? { ...reply, ...other }
        : reply
    })
    t.request()
    await t.cluster.clock.advance('10s')

    expect([t.asks(`campaign/${SHOES}`), t.asks('campaign/adv|hats')]).toEqual([2, 1])
    expect(t.shoes()).toMatchObject([{ creativeId: 'shoes-1', cpmMicros: before[0]!.cpmMicros }])
  },
)

it('a bid that was in flight while its campaign changed is not cached', async () => {
  await using t = await start()
  const reply = t.cluster.intercept({ type: 'CampaignBidResponse', from: `campaign/${SHOES}` })
  t.request()
  const held = await reply
  t.node.load(catalogWith({ maxCpmMicros: 8e6 }))
  await t.cluster.clock.advance('500ms')
  held.deliver()
  await t.cluster.clock.advance('1s')
  await t.editSite()

  expect(t.shoes()).toMatchObject([{ cpmMicros: 8e6 }])
  expect(t.asks('campaign/adv|hats')).toBe(1)
})

it(
  'a cached bid is reused for five minutes, and then requested again',
  { tags: 'long' },
  async () => {
    await using t = await start()
    await t.cluster.clock.advance('280s')
    expect(t.asks()).toBe(0)
    await t.cluster.clock.advance('20s')
    await t.editSite()
    expect(t.asks()).toBe(2)
  },
)

it('a node drops the cached bid of a campaign whose record is removed', async () => {
  await using t = await start()
  const hats = t.node.directory.recordOf('adv|hats')!
  vi.spyOn(t.node.directory, 'records').mockReturnValue([hats])
  vi.spyOn(t.node.directory, 'recordOf').mockImplementation((id) =>
    id === SHOES ? undefined : hats,
  )
  await t.editSite()

  expect(t.node.offers.size).toBe(1)
})

it('an auction has at most 64 bid requests in flight', { tags: 'long' }, async () => {
  await using t = await start(
    manySites([1], ...Array.from({ length: 200 }, (_, i) => campaignOf(`c${i}`))),
  )
  for (let i = 0; i < 200; i++)
    t.cluster.intercept({ type: 'CampaignBidResponse' }).then(
      (reply) => reply.drop(),
      () => {},
    )
  const bidders = t.request()
  await t.cluster.clock.advance('500ms')
  expect(t.asks()).toBe(64)
  await bidders.expectMessage(0, '600ms')
  expect(t.asks()).toBe(128)
  expect(t.node.flat.size).toBe(50)

  await t.cluster.clock.advance('10s')
  expect(t.asks()).toBe(400)
})

it("an edited campaign's new price reaches the serve index through a retry if the first bid is lost", async () => {
  await using t = await start()
  const reply = t.cluster.intercept({ type: 'CampaignBidResponse', from: `campaign/${SHOES}` })
  t.node.load(catalogWith({ maxCpmMicros: 8e6 }))
  const held = await reply
  held.drop()
  await t.cluster.clock.advance('700ms')
  expect([t.asks(), t.node.auctions.size]).toEqual([1, 0])

  await t.cluster.clock.advance('3s')
  expect(t.asks()).toBe(2)
  for (const i of PAGES.keys()) expect(t.shoes(`site-${i}`)).toMatchObject([{ cpmMicros: 8e6 }])
})

it('a bid that arrives after the auction has ended is used in the next auction, without another bid request', async () => {
  await using t = await start()
  const reply = t.cluster.intercept({ type: 'CampaignBidResponse', from: `campaign/${SHOES}` })
  t.node.load(catalogWith({ creatives: [creativeOf('shoes-2')] }))
  const held = await reply
  await t.cluster.clock.advance('1500ms')
  expect(t.shoes()).toEqual([])
  held.deliver()
  await t.cluster.clock.advance('3s')

  expect(t.asks()).toBe(1)
  expect(t.shoes()).toMatchObject([{ creativeId: 'shoes-2' }])
})

it.each([
  ['category', { categories: ['food', 'sport'] }, { categories: ['sport'] }],
  ['site', { siteAllowlist: PAGES.map((_, i) => `site-${i}`) }, { siteAllowlist: ['site-3'] }],
])(
  "narrowing a campaign's targeting by %s does not remove the ad from a site that is still targeted",
  async (_, before, after) => {
    await using t = await start(catalogWith(before))
    // A campaign's record reaches the auctions after its entry in the catalog.
    const records = [...t.node.directory.records()]
    vi.spyOn(t.node.directory, 'records').mockImplementation(() => records.values() as never)
    await t.load(catalogWith(after))

    expect(t.shoes('site-3')).toHaveLength(1)
  },
)
