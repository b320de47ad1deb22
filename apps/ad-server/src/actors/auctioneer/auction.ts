import type { BidCreative, BidRequest, CampaignBidResponse } from '../campaign/campaign-protocol.ts'
import type { PageData, SiteData, SlotData } from '../../catalog/catalog-data.ts'
import { fnv1a32 } from '../../fnv-1a.ts'
import type { Candidate, CreativeCounts } from '../../shared/serve-view.ts'

export function termsOf(site: SiteData): Pick<BidRequest, 'categories' | 'floorMicros'> {
  const slots = site.pages.flatMap((page) => page.slots)
  return {
    categories: [
      ...new Set(site.pages.flatMap((page) => topCategories(page).map(([name]) => name))),
    ],
    floorMicros: slots.reduce(
      (least, slot) => Math.min(least, slot.floorCpmMicros ?? least),
      site.floorCpmMicros,
    ),
  }
}

/**
 * Chooses a slot's candidate creatives, from which each ad request samples one. Lower bids are included, to fill the
 * slot while higher bidders are throttled by pacing or out of budget.
 */
export function runAuction(
  site: SiteData,
  page: PageData,
  slot: SlotData,
  responses: readonly CampaignBidResponse[],
  countsOf: (creativeId: string) => CreativeCounts,
  turn = 0,
  candidatesMax = CANDIDATES_MAX,
): Candidate[] {
  const floorMicros = slot.floorCpmMicros ?? site.floorCpmMicros
  const categories = topCategories(page)
  const offers: Offer[] = []
  // The top `candidatesMax` campaign bids so far, highest first. Used to skip lower bids early.
  const highest: number[] = []
  for (const response of responses) {
    const best = bestBid(response, categories)
    if (best === undefined) continue
    const { cpmMicros } = best
    if (cpmMicros < (highest[candidatesMax - 1] ?? floorMicros)) continue
    const categoryScore = page.categoryScores[best.category] as number
    let rank = 0
    for (const creative of response.creatives)
      if (creative.width === slot.width && creative.height === slot.height)
        offers.push({ response, creative, bid: best, categoryScore, rank: rank++, tie: undefined })
    if (rank === 0) continue
    highest.splice(highest.findLastIndex((each) => each >= cpmMicros) + 1, 0, cpmMicros)
    if (highest.length > candidatesMax) highest.pop()
  }
  const slotTurn = tieBreak(slot.slotId, turn)
  const tieOf = (offer: Offer): number =>
    (offer.tie ??= tieBreak(offer.response.campaignId, slotTurn))
  const lowest = highest[candidatesMax - 1]
  // Sort by `rank` first, so that each campaign gets one candidate before any gets two.
  return offers
    .filter(({ rank, bid }) => lowest === undefined || (rank === 0 && bid.cpmMicros >= lowest))
    .sort((a, b) => a.rank - b.rank || b.bid.cpmMicros - a.bid.cpmMicros || tieOf(a) - tieOf(b))
    .slice(0, candidatesMax)
    .map(({ response, creative, bid, categoryScore }) =>
      candidateOf(
        response,
        creative,
        { categoryScore, floorMicros, category: bid.category, cpmMicros: bid.cpmMicros },
        countsOf(creative.creativeId),
      ),
    )
}

function bestBid(
  { bids }: CampaignBidResponse,
  categories: readonly (readonly [string, number])[],
): Offer['bid'] | undefined {
  for (const category of categories)
    for (const bid of bids) if (bid.category === category[0]) return bid
  return undefined
}

interface Offer {
  readonly response: CampaignBidResponse
  readonly creative: BidCreative
  readonly bid: CampaignBidResponse['bids'][number]
  readonly categoryScore: number
  /** The creative's index among its campaign's creatives that fit the slot. */
  readonly rank: number
  tie: number | undefined
}

export const CANDIDATES_MAX = 50
/** The interval between periodic auctions, in scenario (simulated) time. */
export const REAUCTION_MS = 300_000

export function turnAt(scenarioMs: number): number {
  return Math.floor(scenarioMs / REAUCTION_MS)
}

/**
 * Returns a sort key that breaks ties between equal bids. `turn` seeds the order. An auction that is rerun with the
 * same seed breaks ties in the same way, which avoids needless index writes.
 */
export function tieBreak(name: string, turn: number): number {
  // Keep only 30 bits of the mixed hash, so that V8 stores it as a small integer.
  let hash = fnv1a32(name) ^ Math.imul(turn, 0x9e3779b1)
  for (let round = 0; round < 3; round++) hash = Math.imul(hash ^ (hash >>> 15), 0x9e3779b1)
  return hash >>> 2
}

export function candidateOf(
  {
    campaignId,
    advertiserId,
    epoch,
  }: Pick<CampaignBidResponse, 'campaignId' | 'advertiserId' | 'epoch'>,
  { creativeId, assetUrl, mime, width, height, landingUrl }: BidCreative,
  bid: Pick<Candidate, 'category' | 'categoryScore' | 'cpmMicros' | 'floorMicros'>,
  ctrStats: CreativeCounts,
): Candidate {
  // List the fields explicitly: a spread is slow in V8, and each auction creates thousands of candidates.
  return {
    creativeId,
    assetUrl,
    mime,
    width,
    height,
    landingUrl,
    campaignId,
    advertiserId,
    campaignEpoch: epoch,
    ctrStats,
    categoryScore: bid.categoryScore,
    floorMicros: bid.floorMicros,
    category: bid.category,
    cpmMicros: bid.cpmMicros,
  }
}

export function topCategories(page: PageData): [category: string, score: number][] {
  return Object.entries(page.categoryScores)
    .toSorted((a, b) => b[1] - a[1] || compareText(a[0], b[0]))
    .slice(0, 3)
}

function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
