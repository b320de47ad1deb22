/** A campaign's replicated status, bid, targeting and spend. Only the campaign's entity publishes it. */
export interface CampaignRecord {
  /** Id of the entity: `advertiser|campaign`. */
  readonly campaignId: string
  readonly advertiserId: string
  readonly status: 'Active' | 'Paused' | 'Ended'
  /**
   * A counter raised whenever the campaign stops being active. Nodes do not serve ads auctioned before the latest
   * increase.
   */
  readonly epoch: number
  /** A hash of the campaign's entry in the catalog. */
  readonly configHash: number
  readonly maxCpmMicros: number
  readonly categories: readonly string[]
  readonly siteAllowlist: readonly string[]
  readonly budgetMicros: number
  readonly spentMicros: number
  /**
   * What the campaign spent today while it belonged to other advertisers. It is excluded from `budgetMicros` and
   * `spentMicros`.
   */
  readonly formerMicros?: number
  /** Money leased to nodes and not yet reported as spent. */
  readonly outstandingMicros: number
  readonly isExhausted: boolean
  /** The day that the spend covers, in days since 1970. */
  readonly day: number
  /** The ownership epoch of the campaign's entity. It rises each time a node takes over the entity. */
  readonly owner: number
  /** Orders records that have the same `owner`. */
  readonly revision: number
}

export function campaignEntityId(advertiserId: string, campaignId: string): string {
  return `${advertiserId}|${campaignId}`
}

export function campaignIdOf(entityId: string): string {
  return entityId.slice(entityId.indexOf('|') + 1)
}

/**
 * Returns whether a campaign targets a site and, if given, one of `categories`. An empty targeting list matches
 * everything.
 */
export function targets(
  { siteAllowlist, categories: wanted }: Pick<CampaignRecord, 'siteAllowlist' | 'categories'>,
  site: string,
  categories?: readonly string[],
): boolean {
  if (siteAllowlist.length > 0 && !siteAllowlist.includes(site)) return false
  return !categories || wanted.length === 0 || wanted.some((each) => categories.includes(each))
}

/**
 * Returns whether `later` supersedes `earlier`. The `epoch` field is compared first, so an older record never undoes a
 * pause or removal.
 */
export function isNewer(later: CampaignRecord, earlier: CampaignRecord | undefined): boolean {
  if (earlier === undefined) return true
  if (later.epoch !== earlier.epoch) return later.epoch > earlier.epoch
  if (later.owner !== earlier.owner) return later.owner > earlier.owner
  return later.revision > earlier.revision
}
