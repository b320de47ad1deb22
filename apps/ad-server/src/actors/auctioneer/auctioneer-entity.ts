import { depsOf, refOf } from 'troupe'
import { type ActorContext, type ActorRef, Behaviors } from 'troupe/actor'
import { type EntityContext, EntityType } from 'troupe/sharding'
import type { PageData, SiteData } from '../../catalog/catalog-data.ts'
import type { Catalog, CatalogHashes } from '../../catalog/catalog.ts'
import type { ScenarioClock } from '../../scenario-clock.ts'
import type { CampaignChange, CampaignDirectory } from '../campaign/campaign-directory.ts'
import { targets } from '../../shared/campaign-record.ts'
import type { IndexReplica } from '../serve-index/index-replica.ts'
import { isOnlyRepriced } from '../serve-index/serve-index.ts'
import { ServeIndex } from '../serve-index/serve-index-actor.ts'
import type { Candidate, CreativeCounts } from '../../shared/serve-view.ts'
import type { AuctionQueue } from './auction-queue.ts'
import { REAUCTION_MS, runAuction, turnAt } from './auction.ts'
import type { Bids, CampaignOffers } from './campaign-offers.ts'
import { PagePacer } from './page-pacer.ts'
import { staggerMs } from './stagger.ts'

export type AuctioneerCommand =
  /** Auctions all slots of the site next, with new bids. Replies with the number of campaigns that bid. */
  | { readonly type: 'RunAuction'; readonly replyTo: ActorRef<number> }
  /** Starts the entity if it is not running. */
  | { readonly type: 'Wake' }

type Message =
  | AuctioneerCommand
  // The reasons for an auction.
  | { readonly type: 'PeriodicReauction' | 'Reauction' | 'CatalogChanged' }
  | { readonly type: 'CampaignChanged'; readonly change: CampaignChange }
  // The steps of an auction. `SettleNext` writes the next page.
  | { readonly type: 'TurnStarted' }
  // `BidsReused` ends an auction that sent no ask, so that the timeline can list the others.
  | { readonly type: 'BidsCollected' | 'BidsReused'; readonly bids: Bids }
  | { readonly type: 'SettleNext' }

export interface AuctioneerParts {
  readonly catalog: Catalog
  readonly directory: CampaignDirectory
  readonly auctions: AuctionQueue
  readonly offers: CampaignOffers
  readonly replica: IndexReplica
  readonly clock: ScenarioClock
  readonly candidatesMax: number
  readonly countsOf: (creativeId: string) => CreativeCounts
}

/**
 * The auctioneer of one site; its id is the site's. It stores nothing: it auctions the site's slots when
 * it starts, when the catalog or a campaign changes, and every five minutes.
 */
export const AuctioneerEntity = EntityType.create<AuctioneerCommand>('auctioneer', (entity) =>
  Behaviors.setup<Message>((context) => {
    const { self, system, timers } = context
    const parts = depsOf<{ ads: AuctioneerParts }>(system).ads
    const open = (): (() => void)[] => [
      parts.directory.onChange((change) => self.tell({ type: 'CampaignChanged', change })),
      parts.catalog.onLoad(() => self.tell({ type: 'CatalogChanged' })),
      // After a short pause of a campaign, this node may see the removal of its ads but no change of the catalog.
      parts.replica.onRemoteRemoval(entity.id, (slot, view) => {
        if (parts.catalog.allows(entity.id, slot, view)) self.tell({ type: 'Reauction' })
      }),
      () => parts.auctions.leave(self),
    ]
    return Behaviors.withResource({ open, close: (ends) => ends.forEach((end) => end()) }, () => {
      timers.startTimerAtFixedRate(
        'reauction',
        { type: 'PeriodicReauction' },
        parts.clock.realDurationOf(REAUCTION_MS, RETRY_MS),
        parts.clock.realDurationOf(staggerMs(entity.id, REAUCTION_MS)),
      )
      const auctioneer = new Auctioneer(entity, parts, context)
      auctioneer.handle({ type: 'Reauction' })
      return Behaviors.receive((message) => {
        auctioneer.handle(message)
        return Behaviors.same
      })
    })
  }),
)

/** One pass of an auction over the site's pages. */
interface Writing {
  readonly bids: Bids
  pagesLeft: number
  isPausing: boolean
}

class Auctioneer {
  readonly #entity: EntityContext
  readonly #parts: AuctioneerParts
  readonly #context: ActorContext<Message>
  /** The next auction. Further reasons join it. */
  #due: { isUrgent: boolean } | undefined
  /** Those who wait for the next auction's number of bidders. */
  readonly #callers: ActorRef<number>[] = []
  /** The auction whose pages are being written. */
  #writing: Writing | undefined
  /** Pages are written in a ring, so that frequent auctions cannot starve the last ones. */
  #nextPage = 0
  readonly #pacer = new PagePacer()
  /** After one `UpdateCpm`, the prices of these campaigns wait for the auction, which writes them page by page. */
  #waitingPrices: Set<string> | undefined
  /** Rotates equal bidders. It advances with the periodic and the requested auctions. */
  #rotation: number
  #retryMs = RETRY_MS
  /** The hashes of the catalog at its last change. */
  #seen: CatalogHashes

