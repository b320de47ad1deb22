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
   * The campaign's epoch when it bid. Pausing or removing a campaign raises its epoch, which invalidates its
   * candidates, including those from auctions still under way.
   */
  readonly campaignEpoch: number
  readonly assetUrl: string
  readonly mime: string
  readonly width: number
  readonly height: number
  readonly category: string
  readonly cpmMicros: number
  /** The lowest price for which this ad slot sells; at most `cpmMicros`. */
  readonly floorMicros: number
  /** How well the page fits the category, 0 to 1. Used as the click rate of a creative without impressions. */
  readonly categoryScore: number
  readonly landingUrl: string
  /** The creative's impressions and clicks at auction time. A serving node prefers its own, fresher counts. */
  readonly ctrStats: CreativeCounts
}

export interface ServeView extends Candidate {
  /**
   * When the ad stops being served, even if it is still in the index. Uses the ad server's clock, which demos speed up.
   */
  readonly expiresAtMs: number
  /** Rises when an auction rewrites this index entry. A retried removal skips the entry if its version has risen. */
  readonly version: number
}

/** Builds a `ServeView` field by field. A spread would produce differing V8 hidden classes, and slow each read. */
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
