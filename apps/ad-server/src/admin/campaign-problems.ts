import { topCategories } from '../actors/auctioneer/auction.ts'
import type { CampaignData, CatalogData } from '../catalog/catalog-data.ts'
import { placesOf } from '../catalog/place.ts'
import { impressionMicros, MICROS_PER_DOLLAR } from '../money.ts'

interface Terms {
  readonly siteId: string
  readonly size: string
  readonly categories: readonly string[]
  readonly floorMicros: number
}

/** Caches the problems of each catalog version, because the dashboard polls twice a second. */
const checked = new WeakMap<CatalogData, Map<string, string | undefined>>()

/**
 * Maps each `campaignId` to the reason that the campaign cannot serve, or to undefined. A pause is not reported as a
 * problem.
 */
export function campaignProblems(catalog: CatalogData): ReadonlyMap<string, string | undefined> {
  let problems = checked.get(catalog)
  if (problems !== undefined) return problems
  const slots = catalog.sites.flatMap(placesOf).map(({ siteId, page, slot, floorMicros }) => {
    const categories = topCategories(page).map(([name]) => name)
    return { siteId, size: sizeOf(slot), categories, floorMicros }
  })
  problems = new Map(catalog.campaigns.map((each) => [each.campaignId, problemOf(each, slots)]))
  checked.set(catalog, problems)
  return problems
}

function problemOf(campaign: CampaignData, slots: readonly Terms[]): string | undefined {
  const [sites, wanted] = [new Set(campaign.siteAllowlist), new Set(campaign.categories)]
  const sizes = new Set(campaign.creatives.map(sizeOf))
  const bids = campaign.cpmMicrosByHour ?? [campaign.maxCpmMicros]
  const bid = Math.max(...bids)
  if (sizes.size === 0) return 'It has no creative. Add one.'
  if (campaign.dailyBudgetMicros < impressionMicros(Math.min(...bids)))
    return 'Its daily budget cannot pay for one impression at its bid. Raise the budget.'
  const unwanted = new Set<string>()
  let floor = Infinity
  for (const { siteId, size, categories, floorMicros } of slots) {
    if (!sizes.has(size) || (sites.size > 0 && !sites.has(siteId))) continue
    if (wanted.size > 0 && !categories.some((each) => wanted.has(each)))
      for (const each of categories) unwanted.add(each)
    else if (floorMicros <= bid) return undefined
    else floor = Math.min(floor, floorMicros)
  }
  if (floor < Infinity)
    return `Its bid is below the floor of every slot that it fits. Bid at least ${dollars(floor)}.`
  if (unwanted.size > 0)
    return `It targets ${listOf(wanted)}, but the top categories of the pages that it fits are ${listOf(unwanted)}. Names must match exactly, including case.`
  return `No slot${sites.size > 0 ? ` on ${listOf(sites)}` : ''} has the size of its creatives (${listOf(sizes)}). Add a slot or a creative.`
}

function sizeOf({ width, height }: { readonly width: number; readonly height: number }): string {
  return `${width}x${height}`
}

/** Formats micro-dollars as dollars without rounding, so that a bid equal to a displayed floor price is high enough. */
function dollars(micros: number): string {
  return `$${(micros / MICROS_PER_DOLLAR).toFixed(6).replace(/0{1,4}$/, '')}`
}

function listOf(names: ReadonlySet<string>): string {
  const first = [...names].slice(0, 8).map((name) => `"${name}"`)
  return first.join(', ') + (names.size > 8 ? ` and ${names.size - 8} more` : '')
}
