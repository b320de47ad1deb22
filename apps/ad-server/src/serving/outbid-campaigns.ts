import { tieBreak, topCategories, turnAt } from '../actors/auctioneer/auction.ts'
import type { Place } from '../catalog/place.ts'
import { targets } from '../shared/campaign-record.ts'
import { Row, type ServeTable, type TableCampaign } from './table/serve-table.ts'

/**
 * Finds fallback campaigns that lost an ad slot's auction. The ad index holds only the highest bidders, so when they
 * are all throttled or out of budget, a request searches this node's catalog for other campaigns. Even a slot with few
 * index entries can need this search, because a store outage can leave gaps in the index.
 */
export class OutbidCampaigns {
  readonly #table: ServeTable
  /**
   * If fewer campaigns than this are eligible for an ad slot, they all fit in the index, so no search is needed. The
   * value is only half of the index's limit per slot (`candidatesMax`), because removed campaigns may still occupy
   * entries.
   */
  readonly #crowd: number
  /** Active campaigns by creative size, highest `maxCpmMicros` first. */
  #bySize = new Map<string, TableCampaign[]>()
  /** The campaigns of `#bySize` that target a site and its page's categories. */
  readonly #byPlace = new Map<string, readonly TableCampaign[]>()
  #sorted: { readonly revision: number; readonly turn: number } | undefined

  constructor(table: ServeTable, candidatesMax: number) {
    this.#table = table
    this.#crowd = candidatesMax / 2
  }

  /**
   * Yields one array per eligible campaign, highest `maxCpmMicros` first. The array holds up to five fitting creatives,
   * in the `Row` layout. Skips a campaign whose `bidOf` is 0 or below the floor price. Yields nothing if fewer than
   * `#crowd` campaigns are eligible.
   */
  *rowsFor(
    place: Place,
    clockMs: number,
    bidOf: (campaign: number) => number,
  ): Generator<number[]> {
    const { siteId, page, slot, floorMicros } = place
    const size = `${slot.width}x${slot.height}`
    const fitting = this.#fitting(size, clockMs)
    if (fitting.length < this.#crowd) return
    const categories = topCategories(page)
    const names = categories.map(([name]) => name)
    const key = `${siteId}|${size}|${names.join('|')}`
    let eligible = this.#byPlace.get(key)
    if (eligible === undefined) {
      if (this.#byPlace.size >= PLACES_MAX) this.#byPlace.clear()
      eligible = fitting.filter(({ data }) => targets(data, siteId, names))
      this.#byPlace.set(key, eligible)
    }
    if (eligible.length < this.#crowd) return
    for (const { index, data, creatives } of eligible) {
      const cpmMicros = bidOf(index)
      if (cpmMicros === 0 || cpmMicros < floorMicros) continue
      const row = Array.from({ length: Row.fields }, () => 0)
      row[Row.campaign] = index
      row[Row.categoryScore] = categories.find(([name]) => targets(data, siteId, [name]))?.[1] ?? 0
      row[Row.cpmMicros] = cpmMicros
      row[Row.floorMicros] = floorMicros
      yield creatives
        .filter(
          (_, i) =>
            data.creatives[i]?.width === slot.width && data.creatives[i].height === slot.height,
        )
        .slice(0, CREATIVES_MAX)
        .flatMap((number) => row.with(Row.creative, number))
    }
  }

  #fitting(size: string, clockMs: number): readonly TableCampaign[] {
    const [{ revision, campaigns }, turn] = [this.#table, turnAt(clockMs)]
    if (this.#sorted?.revision !== revision || this.#sorted.turn !== turn) {
      this.#sorted = { revision, turn }
      this.#bySize = new Map()
      this.#byPlace.clear()
      const ranked = [...campaigns.values()]
        .filter(({ data }) => data.status === 'Active')
        .map((campaign) => ({ campaign, tie: tieBreak(campaign.campaignId, turn) }))
        .sort(
          (a, b) => b.campaign.data.maxCpmMicros - a.campaign.data.maxCpmMicros || a.tie - b.tie,
        )
      for (const { campaign } of ranked)
        for (const each of new Set(
          campaign.data.creatives.map(({ width, height }) => `${width}x${height}`),
        ))
          if (this.#bySize.get(each)?.push(campaign) === undefined)
            this.#bySize.set(each, [campaign])
    }
    return this.#bySize.get(size) ?? []
  }
}

const PLACES_MAX = 2_000
const CREATIVES_MAX = 5
