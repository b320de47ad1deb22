import {
  type ActorContext,
  type ActorRef,
  type Askable,
  type Behavior,
  Behaviors,
} from 'troupe/actor'
import type { EntityContext } from 'troupe/sharding'
import type { CampaignChange, CampaignDirectory } from '../campaign/campaign-directory.ts'
import type { CampaignBidResponse, CampaignCommand } from '../campaign/campaign-protocol.ts'
import { targets } from '../campaign/campaign-record.ts'
import type { Catalog } from '../../admin/catalog/catalog.ts'
import type { ScenarioClock } from '../../scenario-clock.ts'
import type { PageData, SiteData } from '../../admin/catalog/catalog-data.ts'
import type { FlatIndex } from '../serve-index/flat-index.ts'
import type { ServeIndexCommand } from '../serve-index/serve-index-actor.ts'
import { namespaceOf } from '../serve-index/serve-index.ts'
import type { CreativeCounts } from '../serve-index/serve-view.ts'
import { bidRequestFor, REAUCTION_MS, runAuction, turnAt } from './auction.ts'
import { staggerMs } from './stagger.ts'

export type AuctioneerCommand =
  /** Auctions all slots of the site now. Replies with the number of campaigns that bid. */
  | { readonly type: 'RunAuction'; readonly replyTo: ActorRef<number> }
  /** Starts the entity if it is not running. */
  | { readonly type: 'Wake' }

export interface AuctioneerParts {
  readonly catalog: Catalog
  readonly directory: CampaignDirectory
  readonly index: ActorRef<ServeIndexCommand>
  readonly flat: FlatIndex
  readonly clock: ScenarioClock
  campaign(campaignId: string): Askable<CampaignCommand>
  countsOf(creativeId: string): CreativeCounts
}

interface Bids {
  readonly responses: readonly CampaignBidResponse[]
  /** Campaigns that did not reply in time. They keep the candidates that they have. */
  readonly silent: ReadonlySet<string>
}

type Message =
  | AuctioneerCommand
  | { readonly type: 'PeriodicReauction' | 'Reauction' | 'CatalogChanged' | 'SettleNext' }
  | { readonly type: 'CampaignChanged'; readonly change: CampaignChange }
  | { readonly type: 'BidsCollected'; readonly round: number; readonly bids: Bids }

/**
 * The auctioneer of one site; its id is the site's. It stores nothing: it auctions the site's slots when
 * it starts, when the catalog or a campaign changes, and every five minutes.
 */
export function auctioneerEntity(
  entity: EntityContext,
  parts: AuctioneerParts,
): Behavior<AuctioneerCommand> {
  return Behaviors.setup<Message>((context) => {
    const { clock, directory, catalog } = parts
    const release = [
      directory.onChange((change) => context.self.tell({ type: 'CampaignChanged', change })),
      catalog.onLoad(() => context.self.tell({ type: 'CatalogChanged' })),
    ]
    context.timers.startTimerAtFixedRate(
      'reauction',
      { type: 'PeriodicReauction' },
      clock.realDurationOf(REAUCTION_MS, RETRY_MS),
      clock.realDurationOf(staggerMs(entity.id, REAUCTION_MS)),
    )
    const auctioneer = new Auctioneer(entity, parts, context)
    auctioneer.handle({ type: 'Reauction' })
    return Behaviors.receive(
      (message) => {
        auctioneer.handle(message)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'PostStop' || signal.type === 'PreRestart')
          for (const end of release) end()
        return Behaviors.same
      },
    )
  })
}

class Auctioneer {
  readonly #entity: EntityContext
  readonly #parts: AuctioneerParts
  readonly #context: ActorContext<Message>
  #round = 0
  /** Rotates equal bidders. It advances with the periodic and the requested auctions. */
  #turn: number
  #latest: { readonly round: number; readonly bids: Bids } | undefined
  /** Pages are settled in a ring, so that frequent auctions cannot starve the last ones. */
  #nextPage = 0
  #pagesLeft = 0

  constructor(entity: EntityContext, parts: AuctioneerParts, context: ActorContext<Message>) {
    this.#entity = entity
    this.#parts = parts
    this.#context = context
    this.#turn = turnAt(parts.clock.at(context.system.platform.clock.wallMs()))
  }

