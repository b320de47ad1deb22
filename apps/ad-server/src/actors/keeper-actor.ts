import { type Behavior, Behaviors, refOf } from 'troupe'
import { AuctioneerEntity } from './auctioneer/auctioneer-entity.ts'
import type { SpendJournal } from '../shared/spend-journal.ts'
import { CampaignEntity } from './campaign/campaign-entity.ts'
import type { Catalog } from '../catalog/catalog.ts'

interface KeptNode {
  readonly catalog: Catalog
  readonly journal: SpendJournal
  forgetDeparted(): void
}

/**
 * Creates the cluster singleton that starts an entity for each campaign and site in the catalog, and removes outdated
 * replicated data, such as departed nodes' statistics. It resends `Wake` periodically, because messages can be lost.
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
        for (const id of node.catalog.campaignIds)
          refOf(context, CampaignEntity, id).tell({ type: 'Wake' })
        for (const id of node.catalog.siteIds)
          refOf(context, AuctioneerEntity, id).tell({ type: 'Wake' })
        node.forgetDeparted()
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop' || signal.type === 'PreRestart') release()
        return Behaviors.unhandled
      },
    )
  })
}
