import { LWWMapKey } from 'troupe/replicator'
import { expect } from 'vitest'
import { SeededRandom } from '../../apps/ad-server/src/serving/sampling/random.ts'
import { startAds } from '../apps/ad-server-app.ts'
import { campaignOf, creativeOf, scenarioOf } from '../apps/ad-server-cluster.ts'
import { threadOf } from './ad-threads.ts'
import { arbiter } from './seeds.ts'

const sum = (amounts: Iterable<number>) => [...amounts].reduce((all, each) => all + each, 0)

/** Traffic on three nodes that books what each creative was paid. */
async function traffic(seed: number, dailyBudgetMicros: number, hasArbiter = arbiter(seed)) {
  const creatives = Array.from({ length: 40 }, (_, i) => creativeOf(`c${i}`))
  const ads = await startAds(scenarioOf(campaignOf('shoes', { dailyBudgetMicros, creatives })), {
    seed,
    arbiter: hasArbiter,
  })
  const paid = new Map<string, number>()
  /** Each running node gets `perSecond` requests. Resolves with the share that got an ad. */
  const run = async (seconds: number, perSecond: number) => {
    let [requests, served] = [0, 0]
    for (let second = 0; second < seconds; second++, await ads.wait(1)) {
      for (const i of [0, 1, 2].filter((each) => ads.cluster.nodes[each]?.isRunning)) {
        for (let k = 0; k < perSecond; k++, requests++) {
          const node = ads.node(i)
          // Every second request goes to the serving thread.
          const decision = (k % 2 ? threadOf(node) : node).decide(
            { site: 'site-1', slots: ['top'] },
            node.moment(),
          )
          const ad = decision.type === 'Served' ? decision.ads[0] : undefined
          if (ad === undefined) continue
          served++
          paid.set(
            ad.creative.creativeId,
            (paid.get(ad.creative.creativeId) ?? 0) + ad.amountMicros,
          )
        }
      }
    }
    return served / requests
  }
  /** Every ad is charged and reported once, and all but `unknownMax` micros with their creative. */
  const check = async (unknownMax = 0) => {
    await ads.wait(30)
    const { rows, totals } = (await ads.admin('GET /reports')).body
    const { spentMicros } = (await ads.admin('GET /campaigns/shoes/spend')).body
    let unknownMicros = 0
    for (const row of rows)
      if (row.creativeId === '') unknownMicros = row.spentMicros
      else expect(row.spentMicros).toBeLessThanOrEqual(paid.get(row.creativeId) ?? 0)
    expect([totals.spentMicros, spentMicros]).toEqual(Array(2).fill(sum(paid.values())))
    expect(unknownMicros).toBeLessThanOrEqual(unknownMax)
    expect(totals.impressions * 1_000).toBeLessThanOrEqual(spentMicros)
    expect(totals.impressions * 1_000).toBeGreaterThanOrEqual(spentMicros - unknownMicros)
    expect(spentMicros).toBeLessThanOrEqual(dailyBudgetMicros)
    return { spentMicros: spentMicros as number, unknownMicros }
  }
  return { ...ads, paid, run, check }
}

/** The rate is 7 times what the smallest reserve pays for. Odd seeds run on the arbiter. */
export async function adsOutlastOutage(seed: number) {
  const { cluster, run, check } = await traffic(seed, 1e9, seed % 2 === 1)
  await run(20 + new SeededRandom(seed).below(130), 25)
  cluster.store.fail()
  expect(await run(300, 25)).toBe(1)
  cluster.store.heal()
  await run(10, 25)
  await check()
}

/** Failing writes may be stored nonetheless, and single nodes crash a second after their last ad. */
export async function reportEqualsCharges(seed: number) {
  const random = new SeededRandom(seed)
  const { cluster, run, check, wait } = await traffic(seed, [3e6, 1e9][seed % 2] as number)
  let unknownMax = 0
  for (let round = 0; round < 5; round++) {
    const share = [0, 0.3, 1][random.below(3)]
    cluster.store.fail(share)
    await run(2 + random.below(12), 40)
    cluster.store.heal()
    if (random.next() < 0.6) {
      await cluster.nodes[random.below(3) as 0].restart()
      if (share !== 1) unknownMax += 5 * 40 * 1_000
    }
    await wait(random.below(8))
  }
  expect((await check(unknownMax)).spentMicros).toBeGreaterThan(0)
}

/**
 * On the arbiter: one node crashes, all crash, one is partitioned until it is evicted, or one crashes during an outage
 * of the store. The traffic pauses for the journal's last write, so every ad must be charged. Only a crash may lose
 * creatives and sites, and those of at most five seconds.
 */
export async function journalChargesLostNodes(seed: number) {
  const random = new SeededRandom(seed)
  const { cluster, paid, run, check, wait, node } = await traffic(seed, 1e9, true)
  const running = () => [0, 1, 2].filter((i) => cluster.nodes[i]?.isRunning)
  cluster.always('no node knows of more spend than was served', () =>
    running().every(
      (i) => (node(i).directory.recordOf('adv|shoes')?.spentMicros ?? 0) <= sum(paid.values()),
    ),
  )
  const secondMicros = 3 * 10 * 1_000
  let unknownMicros = 0
  for (let round = 0; round < 4; round++) {
    const fault = (seed + round) % 4
    const victim = cluster.nodes[random.below(3) as 0]
    await run(3 + random.below(25), 10)
    if (fault === 2) cluster.store.fail()
    if (fault === 3) cluster.network.partition([victim.name])
    if (fault >= 2) await run(fault === 2 ? 10 + random.below(20) : 1, 10)
    await wait(1)
    if (fault === 3) await cluster.clock.until(() => running().length < 3, '60s')
    else for (const each of fault === 1 ? cluster.nodes : [victim]) each.crash()
    await wait(random.below(4))
    cluster.store.heal()
    cluster.network.heal()
    await Promise.all(cluster.nodes.filter((each) => !each.isRunning).map((each) => each.restart()))
    ;({ unknownMicros } = await check(unknownMicros + (fault === 2 ? 0 : 5 * secondMicros)))
  }
  // Whatever the stored copies have brought back is forgotten again.
  await wait(190)
  for (const { data } of cluster.nodes) {
    const map = data.read(LWWMapKey.create('lease-spend-durable')) as unknown
    expect(map).toMatchObject({ tombstones: 0 })
  }
}
