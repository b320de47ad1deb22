import { candidateOf, tieBreak, topCategories, turnAt } from '../auction/auction.ts'
import { type CampaignRecord, targets } from '../campaign/campaign-record.ts'
import type { Catalog } from '../catalog/catalog.ts'
import type { Scenario, ScenarioCampaign } from '../scenario.ts'
import { type ServeView, serveView } from '../serve-index/serve-view.ts'

/**
 * The campaigns for which a slot's auction had no place. The index holds only the highest bids, so when all of those
 * are paced or out of money, the request looks further in this node's catalog.
 */
export class OutbidCampaigns {
  readonly #catalog: Catalog
  /** By the size of their creatives, highest bid first. */
  #bySize = new Map<string, [entityId: string, campaign: ScenarioCampaign][]>()
  #sorted: { readonly scenario: Scenario | undefined; readonly turn: number } | undefined

  constructor(catalog: Catalog) {
    this.#catalog = catalog
  }

  /** The views of each eligible campaign that `admit` returns a record for, highest bid first. */
  *viewsFor(
    siteId: string,
    slotId: string,
    scenarioMs: number,
    admit: (campaignId: string) => CampaignRecord | null,
  ): Generator<ServeView[]> {
    const place = this.#catalog.slot(siteId, slotId)
    if (place === undefined) return
    const { page, slot, floorMicros } = place
    const categories = topCategories(page)
    const names = categories.map(([name]) => name)
    for (const [campaignId, campaign] of this.#fitting(
      `${slot.width}x${slot.height}`,
      scenarioMs,
    )) {
      const record = targets(campaign, siteId, names) ? admit(campaignId) : null
      if (record === null || record.maxCpmMicros < floorMicros) continue
      const [category, categoryScore] = categories.find(([name]) =>
        targets(campaign, siteId, [name]),
      ) as [string, number]
      const bid = { category, categoryScore, cpmMicros: record.maxCpmMicros, floorMicros }
      yield campaign.creatives
        .filter(({ width, height }) => width === slot.width && height === slot.height)
        .slice(0, CREATIVES_MAX)
        .map((creative) => serveView(candidateOf(record, creative, bid, UNSEEN), Infinity, 0))
    }
  }

  #fitting(size: string, scenarioMs: number): readonly [string, ScenarioCampaign][] {
    const catalog = this.#catalog
    const [{ scenario }, turn] = [catalog, turnAt(scenarioMs)]
    if (this.#sorted?.scenario !== scenario || this.#sorted?.turn !== turn) {
      this.#sorted = { scenario, turn }
      this.#bySize = new Map()
      const ranked = [...catalog.campaignIds]
        .map((id) => ({
          id,
          tie: tieBreak(id, turn),
          campaign: catalog.campaign(id)?.campaign as ScenarioCampaign,
        }))
        .filter(({ campaign }) => campaign.status === 'Active')
        .sort((a, b) => b.campaign.maxCpmMicros - a.campaign.maxCpmMicros || a.tie - b.tie)
      for (const { id, campaign } of ranked)
        for (const each of new Set(
          campaign.creatives.map(({ width, height }) => `${width}x${height}`),
        ))
          if (this.#bySize.get(each)?.push([id, campaign]) === undefined)
            this.#bySize.set(each, [[id, campaign]])
    }
    return this.#bySize.get(size) ?? []
  }
}

const CREATIVES_MAX = 5
const UNSEEN = { impressions: 0, clicks: 0 }