  handle(message: Message): void {
    const { catalog, index } = this.#parts
    const scope = { site: this.#entity.id }
    const site = catalog.site(scope.site)
    if (catalog.data === undefined) return
    if (message.type === 'CatalogChanged' || message.type === 'PeriodicReauction')
      index.tell({ type: 'Remove', scope })
    if (site === undefined)
      return message.type === 'PeriodicReauction' ? this.#entity.passivate() : undefined
    if (message.type === 'RunAuction' || message.type === 'PeriodicReauction') this.#turn++
    switch (message.type) {
      case 'Wake':
        return
      case 'RunAuction':
        return this.#collectBids(site, message.replyTo)
      case 'PeriodicReauction':
      case 'Reauction':
        return this.#collectBids(site)
      case 'CatalogChanged':
        this.#pagesLeft = 0
        return this.#reauctionIn(DEBOUNCE_MS)
      case 'CampaignChanged': {
        const { change } = message
        const record = this.#parts.directory.recordOf(change.campaignId)
        if (record === undefined || !targets(record, site.siteId)) return
        if (change.type === 'CpmUpdated') {
          const cpmMicrosByCampaign = new Map([[change.campaignId, change.cpmMicros]])
          index.tell({ type: 'UpdateCpm', scope, cpmMicrosByCampaign })
        }
        return this.#reauctionIn(DEBOUNCE_MS)
      }
      case 'BidsCollected':
        if (message.round < (this.#latest?.round ?? 0)) return
        this.#latest = message
        this.#pagesLeft = site.pages.length
        if (message.bids.silent.size > 0) this.#reauctionIn(RETRY_MS)
        return this.#settleNext(site)
      case 'SettleNext':
        return this.#settleNext(site)
    }
  }

  #reauctionIn(delayMs: number): void {
    const [{ timers }, name] = [this.#context, `reauction-${delayMs}`]
    if (!timers.isTimerActive(name)) timers.startSingleTimer(name, { type: 'Reauction' }, delayMs)
  }

  #collectBids(site: SiteData, caller?: ActorRef<number>): void {
    const request = bidRequestFor(site)
    const round = ++this.#round
    const bids = { responses: [] as CampaignBidResponse[], silent: new Set<string>() }
    const asked = [...this.#parts.directory.records()]
      .filter(
        (record) => record.status === 'Active' && targets(record, site.siteId, request.categories),
      )
      .map(({ campaignId }) =>
        this.#parts
          .campaign(campaignId)
          .ask<CampaignBidResponse>(
            (replyTo) => ({ type: 'CampaignBidRequest', ...request, replyTo }),
            { timeoutMs: BID_TIMEOUT_MS },
          )
          .then(
            (response) => bids.responses.push(response),
            () => bids.silent.add(campaignId),
          ),
      )
    const collected = (): Message => {
      caller?.tell(bids.responses.filter((each) => each.bids.length > 0).length)
      return { type: 'BidsCollected', round, bids }
    }
    this.#context.pipeToSelf(Promise.all(asked), collected, collected)
  }

  /** One page at a time, so that ad requests are served in between. */
  #settleNext(site: SiteData): void {
    const page = site.pages[this.#nextPage++ % site.pages.length]
    if (this.#pagesLeft === 0 || page === undefined || this.#latest === undefined) return
    this.#settle(site, page, this.#latest.bids)
    if (--this.#pagesLeft > 0)
      this.#context.timers.startSingleTimer('settle', { type: 'SettleNext' }, PAGE_GAP_MS)
  }

  #settle(site: SiteData, page: PageData, { responses, silent }: Bids): void {
    const { catalog, flat, index } = this.#parts
    for (const slot of page.slots) {
      const place = { site: site.siteId, slot: slot.slotId }
      const candidates = runAuction(
        site,
        page,
        slot,
        responses,
        (id) => this.#parts.countsOf(id),
        this.#turn,
      ).filter((candidate) => catalog.allows(place.site, place.slot, candidate))
      const held = flat.viewsOf(namespaceOf(place.site, place.slot))
      // A newcomer is appended to its own bucket. Put then writes only what else has changed.
      for (const candidate of held.length > 0 ? candidates : []) {
        if (!held.some((view) => view.creativeId === candidate.creativeId))
          index.tell({ type: 'Append', ...place, candidate })
      }
      const kept = held.filter((view) => silent.has(view.campaignId)).map((view) => view.creativeId)
      index.tell({ type: 'Put', ...place, candidates, keepCreativeIds: new Set(kept) })
    }
  }
}

/** In real time. */
const DEBOUNCE_MS = 200
const RETRY_MS = 2_000
const BID_TIMEOUT_MS = 550
const PAGE_GAP_MS = 10
