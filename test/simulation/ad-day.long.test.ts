import { expect, it } from 'vitest'
import { DAY_MS } from '../../apps/ad-server/src/scenario-clock.ts'
import { SeededRandom } from '../../apps/ad-server/src/serving/sampling/random.ts'
import { builtInDrive } from '../../apps/ad-server/src/demo/scenario/built-in.ts'
import { startAds } from '../apps/ad-server-app.ts'

it('over a simulated day with crashes, each campaign spends over 95% of its budget without exhausting it before 23:00', async () => {
  const [speed, rate] = [240, 100]
  const { scenario, traffic } = builtInDrive({ slotsPerDay: rate * 3 * (86_400 / speed) })
  const { admin, cluster, node, wait } = await startAds(scenario, {
    speed,
    isPaced: true,
    arbiter: true,
  })
  const random = new SeededRandom(1)
  const served: { server: unknown; at: number; id: string; spentMicros: number }[] = []
  const beforeCrashes: typeof served = []
  const sumOf = (all: typeof served) => all.reduce((sum, { spentMicros }) => sum + spentMicros, 0)
  const tallies = new Map(
    scenario.campaigns.map((campaign) => [
      `${campaign.advertiserId}|${campaign.campaignId}`,
      { campaign, shown: 0, by23: 0 },
    ]),
  )
  const midnight = Math.floor((cluster.clock.now() * speed) / DAY_MS) * DAY_MS
  let crashes = 0
  for (let due = 0; ; await wait(0.037)) {
    const dayMs = cluster.clock.now() * speed - midnight
    const hour = dayMs / 3_600_000
    if (hour >= 23.95) break
    if (hour > 2 + 3 * crashes) {
      const [victim, since] = [node(crashes % 3), cluster.clock.now() - 5_100]
      beforeCrashes.push(
        ...served.splice(0).filter(({ server, at }) => server === victim && at >= since),
      )
      void cluster.nodes[crashes++ % 3]?.restart()
    }
    const serving = [0, 1, 2].filter((i) => cluster.nodes[i]?.isRunning && node(i).isReady)
    for (due += rate * 0.037 * traffic.volumeAt(traffic.startMs + dayMs); due >= 1; due--) {
      const place = traffic.nextPage(random.next())
      const { siteId, pages } = scenario.sites[place.site]!
      const server = node(serving[random.below(serving.length)])
      const decision = server.decide({
        site: siteId,
        slots: pages[place.page]!.slots.map((slot) => slot.slotId),
      })
      for (const ad of decision.type === 'Served' ? decision.ads : []) {
        if (ad === undefined) continue
        const tally = tallies.get(ad.creative.campaignId)!
        tally.shown += ad.amountMicros
        served.push({
          server,
          at: cluster.clock.now(),
          id: tally.campaign.campaignId,
          spentMicros: ad.amountMicros,
        })

        if (hour < 23) tally.by23 = tally.shown
        if (random.next() < server.catalog.creative(ad.creative.creativeId)!.creative.clickRate!)
          server.click({ ...ad.creative, ...ad, siteId })
      }
    }
  }
  await wait(45)

  expect(crashes).toBe(8)
  for (const {
    campaign: { campaignId, dailyBudgetMicros: budget },
    shown,
    by23,
  } of tallies.values()) {
    const { history } = (await admin(`GET /campaigns/${campaignId}/spend`)).body
    const { totals, rows } = (
      await admin(
        `GET /reports?campaignId=${campaignId}&from=${history[0].date}&to=${history[0].date}`,
      )
    ).body
    expect.soft(totals.spentMicros, campaignId).toBe(history[0].spentMicros)
    // Only what a node has served in the five seconds before its crash may lack a site.
    expect
      .soft(sumOf(rows.filter(({ siteId }: { siteId: string }) => siteId === '')), campaignId)
      .toBeLessThanOrEqual(sumOf(beforeCrashes.filter(({ id }) => id === campaignId)))
    expect.soft(Math.abs(history[0].spentMicros / shown - 1), campaignId).toBeLessThan(0.001)
    expect.soft(shown, campaignId).toBeLessThanOrEqual(budget)
    expect.soft(shown / budget, campaignId).toBeGreaterThan(0.95)
    expect.soft(by23 / budget, campaignId).toBeLessThan(0.99)
  }
}, 400_000)
