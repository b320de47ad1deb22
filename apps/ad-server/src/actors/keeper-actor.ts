import { type Behavior, Behaviors } from 'troupe/actor'
import type { EntityRef } from 'troupe/sharding'
import type { AuctioneerCommand } from './auctioneer/auctioneer-entity.ts'
import type { SpendJournal } from '../serving/leases/spend-journal.ts'
import type { CampaignCommand } from './campaign/campaign-protocol.ts'
import type { Catalog } from '../admin/catalog/catalog.ts'

interface KeptNode {
  readonly catalog: Catalog
  readonly journal: SpendJournal
  readonly auctioneers: { entityRef(id: string): EntityRef<AuctioneerCommand> }
  campaign(id: string): EntityRef<CampaignCommand>
  forgetDeparted(): void
}

/**
 * The cluster singleton. It starts an entity for each campaign and site of the catalog, and removes
 * what departed nodes left in the replicated data. Wakes are repeated, since a message may be lost.
 */
export function keeperActor(node: KeptNode): Behavior<never> {
  return Behaviors.setup<'Wake' | 'Sweep'>((context) => {
    const release = node.catalog.onLoad(() => context.self.tell('Wake'))
    context.timers.startTimerWithFixedDelay('wake', 'Wake', 5_000)
    context.timers.startTimerWithFixedDelay('sweep', 'Sweep', 3_600_000)
    context.self.tell('Wake')
    return Behaviors.receive(
      (message) => {
        if (message === 'Sweep') node.journal.sweep()
        for (const id of node.catalog.campaignIds) node.campaign(id).tell({ type: 'Wake' })
        for (const id of node.catalog.siteIds) node.auctioneers.entityRef(id).tell({ type: 'Wake' })
        node.forgetDeparted()
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop' || signal.type === 'PreRestart') release()
        return Behaviors.same
      },
    )
  })
}
