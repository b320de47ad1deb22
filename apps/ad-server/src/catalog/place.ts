import { targets } from '../shared/campaign-record.ts'
import type { CampaignData, CreativeData, PageData, SiteData, SlotData } from './catalog-data.ts'

export interface Place {
  readonly siteId: string
  readonly page: PageData
  readonly slot: SlotData
  readonly floorMicros: number
}

export function placesOf({ siteId, pages, floorCpmMicros }: SiteData): Place[] {
  return pages.flatMap((page) =>
    page.slots.map((slot) => ({
      siteId,
      page,
      slot,
      floorMicros: slot.floorCpmMicros ?? floorCpmMicros,
    })),
  )
}

/** Returns whether a creative may be shown in a slot, if its campaign bids `cpmMicros` for `category`. */
export function admits(
  { siteId, page, slot, floorMicros }: Place,
  { campaign, creative }: { readonly campaign: CampaignData; readonly creative: CreativeData },
  category: string,
  cpmMicros: number,
): boolean {
  return (
    campaign.status === 'Active' &&
    targets(campaign, siteId, [category]) &&
    Object.hasOwn(page.categoryScores, category) &&
    cpmMicros >= floorMicros &&
    creative.width === slot.width &&
    creative.height === slot.height
  )
}
