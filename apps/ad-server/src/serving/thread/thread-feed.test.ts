import { expect, it } from 'vitest'
import { CampaignDirectory } from '../../actors/campaign/campaign-directory.ts'
import { FlatIndex } from '../../actors/serve-index/flat-index.ts'
import { Catalog } from '../../catalog/catalog.ts'
import { validated } from '../../catalog/changes.ts'
import type { ServeView } from '../../shared/serve-view.ts'
import { defaultLeaseSettings } from '../leases/lease.ts'
import { NodeServing } from '../node-serving.ts'
import { CreativeStats } from '../sampling/creative-stats.ts'
import { SeededRandom } from '../sampling/random.ts'
import { Control } from '../table/shared-memory.ts'
import { AdRing } from './ad-ring.ts'
import { ThreadFeed } from './thread-feed.ts'

it('ThreadFeed resends to the serving thread only the ad slots that contain an edited campaign', () => {
  const [catalog, index] = [new Catalog(), new FlatIndex()]
  const serving = new NodeServing({
    catalog,
    index,
    directory: new CampaignDirectory(),
    stats: new CreativeStats(),
    ring: new AdRing(64),
    settings: { nodeId: 'n1', candidatesMax: 50 },
    leaseSettings: defaultLeaseSettings,
    random: new SeededRandom(1),
    moment: () => ({ monotonicMs: 0, wallMs: 0, clockMs: 0 }),
  })
  const load = (teaCpmMicros: number) =>
    catalog.load(
      validated({
        campaigns: Object.entries({ tea: teaCpmMicros, hats: 1e6 }).map(
          ([campaignId, maxCpmMicros]) => ({
            campaignId,
            advertiserId: 'adv',
            maxCpmMicros,
            dailyBudgetMicros: 1e9,
            creatives: [],
          }),
        ),
        sites: [
          {
            siteId: 's',
            floorCpmMicros: 0,
            slots: ['top', 'side'].map((slotId) => ({ slotId, width: 300, height: 250 })),
          },
        ],
      }),
    )
  load(1e6)
  index.set('s|top', 'tea-1', { creativeId: 'tea-1', campaignId: 'adv|tea' } as ServeView)
  index.set('s|side', 'hats-1', { creativeId: 'hats-1', campaignId: 'adv|hats' } as ServeView)
  const sent: string[] = []
  const feed = new ThreadFeed(serving, (update) => {
    if (update.type === 'Slots') sent.push(...update.slots.map(([, slotId]) => slotId))
    Atomics.add(serving.memory.control, Control.handled, 1)
  })
  expect(sent.splice(0)).toEqual(['top', 'side'])

  load(2e6)
  feed.tick()
  expect(sent).toEqual(['top'])
})