  constructor(entity: EntityContext, parts: AuctioneerParts, context: ActorContext<Message>) {
    this.#entity = entity
    this.#parts = parts
    this.#context = context
    this.#rotation = turnAt(parts.clock.at(context.system.platform.clock.wallMs()))
    this.#seen = parts.catalog.hashesOf(entity.id)
  }

  handle(message: Message): void {
    const { catalog, directory } = this.#parts
    const siteId = this.#entity.id
    switch (message.type) {
      case 'Wake':
        return
      case 'RunAuction':
        this.#rotation++
        return this.#queueAuction(true, message.replyTo)
      case 'PeriodicReauction':
        this.#rotation++
        if (catalog.data === undefined || catalog.site(siteId)) return this.#queueAuction()
        this.#removeDisallowed()
        return this.#entity.passivate()
      case 'Reauction':
        return this.#queueAuction()
      case 'CatalogChanged': {
        const [before, now] = [this.#seen, catalog.hashesOf(siteId)]
        this.#seen = now
        if (now.site !== before.site) return this.#queueAuction(true)
        return now.campaigns === before.campaigns ? undefined : this.#reauctionIn(DEBOUNCE_MS)
      }
      case 'CampaignChanged': {
        const { change } = message
        const record = directory.recordOf(change.campaignId)
        if (record === undefined || !targets(record, siteId)) return
        if (change.type === 'CpmUpdated') this.#priceChanged(change.campaignId)
        return this.#reauctionIn(DEBOUNCE_MS)
      }
      case 'TurnStarted':
        return this.#due === undefined ? this.#writePage() : this.#collectBids()
      case 'BidsCollected':
      case 'BidsReused':
        this.#retryUnlessFinal(message.bids)
        this.#pacer.auctionStarted()
        this.#writing = this.#passOf(message.bids)
        return this.#writePage()
      case 'SettleNext':
        // After a handoff, the previous owner's timer can arrive.
        return this.#writing && this.#settleNext(this.#writing)
      default:
        return message satisfies never
    }
  }

  #queueAuction(isUrgent = false, caller?: ActorRef<number>): void {
    this.#due ??= { isUrgent }
    this.#due.isUrgent ||= isUrgent
    if (caller !== undefined) this.#callers.push(caller)
    this.#parts.auctions.join(this.#context.self, isUrgent)
  }

