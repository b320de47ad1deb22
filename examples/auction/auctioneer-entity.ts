import { type ActorRef, Behaviors, EntityType, refOf } from 'troupe'
import { type Ad, CampaignEntity } from './campaign-entity.ts'
import { BIDDERS } from './catalog.ts'
import { byPrice, ServeIndex } from './serve-index.ts'

/** Collects the bids for the site, and puts the winners in the index. */
interface RunAuction {
  readonly type: 'RunAuction'
  readonly replyTo: ActorRef<AuctionResult>
}

export interface AuctionResult {
  /** The campaigns that won, best first. */
  readonly winners: readonly string[]
  /** The campaigns that did not reply in time. Their earlier ads stay until they expire. */
  readonly missing: readonly string[]
}

const AUCTION_INTERVAL_MS = 10_000
const BID_TIMEOUT_MS = 1_000
/** The runner-up is served as soon as the winner withdraws, without a new auction. */
const WINNERS_MAX = 2

/** One for each site, somewhere in the cluster. It stores nothing: each auction starts afresh. */
export const AuctioneerEntity = EntityType.create<RunAuction>('auctioneer', ({ id: site }) =>
  Behaviors.setup((context) => {
    // The first auction runs at once, also after a crash or a move to another node.
    const tick: RunAuction = { type: 'RunAuction', replyTo: context.system.ignoreRef }
    context.timers.startTimerWithFixedDelay('auction', tick, AUCTION_INTERVAL_MS, 0)

    // The next message waits for an async handler, so the auctions of a site never overlap.
    return Behaviors.handle({
      async RunAuction() {
        const bids: Ad[] = []
        const missing: string[] = []
        const collectBid = async (campaign: string): Promise<void> => {
          try {
            const bid = await refOf(context, CampaignEntity, campaign, {
              timeout: BID_TIMEOUT_MS,
            }).bid()
            if (bid !== null) bids.push(bid)
          } catch (error) {
            context.log.warn({ site, campaign, error: String(error) }, 'a bid is missing')
            missing.push(campaign)
          }
        }
        await Promise.all((BIDDERS.get(site) ?? []).map(collectBid))

        const ads = bids.toSorted(byPrice).slice(0, WINNERS_MAX)
        refOf(context, ServeIndex).tell({ type: 'Put', site, ads })
        return { winners: ads.map((ad) => ad.campaign), missing }
      },
    })
  }),
)
