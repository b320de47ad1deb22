import { randomBytes } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { defineApp, entity } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import app from '../../apps/ad-server/src/app.ts'
import { validated } from '../../apps/ad-server/src/catalog/changes.ts'
import { fromParts, toParts } from '../../apps/ad-server/src/catalog/parts.ts'
import { realTime } from '../../apps/ad-server/src/scenario-clock.ts'
import type { CatalogData } from '../../apps/ad-server/src/catalog/catalog-data.ts'
import { startAds } from './ad-server-app.ts'
import { campaignOf, creativeOf, scenarioOf } from './ad-server-cluster.ts'

const fileOf = (ids: string, fields = {}) =>
  validated(scenarioOf(...ids.split(' ').map((id) => campaignOf(id, fields))))
const summary = ({ campaigns }: CatalogData) =>
  campaigns.map((each) => `${each.campaignId} ${each.status} ${each.maxCpmMicros / 1e6}`)

async function storeWith(state: object) {
  const old = entity('catalog', {
    state: { current: {} } as object,
    methods: { set: (self) => void (self.state = state) },
  })
  const store = memoryStore()
  await using before = await testApp(defineApp({ name: 'ads', entities: { old } }), {
    strict: 'warnings',
    store,
    nodes: 1,
  })
  await before.client.old('main').set()
  return store
}

describe('the import of a catalog file at node startup', () => {
  async function start(file: CatalogData) {
    const ads = await startAds(file)
    const restart = (i: number, copy: CatalogData) =>
      ads.cluster.run(ads.node(i).sync.open(copy, true))
    const reload = (i: number, copy: CatalogData) => ads.cluster.run(ads.node(i).sync.import(copy))
    const listed = async () => summary((await ads.admin('GET /catalog')).body)
    return { ...ads, restart, reload, listed }
  }
  const cpm = (dollars: number) => ({ maxCpmMicros: dollars * 1e6 })

  it(
    'leaves the catalog unchanged if the file is an older version that was already imported',
    { tags: 'long' },
    async () => {
      const { restart, reload, listed } = await start(fileOf('tea banned', cpm(5)))
      await reload(0, fileOf('tea new', cpm(6)))
      await restart(1, fileOf('tea banned', cpm(5)))
      expect(await listed()).toEqual(['tea Active 6', 'new Active 6'])
    },
  )

  it(
    "applies a new file's edits without restoring removed or paused campaigns",
    { tags: 'long' },
    async () => {
      const { restart, reload, listed } = await start(fileOf('tea banned', cpm(5)))
      await reload(0, fileOf('tea', { ...cpm(5), status: 'Paused' }))
      const edited = fileOf('tea banned', cpm(7))
      for (const i of [1, 1, 2]) await restart(i, edited)
      expect(await listed()).toEqual(['tea Paused 7'])
      await reload(1, edited)
      expect(await listed()).toEqual(['tea Active 7', 'banned Active 7'])
    },
  )

  it(
    'does not restore a deleted slot when the file moves that slot to another page',
    { tags: 'long' },
    async () => {
      const file = fileOf('tea')
      const { admin, restart } = await start(file)
      await admin('DELETE /sites/site-1/slots/top')
      const sites = file.sites.map((site) => ({
        ...site,
        pages: site.pages.map((page) => ({ ...page, url: `${page.url}moved` })),
      }))
      await restart(0, { ...file, sites })
      const site = JSON.stringify((await admin('GET /sites/site-1')).body)
      expect(site).toContain('moved')
      expect(site).not.toContain('"top"')
    },
  )

  const paused = { status: 'Paused' }

  it(
    "restores campaigns that another node's startup file had paused or removed",
    { tags: 'long' },
    async () => {
      const { admin, restart, listed } = await start(fileOf('tea back other'))
      await admin('DELETE /campaigns/other')
      await restart(0, fileOf('tea new', paused))
      await restart(1, fileOf('tea new back other'))
      expect(await listed()).toEqual(['tea Active 5', 'new Active 5', 'back Active 5'])
    },
  )

  it(
    'resumes a campaign that an earlier file paused, even if another node opened the new file first',
    { tags: 'long' },
    async () => {
      const { restart, reload, listed } = await start(fileOf('tea'))
      await reload(0, fileOf('tea', paused))
      for (const i of [1, 0]) await restart(i, fileOf('tea', cpm(7)))
      expect(await listed()).toEqual(['tea Active 7'])
    },
  )

  it.each(['before', 'after'])(
    'does not resume a campaign that both a file and the admin API paused (API call %s the file)',
    { tags: 'long' },
    async (when) => {
      const { admin, restart, listed } = await start(fileOf('tea'))
      if (when === 'before') await admin('POST /campaigns/tea/pause')
      await restart(0, fileOf('tea', paused))
      if (when === 'after') await admin('POST /campaigns/tea/pause')
      await restart(0, fileOf('tea', cpm(7)))
      expect(await listed()).toEqual(['tea Paused 7'])
      await restart(0, fileOf('new'))
      await restart(0, fileOf('new tea'))
      expect(await listed()).toEqual(['new Active 5'])
    },
  )

  it.each([
    [[], 'tea Active 5'],
    [['unknown'], 'tea Paused 5'],
  ])(
    'resumes a paused campaign stored by an earlier release only if no takedown is stored (takedowns: %j; resulting campaign: %s)',
    async (takedowns, expected) => {
      const catalog = new Uint8Array(gzipSync(JSON.stringify(fileOf('tea', paused))))
      const state = { current: { revision: 1, catalog, takedowns }, imported: catalog }
      const store = await storeWith(state)
      await using t = await testApp(app, {
        strict: 'warnings',
        store,
        nodes: 1,
        deps: { settings: { origin: realTime } },
      })
      const { sync, catalog: served } = t.nodes[0].deps.ads
      await t.run(sync.open(fileOf('tea'), true))
      expect(summary(served.current)).toEqual([expected])
    },
  )

  it(
    'applies a file that reverts the edit made by the previous file',
    { tags: 'long' },
    async () => {
      const { restart, listed } = await start(fileOf('tea', cpm(5)))
      await restart(0, fileOf('tea', cpm(6)))
      await restart(0, fileOf('tea', cpm(5)))
      expect(await listed()).toEqual(['tea Active 5'])
    },
  )
})