  #collectBids(): void {
    const { catalog, offers } = this.#parts
    this.#due = this.#writing = undefined
    if (catalog.data !== undefined) this.#removeDisallowed()
    const site = catalog.site(this.#entity.id)
    // This node's catalog may be behind the caller's. The callers then wait for the auction that follows its load.
    if (site === undefined) return this.#endTurn()
    const callers = this.#callers.splice(0)
    const { hasAsked, bids: collected } = offers.collect(site, callers.length > 0)
    const settle = (bids: Bids): Message => {
      const bidders = bids.responses.filter((each) => each.bids.length > 0).length
      for (const caller of callers) caller.tell(bidders)
      return { type: hasAsked ? 'BidsCollected' : 'BidsReused', bids }
    }
    this.#context.pipeToSelf(collected, settle, (error) => {
      throw error
    })
  }

  #passOf(bids: Bids): Writing {
    const pagesLeft = this.#parts.catalog.site(this.#entity.id)?.pages.length ?? 0
    return { bids, pagesLeft, isPausing: false }
  }

  /** Writes one page at a time, so that ad requests are served in between. A large site takes several turns. */
  #writePage(): void {
    const site = this.#parts.catalog.site(this.#entity.id)
    const page = site?.pages[this.#nextPage++ % site.pages.length]
    const writing = this.#writing
    if (site && page && writing) {
      this.#putCandidates(site, page, writing.bids)
      writing.pagesLeft = Math.max(0, writing.pagesLeft - 1)
      if (writing.pagesLeft % TURN_PAGES !== 0 || this.#pacer.needsPause)
        return this.#settleIn(PAGE_GAP_MS)
    } else this.#writing = undefined
    this.#endTurn()
  }

  #settleNext(writing: Writing): void {
    const { isPausing } = writing
    writing.isPausing = this.#pacer.needsPause
    if (writing.isPausing) return this.#settleIn(this.#pacer.takePauseMs(this.#now()))
    // A pause ends the turn, so that no other auction waits for more than one pause of this site.
    return isPausing ? this.#endTurn() : this.#writePage()
  }

  #settleIn(delayMs: number): void {
    this.#context.timers.startSingleTimer('settle', { type: 'SettleNext' }, delayMs)
  }

  #putCandidates(site: SiteData, page: PageData, { responses, silent }: Bids): void {
    const { catalog, replica, countsOf, candidatesMax } = this.#parts
    const index = refOf(this.#context, ServeIndex)
    /** The candidates whose view can be served until it gets the new price. */
    const repriced = new Set<Candidate>()
    const puts = page.slots.map((slot) => {
      const place = { site: site.siteId, slot: slot.slotId }
      const candidates = runAuction(
        site,
        page,
        slot,
        responses,
        countsOf,
        this.#rotation,
        candidatesMax,
      )
        .map((candidate) => this.#atCurrentPrice(candidate))
        .filter((candidate) => catalog.allows(place.site, place.slot, candidate))
      const held = replica.flat.read(place.site, place.slot)
      // A newcomer is appended to its own bucket. Put then writes only what else has changed.
      const views = new Map(held.map((view) => [view.creativeId, view]))
      for (const candidate of held.length > 0 ? candidates : []) {
        const view = views.get(candidate.creativeId)
        if (view === undefined) index.tell({ type: 'Append', ...place, candidate })
        else if (isOnlyRepriced(view, candidate)) repriced.add(candidate)
      }
      const kept = held.filter((view) => silent.has(view.campaignId)).map((view) => view.creativeId)
      return { type: 'Put' as const, ...place, candidates, keepCreativeIds: new Set(kept) }
    })
    if (this.#pacer.pageReached(repriced.size, this.#now()) === 'Defer')
      for (const put of puts) {
        for (const { creativeId } of put.candidates) put.keepCreativeIds.add(creativeId)
        put.candidates = put.candidates.filter((candidate) => !repriced.has(candidate))
      }
    for (const put of puts) index.tell(put)
  }

  #priceChanged(campaignId: string): void {
    if (this.#waitingPrices) return void this.#waitingPrices.add(campaignId)
    this.#updateCpm([campaignId])
    this.#waitingPrices = new Set()
  }

  /** An auction leaves a view as it is if its campaign is silent, or if its slot gets no bid. */
  #writeWaitingPrices(): void {
    if (this.#waitingPrices?.size) {
      this.#updateCpm([...this.#waitingPrices])
      this.#removeDisallowed()
    }
    this.#waitingPrices = undefined
  }

  #updateCpm(campaignIds: readonly string[]): void {
    const records = campaignIds.flatMap((id) => this.#parts.directory.recordOf(id) ?? [])
    const cpmMicrosByCampaign = new Map(records.map((each) => [each.campaignId, each.maxCpmMicros]))
    const scope = { site: this.#entity.id }
    refOf(this.#context, ServeIndex).tell({ type: 'UpdateCpm', scope, cpmMicrosByCampaign })
  }

  /** A campaign may have lowered its bid during the auction. Writing the earlier bid would undo `UpdateCpm`. */
  #atCurrentPrice(candidate: Candidate): Candidate {
    const cpmMicros = this.#parts.directory.recordOf(candidate.campaignId)?.maxCpmMicros ?? Infinity
    return cpmMicros < candidate.cpmMicros ? { ...candidate, cpmMicros } : candidate
  }

  #endTurn(): void {
    const [{ auctions }, { self }] = [this.#parts, this.#context]
    if (this.#writing?.pagesLeft === 0)
      this.#writing =
        this.#pacer.passEnded() === 'Repeat' ? this.#passOf(this.#writing.bids) : undefined
    auctions.leave(self)
    if (this.#due ?? this.#writing) auctions.join(self, this.#due?.isUrgent ?? false)
    else this.#writeWaitingPrices()
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }

  #removeDisallowed(): void {
    refOf(this.#context, ServeIndex).tell({ type: 'Remove', scope: { site: this.#entity.id } })
  }

  /** While a campaign stays silent, the pauses grow, so that it does not keep all sites busy. */
  #retryUnlessFinal({ isFinal }: Bids): void {
    if (!isFinal) this.#reauctionIn(this.#retryMs)
    this.#retryMs = isFinal ? RETRY_MS : Math.min(2 * this.#retryMs, RETRY_MAX_MS)
  }

  #reauctionIn(delayMs: number): void {
    const [{ timers }, name] = [this.#context, `reauction-${delayMs}`]
    if (!timers.isTimerActive(name)) timers.startSingleTimer(name, { type: 'Reauction' }, delayMs)
  }
}

/** In real time. */
const DEBOUNCE_MS = 200
const RETRY_MS = 2_000
const RETRY_MAX_MS = 32_000
const PAGE_GAP_MS = 10
const TURN_PAGES = 50
