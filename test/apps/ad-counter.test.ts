import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { runAdCounter } from '../../apps/ad-counter/src/ad-counter.ts'
import { type AdCounterConfig, defaultConfig } from '../../apps/ad-counter/src/config.ts'
import { adCounterApp } from '../../apps/ad-counter/src/program.ts'
import { isAsPromised } from '../../apps/ad-counter/src/report.ts'
import { roundsOf } from '../../apps/ad-counter/src/round.ts'
import app from '../../apps/ad-counter/src/app.ts'
import { activeAds, activeAdsOf, countView, viewsOf } from '../../apps/ad-counter/src/device.ts'

async function begin(seed: number, overrides: Partial<AdCounterConfig> = {}) {
  const config = { ...defaultConfig, ...overrides }
  const t = await testApp(adCounterApp(roundsOf(config)), {
    strict: 'warnings',
    seed,
    arbiter: true,
  })
  const { nodes } = t
  let opened = 0
  const openClient = () => t.openEdge({ syncIntervalMs: 0, nodes: [nodes[opened++ % 3]!] })
  const sleep = (ms: number) => t.clock.advance(ms)
  return { ...t, report: () => runAdCounter({ nodes, openClient, sleep }, config) }
}

describe('the ad counter on three nodes', () => {
  it('counts each ad view exactly once, with both online and offline clients', async () => {
    await using t = await begin(7)

    const report = await t.report()

    expect(isAsPromised(report)).toBe(true)
    const [online, offline] = report.rounds
    expect(online).toMatchObject({ requests: 50, lost: 0, countedTwice: 0, allStopped: true })
    expect(offline).toMatchObject({ requests: 50, lost: 0, countedTwice: 0, allStopped: true })
    expect(offline?.offlineClients).toHaveLength(2)
    expect(report.linkMessages).toBeGreaterThan(0)
  })

  it("at 100 ms between requests, exceeds an ad's view limit only in the round with offline clients", async () => {
    await using t = await begin(8, { pauseMs: 100 })

    const { rounds } = await t.report()

    // With 100 ms between requests every view is known everywhere before the next.
    expect(rounds[0]?.ads.map(({ shown }) => shown)).toEqual([5, 5, 5, 5, 5])
    expect(rounds[0]?.nothingToShow).toBe(25)
    // Offline clients hear nothing of the limit: what they show beyond it is counted all the same.
    expect(rounds[1]?.ads[0]?.shownOffline).toBeGreaterThan(0)
    expect(rounds[1]?.ads[0]?.beyondLimit).toBeGreaterThan(0)
  })

  it('loses no view when the network is partitioned during the run', async () => {
    await using t = await begin(9, { pauseMs: 50, limit: 3 })

    const running = t.report()
    await t.clock.advance(300)
    t.network.partition(['c'])
    await t.clock.advance(4_000)
    t.network.heal()
    const report = await running

    expect(isAsPromised(report)).toBe(true)
    // Both sides went on showing: the price of not asking anybody.
    expect(report.rounds[0]?.ads.some(({ beyondLimit }) => beyondLimit > 0)).toBe(true)
    expect(t.nodes.every(({ cluster }) => !cluster.isShutDown)).toBe(true)
  })

  it('produces the same report for the same seed', { tags: 'long' }, async () => {
    const tell = async () => {
      await using t = await begin(3, { pauseMs: 1 })
      return await t.report()
    }

    expect(await tell()).toEqual(await tell())
  })
})

it("the ad counter withdraws an ad when a reconnecting device reports more views than the ad's limit", async () => {
  const [round] = roundsOf(defaultConfig)
  await using t = await testApp(app, { arbiter: true, strict: 'warnings' })
  await using device = await t.openEdge()
  device.subscribe(activeAdsOf(round))
  await device.whenReached(activeAdsOf(round), ({ size }) => size === 5)

  device.cutOff()
  for (let view = 0; view < 7; view++) await countView(device, round, 'ad-1')
  await t.clock.advance('5s')
  expect(activeAds(device, round)).toContain('ad-1')
  device.heal()
  await device.whenReached(activeAdsOf(round), (ads) => !ads.has('ad-1'))
  await device.whenSynced()

  await t.restart()
  await using another = await t.openEdge()
  const active = await another.whenReached(activeAdsOf(round), ({ size }) => size > 0)
  expect([...active.values()].sort()).toEqual(['ad-2', 'ad-3', 'ad-4', 'ad-5'])
  expect(t.nodes[0].data.read(viewsOf(round, 'ad-1'))?.value).toBe(7)
})
