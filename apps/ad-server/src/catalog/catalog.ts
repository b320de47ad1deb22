import { campaignEntityId, campaignIdOf } from '../shared/campaign-record.ts'
import type { CatalogData, CampaignData, CreativeData, SiteData } from './catalog-data.ts'
import { fnv1a32 } from '../fnv-1a.ts'
import type { Candidate } from '../shared/serve-view.ts'
import { validated } from './changes.ts'
import { admits, type Place, placesOf } from './place.ts'
import type { Retired } from './retired.ts'

export interface CatalogCampaign {
  readonly campaign: CampaignData
  /** A hash of the campaign's configuration. */
  readonly hash: number
}

/**
 * Hashes of what a site's auctions depend on: the site itself and all campaigns. `site` is undefined for an unknown
 * site.
 */
export interface CatalogHashes {
  readonly site: number | undefined
  readonly campaigns: number
}

interface CatalogCreative {
  /** The campaign's entity id, `advertiser|campaign`. */
  readonly entityId: string
  readonly campaign: CampaignData
  readonly creative: CreativeData
}

interface SiteEntry {
  readonly site: SiteData
  readonly hash: number
  readonly slots: ReadonlyMap<string, Place>
}

export class Catalog {
  data: CatalogData | undefined
  readonly #listeners = new Set<() => void>()
  readonly #campaigns = new Map<string, CatalogCampaign>()
  readonly #creatives = new Map<string, CatalogCreative>()
  readonly #sites = new Map<string, SiteEntry>()
  readonly #retired = new Map<string, Retired[]>()
  #campaignsHash = 0

  get current(): CatalogData {
    return this.data ?? validated({})
  }

  get campaignIds(): Iterable<string> {
    return this.#campaigns.keys()
  }

  get creativeIds(): Iterable<string> {
    return this.#creatives.keys()
  }

  get siteIds(): Iterable<string> {
    return this.#sites.keys()
  }

  campaign(entityId: string): CatalogCampaign | undefined {
    return this.#campaigns.get(entityId)
  }

  /** Lists the entity ids that a campaign had before a recent removal or change of advertiser. */
  retired(campaignId: string): readonly Retired[] {
    return this.#retired.get(campaignId) ?? []
  }

  creative(creativeId: string): CatalogCreative | undefined {
    return this.#creatives.get(creativeId)
  }

  site(siteId: string): SiteData | undefined {
    return this.#sites.get(siteId)?.site
  }

  slot(siteId: string, slotId: string): Place | undefined {
    return this.#sites.get(siteId)?.slots.get(slotId)
  }

  hashesOf(siteId: string): CatalogHashes {
    return { site: this.#sites.get(siteId)?.hash, campaigns: this.#campaignsHash }
  }

  load(data: CatalogData, retired: readonly Retired[] = []): void {
    this.data = data
    for (const map of [this.#campaigns, this.#creatives, this.#sites, this.#retired]) map.clear()
    for (const each of retired) {
      const campaignId = campaignIdOf(each[0])
      this.#retired.set(campaignId, [...this.retired(campaignId), each])
    }
    for (const campaign of data.campaigns) {
      const entityId = campaignEntityId(campaign.advertiserId, campaign.campaignId)
      this.#campaigns.set(entityId, { campaign, hash: fnv1a32(JSON.stringify(campaign)) })
      for (const creative of campaign.creatives)
        this.#creatives.set(creative.creativeId, { entityId, campaign, creative })
    }
    this.#campaignsHash = fnv1a32(Array.from(this.#campaigns.values(), ({ hash }) => hash).join())
    for (const site of data.sites) {
      const slots = placesOf(site).map((place) => [place.slot.slotId, place] as const)
      this.#sites.set(site.siteId, {
        site,
        hash: fnv1a32(JSON.stringify(site)),
        slots: new Map(slots),
      })
    }
    for (const listener of this.#listeners) listener()
  }

  onLoad(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /**
   * Returns whether the catalog still allows a candidate ad in this slot. This enforces pauses and removals even if the
   * ad index is stale.
   */
  allows(siteId: string, slotId: string, view: Candidate): boolean {
    const ad = this.#creatives.get(view.creativeId)
    const place = this.slot(siteId, slotId)
    if (ad?.entityId !== view.campaignId || place === undefined) return false
    const { creative } = ad
    return (
      admits(place, ad, view.category, view.cpmMicros) &&
      view.assetUrl === creative.assetUrl &&
      view.landingUrl === creative.landingUrl &&
      view.width === creative.width &&
      view.height === creative.height
    )
  }
}
