import { type ActorSystem, request } from 'troupe/actor'
import type { EntityRef } from 'troupe/sharding'
import type { SiteData } from '../../catalog/catalog-data.ts'
import type { Catalog, CatalogCampaign } from '../../catalog/catalog.ts'
import type { ScenarioClock } from '../../scenario-clock.ts'
import { type CampaignRecord, targets } from '../../shared/campaign-record.ts'
import type { CampaignDirectory } from '../campaign/campaign-directory.ts'
import type { CampaignCommand } from '../campaign/campaign-entity.ts'
import type { BidCreative, CampaignBidResponse } from '../campaign/campaign-protocol.ts'
import { REAUCTION_MS, termsOf } from './auction.ts'

export interface Bids {
  /** Highest first, so that a slot's auction can pass over most of them. */
  readonly responses: readonly CampaignBidResponse[]
  /** Campaigns that did not reply in time. They keep the candidates that they have. */
  readonly silent: ReadonlySet<string>
  /** False if a campaign was silent, or its reply may be outdated. The auction must then be repeated. */
  readonly isFinal: boolean
}

interface OfferParts {
  readonly system: ActorSystem
  readonly catalog: Catalog
  readonly directory: CampaignDirectory
  readonly clock: ScenarioClock
  campaign(campaignId: string): EntityRef<CampaignCommand>
}

interface Offer {
  /** Of the campaign in this node's catalog, at the time of the ask. */
  readonly hash: number
  /** Resolves when the campaign has replied, or counts as silent. */
  readonly asked: Promise<void>
  reply?: CampaignBidResponse
  /** Whether the reply agreed with the record and the catalog. */
  isFinal?: boolean
  /** Monotonic. Undefined until `asked` resolves. */
  expiresAt?: number
}

/**
 * What each campaign offers to any site, shared by the auctions of a node.
 *
 * Invariant: an offer is reused only while the campaign's record and this node's catalog entry are unchanged since the
 * ask. The campaign's owner has its own catalog, which can be ahead of both or behind them. So a reply that disagrees
 * with them is kept only briefly, as is silence.
 */
export class CampaignOffers {
  readonly #parts: OfferParts
  readonly #offers = new Map<string, Offer>()
  /** The asks that are not sent yet, oldest first. */
  readonly #waiting: (() => void)[] = []
  #inFlight = 0

