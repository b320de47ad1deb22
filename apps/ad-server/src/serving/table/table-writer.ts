import type { Catalog, CatalogCampaign } from '../../catalog/catalog.ts'
import type { SiteData } from '../../catalog/catalog-data.ts'
import type { ServeView } from '../../shared/serve-view.ts'
import { type Candidates, type CatalogUpdate, Row, type ServeTable } from './serve-table.ts'
import { CAMPAIGNS_MAX, CREATIVES_MAX } from './shared-memory.ts'

export class TableWriter {
  readonly campaigns: Numbers = new Numbers(CAMPAIGNS_MAX)
  readonly creatives: Numbers = new Numbers(CREATIVES_MAX)
  readonly sites: Numbers = new Numbers(CREATIVES_MAX)
  readonly #catalog: Catalog
  readonly #table: ServeTable

  /** `table` is the main thread's table. The caller must apply each update to it. */
  constructor(catalog: Catalog, table: ServeTable) {
    this.#catalog = catalog
    this.#table = table
  }

  /**
   * Returns the update that makes the table match the catalog. Call `free` once no ad decision uses the removed items.
   */
  changes(): { update: CatalogUpdate; free: () => void } {
    const [catalog, table] = [this.#catalog, this.#table]
    const campaigns = Array.from(catalog.campaignIds, (campaignId) => ({
      campaignId,
      ...(catalog.campaign(campaignId) as CatalogCampaign),
    }))
    const siteIds = [...catalog.siteIds]
    const frees = [
      this.campaigns.replace(catalog.campaignIds),
      this.sites.replace(siteIds),
      this.creatives.replace(catalog.creativeIds, (id) => this.#hasChanged(id)),
    ]
    const update: CatalogUpdate = {
      type: 'Catalog',
      campaigns: campaigns
        .filter(({ campaignId, hash }) => table.campaigns.get(campaignId)?.hash !== hash)
        .map(({ campaignId, hash, campaign: data }) => ({
          campaignId,
          index: this.campaigns.of(campaignId) % CAMPAIGNS_MAX,
          hash,
          data,
          creatives: data.creatives.map((each) => this.creatives.of(each.creativeId)),
        })),
      sites: siteIds
        .map((siteId) => ({
          number: this.sites.of(siteId),
          hash: catalog.hashesOf(siteId).site as number,
          data: catalog.site(siteId) as SiteData,
        }))
        .filter(({ hash, data }) => table.sites.get(data.siteId)?.hash !== hash),
      removedCampaigns: [...table.campaigns.keys()].filter((id) => !catalog.campaign(id)),
      removedSites: [...table.sites.keys()].filter((id) => !catalog.site(id)),
      trafficByHour: catalog.data?.trafficByHour,
    }
    return { update, free: () => frees.forEach((free) => free()) }
  }

  candidatesOf(siteId: string, slotId: string, views: readonly ServeView[]): Candidates {
    const allowed = views.filter((view) => this.#catalog.allows(siteId, slotId, view))
    const rows = new Float64Array(allowed.length * Row.fields)
    const categories: string[] = []
    for (const [i, view] of allowed.entries()) {
      const at = i * Row.fields
      if (!categories.includes(view.category)) categories.push(view.category)
      rows[at + Row.campaign] = this.#table.campaigns.get(view.campaignId)?.index as number
      rows[at + Row.creative] = this.#table.creative(view.creativeId)?.number as number
      rows[at + Row.category] = categories.indexOf(view.category)
      rows[at + Row.categoryScore] = view.categoryScore
      rows[at + Row.cpmMicros] = view.cpmMicros
      rows[at + Row.floorMicros] = view.floorMicros
      rows[at + Row.epoch] = view.campaignEpoch
      rows[at + Row.expiresAtMs] = view.expiresAtMs
      rows[at + Row.version] = view.version
      rows[at + Row.impressions] = view.ctrStats.impressions
      rows[at + Row.clicks] = view.ctrStats.clicks
    }
    return { rows, categories }
  }

  /** Returns whether a creative has another campaign, URL or size than in the table, and so needs a new numeric id. */
  #hasChanged(creativeId: string): boolean {
    const [was, now] = [this.#table.creative(creativeId), this.#catalog.creative(creativeId)]
    if (was === undefined || now?.entityId !== was.campaignId) return true
    return IDENTIFYING.some((field) => was.creative[field] !== now.creative[field])
  }
}

const IDENTIFYING = ['assetUrl', 'landingUrl', 'width', 'height'] as const

/**
 * Assigns numeric ids to items of one kind. An id is never reused. No two ids in use are equal modulo the capacity, so
 * the remainder can serve as an array index.
 */
export class Numbers {
  readonly #capacity: number
  #byId = new Map<string, number>()
  /**
   * Maps `number % capacity` to the item's string id. A removed item stays until the function that `replace` returned
   * is called.
   */
  readonly #ids = new Map<number, string>()
  #next = 0

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  of(id: string): number {
    return this.#byId.get(id) as number
  }

  idOf(number: number): string {
    return this.#ids.get(number % this.#capacity) as string
  }

  /**
   * Replaces the items. A known item keeps its numeric id, unless it has changed. Returns a function that frees the
   * capacity held by removed and changed items.
   */
  replace(ids: Iterable<string>, hasChanged?: (id: string) => boolean): () => void {
    const absent = this.#byId
    this.#byId = new Map()
    for (const id of ids) {
      const kept = hasChanged?.(id) ? undefined : absent.get(id)
      this.#byId.set(id, kept ?? this.#add(id))
      if (kept !== undefined) absent.delete(id)
    }
    return () => absent.forEach((number) => this.#ids.delete(number % this.#capacity))
  }

  #add(id: string): number {
    if (this.#ids.size === this.#capacity)
      throw new RangeError(`the catalog has more than ${this.#capacity} items of one kind`)
    while (this.#ids.has(this.#next % this.#capacity)) this.#next++
    this.#ids.set(this.#next % this.#capacity, id)
    return this.#next++
  }
}
