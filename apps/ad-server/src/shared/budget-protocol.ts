export interface BudgetState {
  readonly campaignId: string
  /** A random id that prefixes lease ids. A new one is chosen if the stored state is lost, so lease ids stay unique. */
  readonly incarnation: string
  /** The day that the spend covers, in days since 1970. */
  readonly day: number
  readonly budgetMicros: number
  readonly spentMicros: number

  readonly leasesGranted: number
  readonly leases: readonly LeaseState[]
  /** Part of the stored format, and always written empty. */
  readonly recentIds: readonly string[]
  /**
   * The spend of up to 90 previous days, oldest first, omitting days without spend. Absent if release 0.1.0 stored this
   * state.
   */
  readonly history?: readonly DaySpend[]
}

export interface DaySpend {
  readonly day: number
  readonly spentMicros: number
}

/** A lease: part of a campaign's budget that one node may spend. */
export interface LeaseState {
  readonly leaseId: string
  /** The node that holds the lease. A node's id changes on restart. */
  readonly nodeId: string
  readonly requestId: string
  readonly grantedMicros: number
  /** The lease's spend so far, already charged to the campaign. */
  readonly reportedMicros: number
  /** The breakdown of `reportedMicros` by creative and site. It may be incomplete. */
  readonly lines?: readonly Line[]
  readonly isReserve?: boolean
  /** Spend that release 0.1.0 had recorded but not yet charged. */
  readonly beaconedMicros?: number
}

export interface LeaseRequest {
  readonly nodeId: string
  /** Identifies the request across retries. */
  readonly requestId: string
  readonly wantMicros: number
  /** The smallest useful lease, such as one impression's cost. At most `wantMicros`. */
  readonly leastMicros: number
  /** The number of `Up` cluster members, at least 1. */
  readonly servingNodes: number
  /**
   * Requests a reserve lease, which lasts longer to cover store outages. Each reserve gets at most half the remaining
   * budget, divided by `servingNodes`.
   */
  readonly isReserve?: boolean
}

/** A lease's impressions and spend for one creative on one site. */
export type Line = readonly [
  creativeId: string,
  siteId: string,
  impressions: number,
  spentMicros: number,
]

/** A lease's cumulative spend. */
export interface Spend {
  readonly spentMicros: number
  /** The breakdown by creative and site. Absent if only the total is known. */
  readonly lines?: readonly Line[]
}

export interface LeaseReport extends Spend {
  readonly leaseId: string
  /** Whether this report closes the lease and returns the unspent money. */
  readonly isFinal: boolean
}

/** Spend charged to a campaign's budget. An empty `creativeId` or `siteId` means unknown. */
export interface Charge {
  readonly day: number
  readonly creativeId: string
  readonly siteId: string
  readonly impressions: number
  readonly spentMicros: number
}

export interface LeaseGranted {
  readonly type: 'LeaseGranted'
  readonly requestId: string
  readonly leaseId: string
  readonly grantedMicros: number
  /** The lease's lifetime. It starts when the node first sent its request. */
  readonly ttlMs: number
}

export interface LeaseRefused {
  readonly type: 'LeaseRefused'
  readonly requestId: string
  readonly reason: 'BudgetExhausted'
}

export type LeaseReply = LeaseGranted | LeaseRefused

export interface LeaseSettled {
  readonly type: 'LeaseSettled'
  readonly leaseId: string
}

export interface LeasesRecovered {
  readonly type: 'LeasesRecovered'
  readonly leases: number
  readonly recoveredMicros: number
}

/**
 * A budget operation's reply, and when to store the budget's state. `BeforeReply`: send the reply only after the state
 * is stored. `Later`: reply at once, and store the state with a later write.
 */
export interface BudgetOutcome<R> {
  readonly reply: R
  readonly write: 'BeforeReply' | 'Later' | 'None'
}

export interface BudgetSettings {
  /**
   * How long a node may spend from an ordinary lease. A longer time needs fewer renewals, but locks a crashed node's
   * money for longer.
   */
  readonly leaseTtlMs: number
  readonly reserveTtlMs: number
  /**
   * How long an expired lease stays open if its node has left the cluster. Meanwhile, its spend can still arrive
   * through `SpendJournal`.
   */
  readonly recoveryDelayMs: number
}

export const defaultBudgetSettings: BudgetSettings = {
  leaseTtlMs: 30_000,
  reserveTtlMs: 450_000,
  recoveryDelayMs: 300_000,
}
