/** The stored state of a campaign's budget, as plain data. */
export interface BudgetState {
  readonly campaignId: string
  /** A random id, renewed when state is lost. Lease ids include it, so they never repeat. */
  readonly incarnation: string
  /** The day that the spend covers, in days since 1970. */
  readonly day: number
  readonly budgetMicros: number
  readonly spentMicros: number

  readonly leasesGranted: number
  readonly leases: readonly LeaseState[]
  /** Always empty. Kept because release 0.2.0 reads it. */
  readonly recentIds: readonly string[]
  /** Earlier days with spend, oldest first. Absent in state of release 0.1.0. */
  readonly history?: readonly DaySpend[]
}

export interface DaySpend {
  readonly day: number
  readonly spentMicros: number
}

/** A lease: part of a campaign's budget that one node may spend. */
export interface LeaseState {
  readonly leaseId: string
  /** The holder's incarnation id, which changes on restart. */
  readonly nodeId: string
  readonly requestId: string
  readonly grantedMicros: number
  /** The lease's spend so far, already included in the campaign's `spentMicros`. */
  readonly reportedMicros: number
  /** The breakdown of `reportedMicros` by creative and site. */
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
  /** The number of serving nodes, including the requester. */
  readonly servingNodes: number
  /** Requests a reserve: a longer lease for store outages, granted only if ample budget remains. */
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
  /** The breakdown by creative and site. Absent from nodes on release 0.2.0. */
  readonly lines?: readonly Line[]
}

export interface LeaseReport extends Spend {
  readonly leaseId: string
  /** Whether this report closes the lease and returns the unspent money. */
  readonly isFinal: boolean
}

/** Money that has moved from outstanding to spent. Empty ids stand for unknown ones. */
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
  /** The lease's lifetime, counted from the node's first request. */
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
 * A budget operation's reply, and when to store the state. `BeforeReply`: store first, and discard both if that fails.
 * `Later`: store with the next batch; a crash only delays the update.
 */
export interface BudgetOutcome<R> {
  readonly reply: R
  readonly write: 'BeforeReply' | 'Later' | 'None'
}

export interface BudgetSettings {
  /** How long a node may spend from a lease. Longer means fewer renewals and a later recovery. */
  readonly leaseTtlMs: number
  readonly reserveTtlMs: number
  /** How long an expired lease of a lost node stays reserved, so that its durable journal can arrive. */
  readonly recoveryDelayMs: number
}

export const defaultBudgetSettings: BudgetSettings = {
  leaseTtlMs: 30_000,
  reserveTtlMs: 450_000,
  recoveryDelayMs: 300_000,
}