it(
  'an edit to a catalog of over 1 MB gzipped rewrites only one stored part',
  { tags: 'long' },
  async () => {
    const pages = Array.from({ length: 2_200 }, () => ({
      url: `/${randomBytes(500).toString('hex')}`,
    }))
    const large = validated({ ...fileOf('tea'), sites: [{ siteId: 'big', pages }] })
    expect(gzipSync(JSON.stringify(large)).length).toBeGreaterThan(1_000_000)
    const { admin, cluster, node } = await startAds(fileOf('tea'))
    await cluster.run(node().sync.import(large))
    const written = () => cluster.timeline('catalog').filter(({ name }) => name === 'add').length
    const before = written()

    expect((await admin('PATCH /campaigns/tea', { maxCpmMicros: 7e6 }, 1)).status).toBe(200)
    expect(written() - before).toBe(1)
    expect((await admin('GET /catalog', undefined, 2)).body.sites).toEqual(large.sites)
  },
)

it('an edit copies only its campaign or site, on every node', async () => {
  const file = validated({ ...fileOf('a b c'), sites: [{ siteId: 'x' }, { siteId: 'y' }] })
  const { admin, node, wait } = await startAds(file)
  const itemsOn = (i: number) => {
    const { campaigns, sites } = node(i).catalog.current
    return [...campaigns, ...sites]
  }
  for (const [route, body, copied] of [
    ['POST /campaigns/b/pause', undefined, 'b'],
    ['PATCH /campaigns/c', { maxCpmMicros: 7e6 }, 'c'],
    ['DELETE /campaigns/a/creatives/a-1', undefined, 'a'],
    ['POST /sites/y/slots', { slotId: 'box', width: 300, height: 250 }, 'y'],
  ] as const) {
    const before = new Set([0, 1, 2].flatMap(itemsOn))
    expect((await admin(route, body)).status, route).toBeLessThan(300)
    await wait()
    const copies = [0, 1, 2].flatMap(itemsOn).filter((each) => !before.has(each))
    expect(copies.map((each) => ('siteId' in each ? each.siteId : each.campaignId))).toEqual(
      Array(3).fill(copied),
    )
  }
  expect(await admin('POST /campaigns/a/creatives', creativeOf('c-1'))).toMatchObject({
    status: 409,
    body: { error: expect.stringContaining('campaigns[2].creatives[0].creativeId: "c-1" is') },
  })
})

