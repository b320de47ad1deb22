import { describe, expect, it, vi } from 'vitest'
import { realTime } from '../../apps/ad-server/src/scenario-clock.ts'
import { AdCluster, campaignOf, scenarioOf, shown, spendInfo } from './ad-server-cluster.ts'

// Minutes of three nodes' virtual time take seconds on a busy machine.
vi.setConfig({ testTimeout: 60_000 })

const ALL = [0, 1, 2] as const

describe("a campaign's daily budget", () => {
  /** Pays 100 impressions at the floor of a dollar. */
  const poor = campaignOf('shoes', { dailyBudgetMicros: 100_000 })

  it('is spent by three nodes until less than one bid is left, without overspending', async () => {
    await using ads = await AdCluster.start(scenarioOf(poor))
    await ads.isServed()
    let paidMicros = 3_000
    for (let round = 0; round < 200; round++) {
      for (const i of ALL) {
        const decision = ads.decide(i)
        if (decision.type === 'Served') paidMicros += decision.ads[0]?.amountMicros ?? 0
      }
      await ads.cluster.clock.advance('100ms')
    }

    // A rest that cannot pay the bid counts as nothing left.
    expect(paidMicros).toBeGreaterThan(100_000 - 5_000)
    expect(paidMicros).toBeLessThanOrEqual(100_000)
    expect(ALL.map((i) => ads.decide(i))).toEqual(
      ALL.map(() => ({ type: 'NoContent', reason: 'budget' })),
    )
    await ads.cluster.clock.advance('15s')
    expect(await spendInfo(ads)).toMatchObject({ spentMicros: paidMicros, outstandingMicros: 0 })
  })

  it('is not overspent when any one of the three nodes crashes while serving', async () => {
    for (const lost of ALL) {
      await using ads = await AdCluster.start(scenarioOf(poor))
      await ads.isServed()
      let paidMicros = 3_000
      for (let round = 0; round < 400; round++) {
        if (round === 20) ads.cluster.nodes[lost]?.crash()
        for (const i of ALL) {
          if (ads.cluster.nodes[i]?.isRunning !== true) continue
          const decision = ads.decide(i)
          if (decision.type === 'Served') paidMicros += decision.ads[0]?.amountMicros ?? 0
        }
        await ads.cluster.clock.advance('100ms')
      }

      expect(paidMicros).toBeLessThanOrEqual(100_000)
      expect(paidMicros).toBeGreaterThan(50_000)
      const survivor = lost === 0 ? 1 : 0
      const { spentMicros, outstandingMicros } = await spendInfo(ads, survivor)
      expect(spentMicros + outstandingMicros).toBeLessThanOrEqual(100_000)
      expect(spentMicros + outstandingMicros).toBeGreaterThanOrEqual(paidMicros)
    }
  })

  it('is renewed at midnight', async () => {
    const scenarioStartMs = Date.UTC(2026, 2, 2, 23, 59)
    const origin = { ...realTime, scenarioStartMs, realStartMs: (await startOfWorld()).wallMs }
    await using ads = await AdCluster.start(scenarioOf(poor), { origin })
    await ads.isServed()
    for (let round = 0; round < 100; round++) {
      for (const i of ALL) ads.decide(i)
      await ads.cluster.clock.advance('100ms')
    }
    expect(ads.decide(0)).toEqual({ type: 'NoContent', reason: 'budget' })

    await ads.cluster.clock.advance('1m')

    await ads.cluster.clock.until(
      () => shown(ads.decide(0)) === 'shoes-1',
      '10s',
      'an ad on the new day',
    )
  })
})

describe("a crashed node's budget leases", () => {
  it('are not recovered early when the wall clocks jump forward by an hour', async () => {
    await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')))
    await ads.isServed()
    ads.cluster.nodes[2]?.crash()
    // The other nodes return their leases.
    for (const i of [0, 1]) ads.at(i).load(scenarioOf(campaignOf('shoes', { status: 'Paused' })))
    await ads.cluster.clock.advance('2m')
    for (const node of ads.cluster.nodes) node.jumpWall(3_600_000)
    await ads.cluster.clock.advance('2m')
    expect((await spendInfo(ads)).outstandingMicros).toBeGreaterThan(0)

    // A reserve lasts 7.5 minutes, and is recovered 5 minutes later.
    await ads.cluster.clock.advance('9m')
    expect((await spendInfo(ads)).outstandingMicros).toBe(0)
  })
})

describe('budget pacing', () => {
  it('refuses most ad requests with the reason "paced" when the campaign\'s daily budget is small', async () => {
    // A dollar a day pays one impression in 86 seconds at the floor: 720 requests a minute must wait.
    const campaign = campaignOf('shoes', { dailyBudgetMicros: 1_000_000 })
    await using ads = await AdCluster.start(scenarioOf(campaign), { isPaced: true })
    const answers = new Map<string, number>()
    for (let round = 0; round < 600; round++) {
      for (const i of ALL) {
        const decision = ads.decide(i)
        const answer = decision.type === 'Served' ? 'served' : decision.reason
        answers.set(answer, (answers.get(answer) ?? 0) + 1)
      }
      await ads.cluster.clock.advance('250ms')
    }

    expect(answers.get('paced')).toBeGreaterThan(1_000)
  })
})

/** When virtual time begins, on the wall. */
async function startOfWorld(): Promise<{ readonly wallMs: number }> {
  await using ads = await AdCluster.start(scenarioOf(campaignOf('x')), { nodes: 1 })
  const { wallMs } = ads.at(0).moment()
  return { wallMs: wallMs - ads.cluster.clock.now }
}
