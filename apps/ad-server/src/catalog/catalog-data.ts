/** The content of a catalog: campaigns, and the sites that show them. `catalog/schema.ts` validates it. */
export interface CatalogData {
  readonly name: string
  readonly source: string
  readonly campaigns: readonly CampaignData[]
  readonly sites: readonly SiteData[]
  /** The relative traffic of each UTC hour: 24 positive numbers. Default: flat. */
  readonly trafficByHour?: readonly number[]
}

export interface CampaignData {
  readonly campaignId: string
  readonly advertiserId: string
  readonly name?: string
  readonly status: 'Active' | 'Paused'
  /** What the campaign bids for 1,000 impressions, in micro-dollars. */
  readonly maxCpmMicros: number
  /** The bid for each of the 24 hours of the day, in micro-dollars. Overrides `maxCpmMicros`. */
  readonly cpmMicrosByHour?: readonly number[]
  readonly dailyBudgetMicros: number
  /** The targeted content categories. An empty list targets all. */
  readonly categories: readonly string[]
  /** The ids of the allowed sites. An empty list allows all. */
  readonly siteAllowlist: readonly string[]
  readonly creatives: readonly CreativeData[]
}

export interface CreativeData {
  readonly creativeId: string
  readonly assetUrl: string
  readonly mime: string
  /** The size in pixels. A creative fits only slots of exactly its size. */
  readonly width: number
  readonly height: number
  readonly landingUrl: string
  /** The true click rate, 0 to 1. Only the traffic simulator reads it. Default: 0.005. */
  readonly clickRate?: number
}

export interface SiteData {
  readonly siteId: string
  readonly floorCpmMicros: number
  readonly pages: readonly PageData[]
}

export interface PageData {
  readonly url: string
  /** Share of the traffic, relative to the other pages of all sites; > 0. */
  readonly weight: number
  /** How well each category fits the page, 0 to 1. */
  readonly categoryScores: Readonly<Record<string, number>>
  readonly slots: readonly SlotData[]
}

export interface SlotData {
  readonly slotId: string
  readonly width: number
  readonly height: number
  /** The slot's minimum price per 1,000 impressions, in micro-dollars. Default: the site's floor. */
  readonly floorCpmMicros?: number
}
