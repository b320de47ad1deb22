import { defineApp, refOf } from 'troupe'
import { AuctioneerEntity } from './auctioneer-entity.ts'
import { CampaignEntity } from './campaign-entity.ts'
import { BIDDERS, DEMO_CAMPAIGNS } from './catalog.ts'
import { adRoute } from './http.ts'
import { ServeIndex } from './serve-index.ts'

export default defineApp({
  name: 'auction',
  entities: {
    // A remembered entity restarts without a message after a crash, so its timer keeps running.
    auctioneer: { type: AuctioneerEntity, rememberEntities: true },
    campaign: CampaignEntity,
  },
  actors: [ServeIndex],
  http: adRoute,
  // Every node runs this at each start. The key covers nodes that start at the same time.
  async setup(node) {
    for (const [id, terms] of Object.entries(DEMO_CAMPAIGNS)) {
      const campaign = refOf(node, CampaignEntity, id, { idempotencyKey: 'demo' })
      if ((await campaign.get()).priceCents === 0) await campaign.configure(terms)
    }
    for (const site of BIDDERS.keys())
      await refOf(node, AuctioneerEntity, site).start({ timeoutMs: 60_000 })
  },
})
