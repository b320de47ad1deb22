/** Remembers the campaign entities that have left the catalog, since their spend still counts. Pure. */
import { DAY_MS } from '../scenario-clock.ts'
import { campaignEntityId } from '../shared/campaign-record.ts'
import type { CatalogData } from './catalog-data.ts'

/** The entity of a campaign that was removed or got another advertiser, and when, in scenario time. */
export type Retired = readonly [entityId: string, atMs: number]

/** Adds the entities that `after` lacks, and drops those that are listed again or have expired. */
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

/** A lease that is open at midnight is charged to the next day. */
const KEPT_MS = 2 * DAY_MS
/** The catalog's head is the argument of one call. The oldest entries are dropped first. */
const BYTES_MAX = 250_000
