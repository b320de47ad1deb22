import type { LWWMap } from 'troupe/crdt'
import { LWWMapKey } from 'troupe/replicator'
import { expect, it } from 'vitest'
import { parseMapKey } from '../../apps/ad-server/src/actors/serve-index/serve-index.ts'
import { SeededRandom } from '../../apps/ad-server/src/serving/sampling/random.ts'
import { startAds } from '../apps/ad-server-app.ts'
import { campaignOf, manySites } from '../apps/ad-server-cluster.ts'
import { seedList, seeds } from './seeds.ts'

const NODES = [0, 1, 2] as const

it.each(seedList(seeds(8)))(
  'the serve index prunes its tombstones after a long partition and a restart, and no removed ad reappears, seed %i',
  async (seed) => {
    const random = new SeededRandom(seed)
    const catalog = manySites([2, 2, 1], ...['shoes', 'hats', 'tea'].map((id) => campaignOf(id)))
    const { cluster, node, admin, wait } = await startAds(catalog, { seed, arbiter: true })
    const viewsOf = (i: number, id: string) => node(i).flat.campaigns.get(`adv|${id}`) ?? 0
    const tombstonesOf = (i: number) =>
      [...node(i).data.keys()]
        .filter(parseMapKey)
        .map((name) => node(i).data.read(LWWMapKey.create(name)) as LWWMap<string, unknown>)
        .reduce((sum, map) => sum + map.tombstones, 0)
    const slots = viewsOf(0, 'tea')
    const [away, witness] = [(seed % 3) as 0, (seed + 1) % 3]
    const removed: string[] = []
    cluster.always('no removed ad returns', () => removed.every((id) => viewsOf(witness, id) === 0))
    cluster.always('the live ad stays', () => viewsOf(witness, 'tea') === slots)
    const pause = async (id: string) => {
      await admin(`POST /campaigns/${id}/pause`, undefined, witness)
      await cluster.clock.until(() => viewsOf(witness, id) === 0)
      removed.push(id)
    }

    // Without the store, no node is evicted. So this one returns with views that the others have removed.
    await wait(random.below(20))
    cluster.store.fail()
    cluster.network.partition([cluster.nodes[away].name])
    await pause('shoes')
    await wait(190 + random.below(30))
    expect([viewsOf(away, 'shoes'), tombstonesOf(witness)]).toEqual([slots, slots])
    cluster.network.heal()
    await wait(30)
    cluster.store.heal()
    await wait(20)

    await pause('hats')
    await wait(random.below(100))
    await cluster.nodes[away].restart()
    await wait(270)

    expect(NODES.map(tombstonesOf)).toEqual([0, 0, 0])
    expect(NODES.map((i) => node(i).flat.size)).toEqual([slots, slots, slots])
    const repairs = () => NODES.map((i) => node(i).data.metrics.repairs)
    const settled = repairs()
    await wait(10)
    expect(repairs()).toEqual(settled)
  },
)
