import type { CatalogData, CampaignData, CreativeData } from '../../catalog/catalog-data.ts'
import { CATEGORY } from './page-categories.ts'
import { SLOT_SIZES } from './sites.ts'

/** An advertiser's bids and click rate, derived from one ad exchange. */
export interface AdvertiserFigures {
  readonly advertiserId: string
  /** The bid per 1,000 impressions for each of the 24 hours, in micro-dollars. */
  readonly cpmMicrosByHour: readonly number[]
  /** The mean bid over all days, which determines the daily budget. */
  readonly meanCpmMicros: number
  /** The mean share of impressions that are clicked. */
  readonly clickRate: number
}

export interface Demand {
  /** The number of ad slots requested per scenario day. */
  readonly slotsPerDay: number
}

/**
 * Creates two campaigns per advertiser: one targets certain categories, and the other targets any page.
 *
 * The budgets are meant to run out, so that pacing has an effect (see `FILL`). The number of ad slots that an
 * advertiser can afford is proportional to its mean bid.
 */
export function campaignsOf(
  advertisers: readonly AdvertiserFigures[],
  demand: Demand,
): readonly CampaignData[] {
  const bids = advertisers.reduce((sum, advertiser) => sum + advertiser.meanCpmMicros, 0)
  return advertisers.flatMap((advertiser, i) => {
    const slots = FILL * demand.slotsPerDay * (advertiser.meanCpmMicros / bids)
    const products = [PRODUCTS[(2 * i) % PRODUCTS.length], PRODUCTS[(2 * i + 1) % PRODUCTS.length]]
    return products.flatMap((product) => {
      if (product === undefined) return []
      const suffix = 2 * i >= PRODUCTS.length ? `-${Math.floor((2 * i) / PRODUCTS.length) + 1}` : ''
      const campaignId = `${product.name}${suffix}`
      // Halve the budget of a campaign that targets categories, since it matches only some of the pages.
      const reach = product.categories.length > 0 ? 0.5 : 1
      const slotsMicros = reach * (slots / products.length) * (advertiser.meanCpmMicros / 1_000)
      return [campaignOf(campaignId, product, advertiser, Math.round(slotsMicros))]
    })
  })
}

function campaignOf(
  campaignId: string,
  product: Product,
  advertiser: AdvertiserFigures,
  dailyBudgetMicros: number,
): CampaignData {
  return {
    campaignId,
    advertiserId: advertiser.advertiserId,
    status: 'Active',
    maxCpmMicros: Math.round(advertiser.meanCpmMicros),
    cpmMicrosByHour: advertiser.cpmMicrosByHour,
    dailyBudgetMicros,
    categories: product.categories,
    siteAllowlist: [],
    creatives: SLOT_SIZES.flatMap((size) =>
      VARIANTS.map(({ name, appeal }): CreativeData => ({
        creativeId: `${campaignId}-${size.name}-${name}`,
        assetUrl: `/creatives/${campaignId}-${size.name}-${name}.svg`,
        mime: 'image/svg+xml',
        width: size.width,
        height: size.height,
        landingUrl: placeholderUrl(campaignId),
        clickRate: Math.min(1, advertiser.clickRate * appeal),
      })),
    ),
  }
}

export function withLandingPages(scenario: CatalogData, pageUrl: string): CatalogData {
  const campaigns = scenario.campaigns.map(({ creatives, ...campaign }) => ({
    ...campaign,
    creatives: creatives.map((creative) =>
      creative.landingUrl === placeholderUrl(campaign.campaignId)
        ? { ...creative, landingUrl: `${pageUrl}landing/${campaign.campaignId}` }
        : creative,
    ),
  }))
  return { ...scenario, campaigns }
}

function placeholderUrl(campaignId: string): string {
  return `https://${campaignId}.example/`
}

interface Product {
  readonly name: string
  readonly categories: readonly string[]
}

/** Invented products, in pairs: one with target categories, and one without. */
const PRODUCTS: readonly Product[] = [
  { name: 'mesh-router', categories: [CATEGORY.networking, CATEGORY.security, CATEGORY.support] },
  { name: 'desk-lamp', categories: [] },
  {
    name: 'log-search',
    categories: [CATEGORY.dataStorage, CATEGORY.cloud, CATEGORY.webDevelopment],
  },
  { name: 'coffee-club', categories: [] },
  {
    name: 'split-keyboard',
    categories: [CATEGORY.programming, CATEGORY.software, CATEGORY.operatingSystems],
  },
  { name: 'night-train', categories: [] },
]

/**
 * Each ad size has two creatives. `appeal` multiplies a creative's click rate, so that the server can learn which
 * performs better.
 */
const VARIANTS = [
  { name: 'plain', appeal: 0.6 },
  { name: 'bold', appeal: 1.4 },
] as const

/**
 * The budgets together can buy this share of a day's ad slots at the mean bids, before `campaignsOf` halves the budgets
 * of campaigns that target categories.
 */
const FILL = 0.6
