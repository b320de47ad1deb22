/** The ad server under every single fault. */
import { refOf, request } from 'troupe'
import { type Harness, exploreApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'
import { CatalogActor } from '../../apps/ad-server/src/actors/catalog-actor.ts'
import app from '../../apps/ad-server/src/app.ts'
import type { AdNode } from '../../apps/ad-server/src/ad-node.ts'
import type { CatalogData } from '../../apps/ad-server/src/catalog/catalog-data.ts'
import { campaignOf, scenarioOf, SHOES, shown } from './ad-server-cluster.ts'

type Ads = Harness<typeof app.entities, { ads: AdNode }>
/** The CI run of a commit that is not a release tries a sample of the messages. */
const EVERY = process.env['TROUPE_FEWER_SEEDS'] === '1' ? 19 : 1
vi.setConfig({ testTimeout: 600_000 })
const START_MS = Date.UTC(2026, 0, 1)
const settings = {
  origin: { realStartMs: START_MS, scenarioStartMs: START_MS, speed: 1 },
  pacing: { lead: 0.02, fixedThrottle: 0 },
}

const serve = (t: Ads) =>
  t.nodes
    .filter(({ isRunning }) => isRunning)
    .map(({ deps }) => shown(deps.ads.decide({ site: 'site-1', slots: ['top'] })))

/** Injects faults into the messages of `act`. Then it runs the check that `act` returns. */
async function explore(catalog: CatalogData, act: (t: Ads) => Promise<() => Promise<void>>) {
  let isActing = false
  let count = 0
  const { runs } = await exploreApp(
    app,
    {
      deps: { settings },
      arbiter: true,
      faults: 'all',
      strict: 'warnings',
      delayMs: 6_000,
      messages: ({ isDefault, message }) =>
        isActing && isDefault && message.type !== 'Tick' && ++count % EVERY === 0,
    },
    async (t) => {
      await t.run(t.nodes[0].deps.ads.sync.import(catalog))
      await t.clock.advance('3s')
      isActing = true
      const check = await act(t)
      isActing = false
      await check()
    },
  )
  expect(runs).toBeGreaterThan(3)
}

it("all running nodes eventually serve an auction's winner in each single-fault run of exploreApp", async () => {
  await explore(
    scenarioOf(campaignOf('shoes', { status: 'Paused' })),

    async (t) => {
      const resume = () => t.nodes[0].deps.ads.sync.import(scenarioOf(campaignOf('shoes')))
      let isConfirmed = false
      resume().then(
        () => (isConfirmed = true),
        () => {},
      )
      await t.clock.advance('1s')
      return async () => {
        if (!isConfirmed) await t.run(resume())
        await t.clock.until(() => serve(t).every((ad) => ad === 'shoes-1'), '20s')
      }
    },
  )
})

it("a campaign's spent and leased amounts stay within the budget in each single-fault run of exploreApp", async () => {
  // At $5 for a thousand ads, the budget buys 40.
  const catalog = scenarioOf(campaignOf('shoes', { dailyBudgetMicros: 200_000 }))
  const [site] = catalog.sites
  await explore(
    { ...catalog, sites: [{ ...site!, floorCpmMicros: 5_000_000 }] },

    async (t) => {
      let served = 0
      async function traffic(rounds: number) {
        for (let round = 0; round < rounds; round++, await t.clock.advance('200ms'))
          served += serve(t).filter(Boolean).length
      }
      t.always('no more is served than the budget buys', () => served * 5_000 <= 200_000)
      t.always('no node sees more spent and leased than the budget', () =>
        t.nodes.every((node) => {
          const record = node.isRunning ? node.deps.ads.directory.recordOf(SHOES) : undefined
          return record === undefined || record.spentMicros + record.outstandingMicros <= 200_000
        }),
      )
      t.sometimes('the budget is used up', () => served === 40)
      await traffic(5)
      return async () => {
        await traffic(60)
        const { spentMicros } = await request(t.client.campaign(SHOES), { type: 'GetSpendInfo' })
        expect(served).toBeGreaterThan(20)
        expect(spentMicros).toBeLessThanOrEqual(served * 5_000)
      }
    },
  )
})

it('a takedown is confirmed only after a majority of nodes stops serving the ad, in each single-fault run of exploreApp', async () => {
  await explore(scenarioOf(campaignOf('shoes')), async (t) => {
    await t.clock.until(() => serve(t).every(Boolean))
    let isConfirmed = false
    let servingAtConfirmation = 0
    t.always('a majority has stopped serving by the confirmation', () => servingAtConfirmation <= 1)
    t.sometimes('the takedown is confirmed', () => isConfirmed)
    // The bid of this auction can arrive after the takedown.
    t.client.auctioneer('site-1').tell({ type: 'RunAuction', replyTo: t.createProbe().ref })
    request(refOf(t.nodes[1], CatalogActor), { type: 'Pause', campaignId: 'shoes' }).then(
      (reply) => {
        if (reply !== 'Confirmed') return
        isConfirmed = true
        servingAtConfirmation = serve(t).filter(Boolean).length
      },
      () => {},
    )
    await t.clock.advance('1s')
    return async () => {
      for (let step = 0; step < 40; step++, await t.clock.advance('250ms'))
        if (isConfirmed) expect(serve(t).filter(Boolean)).toEqual([])
      // Without a confirmation, the nodes still have to agree.
      expect(new Set(serve(t)).size).toBe(1)
    }
  })
})
