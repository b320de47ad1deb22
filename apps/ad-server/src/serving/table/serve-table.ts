import type { CampaignData, CreativeData, SiteData } from '../../catalog/catalog-data.ts'
import { admits, type Place, placesOf } from '../../catalog/place.ts'

/**
 * An ad slot's candidate ads are stored in one flat array, as one row of numbers per ad. These are the field offsets
 * within a row.
 */
export const Row = {
  campaign: 0,
  creative: 1,
  /** An index into the slot's `categories`. */
  category: 2,
  categoryScore: 3,
  cpmMicros: 4,
  floorMicros: 5,
  epoch: 6,
  expiresAtMs: 7,
  version: 8,
  /** The creative's impressions and clicks when an auction last wrote its index entry. */
  impressions: 9,
  clicks: 10,
  fields: 11,
} as const

export interface Candidates {
  readonly rows: Float64Array<ArrayBuffer>
  readonly categories: readonly string[]
}

export interface TableCampaign {
  /** The entity id, `advertiser|campaign`. */
  readonly campaignId: string
  /** The campaign's index in shared memory. */
  readonly index: number
  readonly hash: number
  readonly data: CampaignData
  /**
   * The numeric ids of the campaign's creatives. Ids are never reused, so an outdated `Row` cannot refer to the wrong
   * creative.
   */
  readonly creatives: readonly number[]
}

export interface TableCreative {
  readonly number: number
  readonly campaignId: string
  readonly creativeId: string
  readonly campaign: CampaignData
  readonly creative: CreativeData
}

export interface TableSite {
  readonly number: number
  readonly hash: number
  readonly data: SiteData
}

export interface TableSlot {
  readonly site: number
  readonly place: Place
  candidates: Candidates
  /** The value of `ServeTable.revision` when `candidates` was last checked against the catalog. */
  checkedAt: number
}

export interface CatalogUpdate {
  readonly type: 'Catalog'
  /** The added or changed campaigns. */
  readonly campaigns: readonly TableCampaign[]
  readonly sites: readonly TableSite[]
  readonly removedCampaigns: readonly string[]
  readonly removedSites: readonly string[]
  readonly trafficByHour: readonly number[] | undefined
}

export interface SlotsUpdate {
  readonly type: 'Slots'
  readonly slots: readonly (readonly [site: string, slot: string, candidates: Candidates])[]
}

/** One thread's copy of the data for ad decisions: the catalog, and each slot's candidates. */
export class ServeTable {
  /** Increases with each change of the catalog. */
  revision = 0
  trafficByHour: readonly number[] | undefined
  readonly campaigns: Map<string, TableCampaign> = new Map()
  readonly sites: Map<string, TableSite> = new Map()
  readonly creatives: Map<number, TableCreative> = new Map()
  readonly #creativesById = new Map<string, TableCreative>()
  readonly #slots = new Map<string, Map<string, TableSlot>>()

  slotsOf(siteId: string): ReadonlyMap<string, TableSlot> | undefined {
    return this.#slots.get(siteId)
  }

  creative(creativeId: string): TableCreative | undefined {
    return this.#creativesById.get(creativeId)
  }

  /**
   * Returns a slot's candidate rows, after marking as expired any row that the catalog disallows. This enforces pauses
   * and removals even if the ad index lags.
   */
  rowsOf(slot: TableSlot): Float64Array {
    const { rows, categories } = slot.candidates
    if (slot.checkedAt === this.revision) return rows
    slot.checkedAt = this.revision
    for (let at = 0; at < rows.length; at += Row.fields) {
      const ad = this.creatives.get(rows[at + Row.creative] as number)
      const category = categories[rows[at + Row.category] as number] as string
      if (!ad || !admits(slot.place, ad, category, rows[at + Row.cpmMicros] as number))
        rows[at + Row.expiresAtMs] = -Infinity
    }
    return rows
  }

  /** Sets a slot's candidates, which must already match the current catalog. */
  put(slot: TableSlot, candidates: Candidates): void {
    slot.candidates = candidates
    slot.checkedAt = this.revision
  }

  apply(update: CatalogUpdate | SlotsUpdate): void {
    if (update.type === 'Slots') {
      for (const [siteId, slotId, candidates] of update.slots) {
        const slot = this.#slots.get(siteId)?.get(slotId)
        if (slot !== undefined) this.put(slot, candidates)
      }
      return
    }
    this.revision++
    this.trafficByHour = update.trafficByHour
    // Remove all old campaigns before adding any, because a creative can move between two campaigns.
    for (const id of update.removedCampaigns) this.#removeCampaign(id)
    for (const { campaignId } of update.campaigns) this.#removeCampaign(campaignId)
    for (const campaign of update.campaigns) this.#addCampaign(campaign)
    for (const id of update.removedSites)
      for (const map of [this.sites, this.#slots]) map.delete(id)
    for (const site of update.sites) this.#putSite(site)
  }

  snapshot(): CatalogUpdate {
    return {
      type: 'Catalog',
      campaigns: [...this.campaigns.values()],
      sites: [...this.sites.values()],
      removedCampaigns: [],
      removedSites: [],
      trafficByHour: this.trafficByHour,
    }
  }

  #removeCampaign(campaignId: string): void {
    for (const number of this.campaigns.get(campaignId)?.creatives ?? []) {
      this.#creativesById.delete((this.creatives.get(number) as TableCreative).creativeId)
      this.creatives.delete(number)
    }
    this.campaigns.delete(campaignId)
  }

  #addCampaign(entry: TableCampaign): void {
    const { campaignId, data: campaign } = entry
    this.campaigns.set(campaignId, entry)
    for (const [i, creative] of campaign.creatives.entries()) {
      const { creativeId } = creative
      const number = entry.creatives[i] as number
      const ad = { number, campaignId, creativeId, campaign, creative }
      this.creatives.set(number, ad)
      this.#creativesById.set(creativeId, ad)
    }
  }

  #putSite(site: TableSite): void {
    const before = this.#slots.get(site.data.siteId)
    const slots = new Map<string, TableSlot>()
    for (const place of placesOf(site.data)) {
      const candidates = before?.get(place.slot.slotId)?.candidates ?? NO_CANDIDATES
      slots.set(place.slot.slotId, { site: site.number, place, candidates, checkedAt: -1 })
    }
    this.sites.set(site.data.siteId, site)
    this.#slots.set(site.data.siteId, slots)
  }
}

const NO_CANDIDATES: Candidates = { rows: new Float64Array(0), categories: [] }