it('toParts splits a catalog, and fromParts restores the identical catalog', () => {
  const pages = Array.from({ length: 300 }, (_, i) => ({ url: `/${i}` }))
  const catalog = validated({
    ...fileOf('a b c'),
    sites: ['x', 'y'].map((siteId) => ({ siteId, pages })),
  })
  const parts = toParts(catalog).map(([, part]) => part)
  expect(parts.length).toBeGreaterThan(4)
  expect(JSON.stringify(fromParts(parts))).toBe(JSON.stringify(catalog))
  expect(fromParts([])).toEqual(validated({}))
})

it(
  'all 30 campaigns that are created concurrently through different nodes end up in the catalog',
  { tags: 'long' },
  async () => {
    const { admin } = await startAds(fileOf('tea'))
    const ids = Array.from({ length: 30 }, (_, i) => `c${i}`)
    const replies = await Promise.all(
      ids.map((id, i) => admin('POST /campaigns', campaignOf(id), i % 3)),
    )
    expect(replies.map(({ status }) => status)).toEqual(ids.map(() => 201))
    const { body } = await admin('GET /campaigns')
    expect(body.map(({ campaignId }: { campaignId: string }) => campaignId).sort()).toEqual(
      [...ids, 'tea'].sort(),
    )
  },
)

it(
  'the admin API accepts a relative landing URL, and a budget too small for one impression',
  { tags: 'long' },
  async () => {
    const { admin } = await startAds(fileOf('tea'))
    for (const [route, body, status] of [
      ['POST /campaigns/tea/creatives', { ...creativeOf('x'), landingUrl: '/tea' }, 201],
      ['PATCH /campaigns/tea/creatives/tea-1', { landingUrl: '/tea' }, 200],
      ['PATCH /campaigns/tea/creatives/tea-1', { landingUrl: 'tea.example' }, 400],
      ['PATCH /campaigns/tea', { dailyBudgetMicros: 100 }, 200],
      ['POST /campaigns', campaignOf('new', { dailyBudgetMicros: 100 }), 201],
    ] as const)
      expect((await admin(route, body)).status, route).toBe(status)
  },
)

it('a campaign with a budget of 0 is accepted, and serves no ads', { tags: 'long' }, async () => {
  const stopped = { dailyBudgetMicros: 0 }
  const { admin, shown, wait } = await startAds(
    scenarioOf(campaignOf('filed', stopped), campaignOf('tea')),
  )
  expect(shown()).toBe('tea-1,tea-1,tea-1')
  expect((await admin('POST /campaigns', campaignOf('new', stopped))).status).toBe(201)
  expect(await admin('PATCH /campaigns/tea', stopped)).toMatchObject({
    status: 200,
    body: { ...stopped, status: 'Active' },
  })
  await wait()
  expect(shown()).toBe('-,-,-')
})

