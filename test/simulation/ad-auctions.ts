import { expect } from 'vitest'
import type { CatalogData } from '../../apps/ad-server/src/catalog/catalog-data.ts'
import { SeededRandom } from '../../apps/ad-server/src/serving/sampling/random.ts'
import { startAds } from '../apps/ad-server-app.ts'
import { campaignOf, manySites } from '../apps/ad-server-cluster.ts'
import { arbiter } from './seeds.ts'

const CAMPAIGNS = ['shoes', 'hats', 'tea']
/** The first site needs two turns for an auction. */
const PAGES = [55, 3, 2, 2, 1, 1, 1, 1, 1, 1]
const NODES = [0, 1, 2] as const

/** Every entry that the index should have. No slot has more bidders than places. */
function expectedIndex({ sites, campaigns }: CatalogData): string[] {
  return sites.flatMap(({ siteId, floorCpmMicros, pages }) =>
    pages.flatMap(({ slots }) =>
      slots.flatMap(({ slotId }) =>
        campaigns
          .filter((each) => each.status === 'Active' && each.maxCpmMicros >= floorCpmMicros)
          .map((each) => `${siteId}|${slotId} ${each.campaignId}-1 ${each.maxCpmMicros}`),
      ),
    ),
  )
}

/**
 * Edits arrive through any node while bids are late or lost, and nodes crash, leave or are cut off. The indexes must
 * follow within 40 s, long before the periodic auctions have repaired all sites.
 */
export async function indexFollowsCatalog(seed: number) {
  const random = new SeededRandom(seed)
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)] as T
  const catalog = manySites(PAGES, ...CAMPAIGNS.map((name) => campaignOf(name)))
  const { cluster, node, admin, wait } = await startAds(catalog, { seed, arbiter: arbiter(seed) })
  // An edit may be refused or unconfirmed. The stored catalog is what counts.
  const edit = (route: string, input?: unknown, through: number = pick(NODES)) =>
    admin(route, input, through)
  const site = () => `/sites/site-${random.below(PAGES.length)}`
  const campaign = () => `/campaigns/${pick(CAMPAIGNS)}`
  const reprice = () => edit(`PATCH ${campaign()}`, { maxCpmMicros: pick([2e6, 4e6, 6e6]) })

  const interceptions: Promise<unknown>[] = []
  const steps = [
    reprice,
    () => edit(`PATCH ${site()}`, { floorCpmMicros: pick([1e6, 3e6, 5e6]) }),
    () => edit(`POST ${campaign()}/${pick(['pause', 'resume', 'resume'])}`),
    () => edit(`POST ${site()}/auction`),
    async () => {
      // Above every bid, so that the site needs all bids of its next auction.
      const emptied = site()
      await edit(`PATCH ${emptied}`, { floorCpmMicros: 7e6 })
      await wait(1)
      const held: { drop(): void; deliver(): void }[] = []
      for (let i = 0; i < 2; i++)
        interceptions.push(
          cluster.intercept({ type: 'CampaignBidResponse' }).then(
            (bid) => (i === 0 ? bid.drop() : held.push(bid)),
            () => {},
          ),
        )
      await edit(`PATCH ${emptied}`, { floorCpmMicros: 1e6 })
      await cluster.clock.advance(500 + random.below(1_000))
      for (const bid of held) bid.deliver()
    },
    async () => {
      // The node that is cut off never sees the pause.
      const [path, cutOff] = [campaign(), random.below(3) as 0]
      cluster.network.partition([cluster.nodes[cutOff].name])
      for (const action of ['pause', 'resume'])
        await edit(`POST ${path}/${action}`, undefined, (cutOff + 1) % 3)
      cluster.network.heal()
      await wait(10) // it may have been downed meanwhile, and then restarts
      await cluster.clock.until(() => cluster.nodes[cutOff].isRunning)
    },
    async () => {
      await reprice()
      await cluster.clock.advance(200 + random.below(600))
      const leaving = cluster.nodes[pick(NODES)]
      if (random.next() < 0.5) await leaving.leave()
      await leaving.restart()
    },
  ]
  const indexOf = (i: number) => {
    const { flat } = node(i)
    const entriesOf = (slot: string) =>
      flat.viewsOf(slot).map((view) => `${slot} ${view.creativeId} ${view.cpmMicros}`)
    return flat.namespaces().flatMap(entriesOf).toSorted()
  }
  const expected = () => expectedIndex(node().catalog.current).toSorted()
  const isAtRest = (i: number) =>
    node(i).auctions.size === 0 && indexOf(i).join() === expected().join()

  // An edit of a campaign auctions every site again, which would hide an earlier fault. So each round is checked.
  for (let round = 0; round < 5; round++) {
    for (let left = 1 + random.below(3); left > 0; left--) {
      await pick(steps)()
      await cluster.clock.advance(pick([0, 50, 300, 1_500]))
    }
    await wait(2)
    for (let second = 0; second < 40 && !NODES.every(isAtRest); second++) await wait(1)
    for (const i of NODES) {
      expect(indexOf(i), `the index of node ${i} in round ${round}`).toEqual(expected())
      expect(node(i).flat.size).toBe(expected().length)
      expect(node(i).auctions.size, `the queue of node ${i} in round ${round}`).toBe(0)
    }
  }
  // In some seeds no campaign bids. A filter that matches nothing fails the test, unless its outcome is awaited.
  await Promise.all(interceptions)
}
