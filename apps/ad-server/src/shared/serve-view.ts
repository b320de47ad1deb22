/** How often a creative was shown and clicked. */
export interface CreativeCounts {
  readonly impressions: number
  readonly clicks: number
}

/** An auction result: a creative that may be shown in a slot, with its campaign's bid. */
export interface Candidate {
  readonly creativeId: string
  readonly campaignId: string
  readonly advertiserId: string
  /**
   * The campaign's epoch when the auction ran. Pausing or removing a campaign raises its epoch, so
   * that candidates of auctions already under way are never served (the takedown fence).
   */
  readonly campaignEpoch: number
  readonly assetUrl: string
  readonly mime: string
  readonly width: number
  readonly height: number
  readonly category: string
  readonly cpmMicros: number
  /** The lowest price this slot sells for; at most `cpmMicros`. */
  readonly floorMicros: number
  /** How well the page fits the category, 0 to 1. It estimates a new creative's click rate. */
  readonly categoryScore: number
  readonly landingUrl: string
  /** The creative's counts at auction time. A node prefers its own, fresher counts. */
  readonly ctrStats: CreativeCounts
}

/** A candidate as the index holds it. */
export interface ServeView extends Candidate {
  /** The time from which the ad is not served, even if not yet swept. */
  readonly expiresAtMs: number
  /** Rises with each write of the entry, so that a removal can spare newer writes. */
  readonly version: number
}

/** Builds a view field by field. A spread would give views different V8 hidden classes, and slow each read. */
export function serveView(from: Candidate, expiresAtMs: number, version: number): ServeView {
  return {
    creativeId: from.creativeId,
    campaignId: from.campaignId,
    advertiserId: from.advertiserId,
    campaignEpoch: from.campaignEpoch,
    assetUrl: from.assetUrl,
    mime: from.mime,
    width: from.width,
    height: from.height,
    category: from.category,
    cpmMicros: from.cpmMicros,
    floorMicros: from.floorMicros,
    categoryScore: from.categoryScore,
    landingUrl: from.landingUrl,
    ctrStats: from.ctrStats,
    expiresAtMs,
    version,
  }
}