  constructor(parts: OfferParts) {
    this.#parts = parts
    parts.directory.onChange(({ campaignId }) => this.#offers.delete(campaignId))
  }

  get size(): number {
    return this.#offers.size
  }

  /** Asks the campaigns whose offer is missing or outdated. With `isFresh`, no earlier reply is reused. */
  collect(site: SiteData, isFresh: boolean): { hasAsked: boolean; bids: Promise<Bids> } {
    const { catalog, directory, system } = this.#parts
    const { categories, floorMicros } = termsOf(site)
    const now = system.platform.clock.monotonicMs()
    for (const id of this.#offers.keys()) if (!directory.recordOf(id)) this.#offers.delete(id)
    const offers = new Map<CampaignRecord, Offer>()
    let hasAsked = false
    for (const record of directory.records()) {
      const entry = catalog.campaign(record.campaignId)
      if (record.status !== 'Active' || entry?.campaign.status !== 'Active') continue
      if (!targets(record, site.siteId, categories)) continue
      // After an edit, a site that the campaign has dropped would get no bid, and share that reply with all sites.
      if (!targets(entry.campaign, site.siteId, categories)) continue
      const known = this.#offers.get(record.campaignId)
      const isExpired = known?.expiresAt !== undefined && (isFresh || known.expiresAt <= now)
      const isUsable = known?.hash === entry.hash && !isExpired
      offers.set(record, isUsable ? known : this.#ask(record, entry, site.siteId))
      hasAsked ||= !isUsable
    }
    const bids = this.#waitFor([...offers.values()]).then(() => {
      const result = { responses: [] as CampaignBidResponse[], silent: new Set<string>() }
      for (const [record, { reply }] of offers) {
        const cpmMicros = reply?.bids[0]?.cpmMicros ?? -1
        if (reply === undefined) result.silent.add(record.campaignId)
        else if (cpmMicros >= floorMicros) {
          const wanted = categories.filter((each) => targets(record, site.siteId, [each]))
          result.responses.push({
            ...reply,
            bids: wanted.map((category) => ({ category, cpmMicros })),
          })
        }
      }
      result.responses.sort((a, b) => (b.bids[0]?.cpmMicros ?? 0) - (a.bids[0]?.cpmMicros ?? 0))
      return { ...result, isFinal: [...offers.values()].every((offer) => offer.isFinal) }
    })
    return { hasAsked, bids }
  }

  /** A campaign bids the same on every site and category that it targets, so one of each is enough. */
  #ask(record: CampaignRecord, { campaign, hash }: CatalogCampaign, site: string): Offer {
    const { system, clock } = this.#parts
    const sizes = [...new Set(campaign.creatives.map(({ width, height }) => `${width}x${height}`))]
    // After an edit, the owner has the categories of either its record or this node's catalog.
    const categories = [record, campaign].map((each) => each.categories[0] ?? 'any')
    const ask = { type: 'CampaignBidRequest', site, categories, sizes, floorMicros: 0 } as const
    const settle = (reply?: CampaignBidResponse): void => {
      if (reply) offer.reply = reply
      const now = system.platform.clock.monotonicMs()
      offer.isFinal = reply !== undefined && agrees(reply, record, campaign.creatives)
      offer.expiresAt = now + (offer.isFinal ? clock.realDurationOf(REAUCTION_MS) : PAUSE_MS)
    }
    const send = async (): Promise<void> => {
      const owner = this.#parts.campaign(record.campaignId)
      // A bid that comes during the pause is too late for this auction, but serves its repetition.
      const replied = request(owner, ask, { timeoutMs: BID_MS + PAUSE_MS }).then(settle, () => {})
      await this.#within(BID_MS, replied)
      if (offer.reply === undefined) settle()
    }
    const offer: Offer = { hash, asked: this.#inTurn(send) }
    this.#offers.set(record.campaignId, offer)
    return offer
  }

  /** Limits the asks in flight, so that an ask's timeout is not spent behind hundreds of others. */
  async #inTurn(send: () => Promise<void>): Promise<void> {
    if (this.#inFlight < IN_FLIGHT_MAX) this.#inFlight++
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    await send().finally(() => {
      const next = this.#waiting.shift()
      if (next) next()
      else this.#inFlight--
    })
  }

  /** Many silent campaigns take seconds to time out. Their asks continue, and serve a later auction. */
  async #waitFor(offers: readonly Offer[]): Promise<void> {
    const open = offers.filter((offer) => offer.expiresAt === undefined)
    if (open.length > 0) await this.#within(WAIT_MS, Promise.all(open.map((offer) => offer.asked)))
  }

  /** Resolves when `work` has ended, or after `limitMs`. */
  #within(limitMs: number, work: Promise<unknown>): Promise<void> {
    const { timers } = this.#parts.system.platform
    return new Promise<void>((fire, fail) => {
      const deadline = { deadlineMs: 0, previous: null, next: null, slot: -1, fire: () => fire() }
      timers.start(deadline, limitMs)
      work.finally(() => timers.cancel(deadline)).then(() => fire(), fail)
    })
  }
}

function agrees(
  reply: CampaignBidResponse,
  { epoch, isExhausted, maxCpmMicros }: CampaignRecord,
  creatives: readonly BidCreative[],
): boolean {
  return (
    reply.epoch === epoch &&
    reply.bids[0]?.cpmMicros === (isExhausted ? undefined : maxCpmMicros) &&
    JSON.stringify(reply.creatives, CREATIVE_FIELDS) === JSON.stringify(creatives, CREATIVE_FIELDS)
  )
}

const CREATIVE_FIELDS = ['creativeId', 'assetUrl', 'mime', 'width', 'height', 'landingUrl']
const IN_FLIGHT_MAX = 64
/** In real time. */
const BID_MS = 550
const WAIT_MS = 1_000
/** Between two asks of a silent campaign. It ends before the auction is repeated. */
const PAUSE_MS = 1_500
