/**
 * What a campaign tells everybody about itself: the fence that takes it down, the price and the
 * audience it bids for, and where its money stands. Written by the campaign's entity only.
 */
export interface CampaignRecord {
  /** Id of the entity: `advertiser|campaign`. */
  readonly campaignId: string
  readonly advertiserId: string
  readonly status: 'Active' | 'Paused' | 'Ended'
  /** Raised by each takedown: candidates of a lower epoch are never served. */
  readonly epoch: number
  /** Changes with the campaign's entry in the catalog. */
  readonly configHash: number
  readonly maxCpmMicros: number
  readonly categories: readonly string[]
  readonly siteAllowlist: readonly string[]
  readonly budgetMicros: number
  readonly spentMicros: number
  /** Spent on this day under former advertisers, if any. Neither of the two amounts above includes it. */
  readonly formerMicros?: number
  /** Granted to nodes and not yet reported as spent. */
  readonly outstandingMicros: number
  readonly isExhausted: boolean
  /** Number of the campaign's day. */
  readonly day: number
  /** Who published it: the epoch of the campaign's entity, higher for each that runs. */
  readonly owner: number
  /** Grows with each publication of one owner. */
  readonly revision: number
}

export function campaignEntityId(advertiserId: string, campaignId: string): string {
  return `${advertiserId}|${campaignId}`
}

export function campaignIdOf(entityId: string): string {
  return entityId.slice(entityId.indexOf('|') + 1)
}

/** Whether a campaign wants a site, and one of `categories` if they are given. An empty list means any. */
export function targets(
  { siteAllowlist, categories: wanted }: Pick<CampaignRecord, 'siteAllowlist' | 'categories'>,
  site: string,
  categories?: readonly string[],
): boolean {
  if (siteAllowlist.length > 0 && !siteAllowlist.includes(site)) return false
  return !categories || wanted.length === 0 || wanted.some((each) => categories.includes(each))
}

/** True when `later` replaces `earlier`: a takedown is never undone by what was published before it. */
export function isNewer(later: CampaignRecord, earlier: CampaignRecord | undefined): boolean {
  if (earlier === undefined) return true
  if (later.epoch !== earlier.epoch) return later.epoch > earlier.epoch
  if (later.owner !== earlier.owner) return later.owner > earlier.owner
  return later.revision > earlier.revision
}
