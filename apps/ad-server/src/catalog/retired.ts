/** Tracks the entities of removed campaigns, since their spend still counts. */
import { DAY_MS } from '../scenario-clock.ts'
import { campaignEntityId } from '../shared/campaign-record.ts'
import type { CatalogData } from './catalog-data.ts'

/** The entity id of a campaign that was removed or changed advertiser, and the scenario time when that happened. */
export type Retired = readonly [entityId: string, atMs: number]

export function retiredAfter(
  known: readonly Retired[] = [],
  before: CatalogData,
  after: CatalogData,
  nowMs: number,
): Retired[] {
  const idsOf = ({ campaigns }: CatalogData): string[] =>
    campaigns.map((each) => campaignEntityId(each.advertiserId, each.campaignId))
  const listed = new Set(idsOf(after))
  let bytes = 0
  return [...known, ...idsOf(before).map((id): Retired => [id, nowMs])]
    .filter(([id, atMs]) => !listed.has(id) && nowMs - atMs < KEPT_MS)
    .reverse()
    .filter((each) => (bytes += Buffer.byteLength(JSON.stringify(each)) + 1) <= BYTES_MAX)
    .reverse()
}

/**
 * The age after which a catalog change drops an entity from the retired list. One day is too short, because a budget
 * lease that is open at midnight is charged to the next day.
 */
const KEPT_MS = 2 * DAY_MS
/**
 * The size limit of the retired list, which must fit in one entity call with the catalog's `Head`. The oldest entries
 * are dropped first.
 */
const BYTES_MAX = 250_000
