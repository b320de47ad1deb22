/**
 * The memory shared by the main and serving threads. Only the main thread writes, unless noted. Campaigns and creatives
 * are indexed by their numeric id modulo `CAMPAIGNS_MAX` or `CREATIVES_MAX`.
 */
export interface SharedMemory {
  /** Counters and flags, indexed by `Control`. Both threads write. */
  readonly control: Int32Array
  /** The monotonic deadline after which the serving thread stops serving ads. The main thread keeps extending it. */
  readonly servesUntil: Float64Array
  /** Each campaign's fields, at the offsets in `Campaign`. Both threads write `unpublishedMicros`. */
  readonly campaigns: Float64Array
  /**
   * For each campaign, the highest impression cost that no ordinary (non-reserve) budget lease could pay. Both threads
   * raise the value, and the main thread resets it.
   */
  readonly missedMicros: Int32Array
  /**
   * The money left in each budget lease, or -1 once the lease is withdrawn. Each campaign has `CELLS` elements, called
   * cells. Both threads subtract their payments.
   */
  readonly leftMicros: BigInt64Array
  /** Each lease cell's monotonic expiry time; 0 if empty. */
  readonly expiresAt: Float64Array
  /** By creative: its impressions and clicks of the last hour. Both threads add impressions. */
  readonly counts: Int32Array
}

export const Control = {
  /** How many updates were sent to the serving thread, and how many it has handled. */
  sent: 0,
  handled: 1,
  /** The counter from which both threads generate ad ids. */
  ads: 2,
  servingNodes: 3,
  isReady: 4,
  /** Clicks that the serving thread has sent, and the main thread has not received. */
  openClicks: 5,
} as const

export const Campaign = {
  /** A `Status` value. */
  status: 0,
  epoch: 1,
  cpmMicros: 2,
  day: 3,
  budgetMicros: 4,
  spentMicros: 5,
  /**
   * What this node has spent since it last received the campaign's replicated record. Both threads add to it without a
   * lock, because pacing tolerates a lost update.
   */
  unpublishedMicros: 6,
  /** 1 if the campaign has refused the last request for an ordinary lease. */
  isRefused: 7,
  fields: 8,
} as const

export const Status = { stopped: 0, exhausted: 1, active: 2 } as const

/**
 * How many campaigns and creatives fit in shared memory. Both capacities exceed the catalog's limits, because a removed
 * item's index cannot be reused until the ad requests in progress have finished.
 */
export const CAMPAIGNS_MAX = 8_192
export const CREATIVES_MAX = 524_288
/**
 * How many budget leases per campaign fit in shared memory: three ordinary leases, and two reserves for store outages.
 * For each kind, that includes room for one lease that is being closed.
 */
export const CELLS = 5
export const FIRST_RESERVE_CELL = 3

export function sharedMemory(): SharedMemory {
  return {
    control: shared(Int32Array, 8),
    servesUntil: shared(Float64Array, 1),
    campaigns: shared(Float64Array, CAMPAIGNS_MAX * Campaign.fields),
    missedMicros: shared(Int32Array, CAMPAIGNS_MAX),
    leftMicros: shared(BigInt64Array, CAMPAIGNS_MAX * CELLS),
    expiresAt: shared(Float64Array, CAMPAIGNS_MAX * CELLS),
    counts: shared(Int32Array, 2 * CREATIVES_MAX),
  }
}

export function shared<T>(
  Type: { new (buffer: SharedArrayBuffer): T; readonly BYTES_PER_ELEMENT: number },
  length: number,
): T {
  return new Type(new SharedArrayBuffer(length * Type.BYTES_PER_ELEMENT))
}