describe('a node that has missed a catalog change during a partition', () => {
  async function start(route: string, body?: object) {
    const ads = await startAds(fileOf('tea'), { stableAfterMs: 20_000 })
    const owner = (await ads.cluster.inspect('catalog', 'main')).node
    const lonely = ads.cluster.nodes.findLastIndex(({ name }) => name !== owner)
    ads.cluster.network.partition([ads.cluster.nodes[lonely as 0]])
    expect((await ads.admin(route, body, (lonely + 1) % 3)).status).toBeLessThan(300)
    const listed = async () => summary((await ads.admin('GET /catalog', undefined, lonely)).body)
    expect(await listed()).toEqual(['tea Active 5'])
    return { ...ads, lonely, listed }
  }

  it(
    'returns the change in the first admin API read after the partition heals',
    { tags: 'long' },
    async () => {
      const { cluster, listed } = await start('PATCH /campaigns/tea', { maxCpmMicros: 7e6 })
      cluster.network.heal()
      expect(await listed()).toEqual(['tea Active 7'])
    },
  )

  it.each(['short', 'served'])(
    'can delete a campaign created during the partition as soon as the partition heals (campaign id form: %s)',
    { tags: 'long' },
    async (form) => {
      const { admin, cluster, lonely } = await start('POST /campaigns', campaignOf('new'))
      cluster.network.heal()
      const id = form === 'short' ? 'new' : `${campaignOf('new').advertiserId}%7Cnew`
      expect((await admin(`DELETE /campaigns/${id}`, undefined, lonely)).status).toBe(200)
    },
  )

  it(
    'loads the change after the partition heals, without any admin request',
    { tags: 'long' },
    async () => {
      const { cluster, lonely, node, wait } = await start('PATCH /campaigns/tea', {
        maxCpmMicros: 7e6,
      })
      cluster.network.heal()
      await wait(15)
      expect(summary(node(lonely).catalog.current)).toEqual(['tea Active 7'])
    },
  )
})

it('the ad server accepts a catalog file with a relative landing URL and a budget of 100 micro-dollars', async () => {
  const file = fileOf('tea', { dailyBudgetMicros: 100 })
  Object.assign(file.campaigns[0]?.creatives[0] as object, { landingUrl: '/tea' })
  const { admin } = await startAds(file)

  expect(await admin('GET /campaigns/tea')).toMatchObject({
    body: { dailyBudgetMicros: 100, creatives: [{ landingUrl: '/tea' }] },
  })
})

it(
  'the ad server opens and edits a gzipped catalog stored in the format of release 0.2.0',
  { tags: 'long' },
  async () => {
    const file = fileOf('tea banned', { dailyBudgetMicros: 100 })
    Object.assign(file.campaigns[0]?.creatives[0] as object, { landingUrl: '/tea' })
    const stored = { ...file, campaigns: file.campaigns.slice(0, 1) }
    const [catalog, imported] = [stored, file].map(
      (each) => new Uint8Array(gzipSync(JSON.stringify(each))),
    )
    const state = { current: { revision: 7, catalog, takedowns: [] }, imported }
    const store = await storeWith(state)

    await using t = await testApp(app, {
      strict: 'warnings',
      store,
      deps: { settings: { origin: realTime } },
    })
    const { sync, catalog: served } = t.nodes[0].deps.ads
    await t.run(sync.open(file, true))
    expect((await t.inspect('catalog', 'main')).state).toEqual(state)
    await t.run(sync.change({ op: 'update', kind: 'campaign', id: 'tea', value: { name: 'Tea' } }))
    await t.run(
      sync.import({ ...file, campaigns: [...file.campaigns, ...fileOf('new').campaigns] }),
    )
    expect(served.current.campaigns).toMatchObject([
      {
        campaignId: 'tea',
        name: 'Tea',
        dailyBudgetMicros: 100,
        creatives: [{ landingUrl: '/tea' }],
      },
      { campaignId: 'new' },
    ])
  },
)

it(
  'during a store outage, a low bidder fills the slot once the higher bidders are paused or out of budget',
  { tags: 'long' },
  async () => {
    const poor = Array.from({ length: 50 }, (_, i) =>
      campaignOf(`poor${i}`, { dailyBudgetMicros: 5_000 }),
    )
    const { admin, cluster, serve } = await startAds(
      scenarioOf(...poor, campaignOf('rich', { maxCpmMicros: 1e6 })),
    )
    cluster.store.fail()
    await admin('POST /campaigns/poor0/pause')
    const shown = Array.from({ length: 300 }, () => serve()?.creativeId)
    expect(shown).not.toContain(undefined)
    expect(shown).not.toContain('poor0-1')
    expect(shown.at(-1)).toBe('rich-1')
  },
)
