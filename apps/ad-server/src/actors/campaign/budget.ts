import type {
  DaySpend,
  BudgetOutcome,
  BudgetSettings,
  BudgetState,
  Charge,
  LeaseReply,
  LeaseReport,
  LeaseRequest,
  LeaseSettled,
  LeaseState,
  LeasesRecovered,
  Line,
  Spend,
} from '../../shared/budget-protocol.ts'
import { defaultBudgetSettings } from '../../shared/budget-protocol.ts'

/**
 * One campaign's budget.
 *
 * Serving nodes spend from leases (blocks of the budget), so an impression needs no remote call. A lease is stored
 * before it is granted, so no crash loses track of it.
 *
 * If a node crashes, its spend is read from the spend journal, and the rest of its lease is freed after expiry.
 *
 * Invariant, at every step and in every stored state: spent + outstanding <= budget. Times are monotonic, and the
 * caller supplies day numbers.
 */
export class Budget {
  readonly #settings: BudgetSettings
  readonly #campaignId: string
  readonly #incarnation: string
  readonly #onCharge: (charge: Charge) => void
  readonly #leases = new Map<string, Lease>()
  #day: number
  #budgetMicros: number
  #spentMicros: number
  #outstandingMicros = 0
  #history: readonly DaySpend[]
  #leasesGranted: number

  /** Restores the stored state. Open leases restart their lifetime, because their age is unknown. */
  constructor(
    state: BudgetState,
    now: number,
    settings: BudgetSettings = defaultBudgetSettings,
    onCharge: (charge: Charge) => void = () => {},
  ) {
    this.#onCharge = onCharge
    this.#settings = settings
    this.#campaignId = state.campaignId
    this.#incarnation = state.incarnation
    this.#day = state.day
    this.#budgetMicros = state.budgetMicros
    this.#spentMicros = state.spentMicros
    this.#history = state.history ?? []
    this.#leasesGranted = state.leasesGranted
    for (const lease of state.leases)
      this.#book(this.#open(lease, now), { spentMicros: lease.beaconedMicros ?? 0 })
    this.#assertCovered()
  }

  /** The number of the day that `spentMicros` covers. */
  get day(): number {
    return this.#day
  }

  get budgetMicros(): number {
    return this.#budgetMicros
  }

  get spentMicros(): number {
    return this.#spentMicros
  }

  /** Money leased to nodes and not yet reported as spent. */
  get outstandingMicros(): number {
    return this.#outstandingMicros
  }

  get freeMicros(): number {
    return this.#budgetMicros - this.#spentMicros - this.#outstandingMicros
  }

  get history(): readonly DaySpend[] {
    return this.#history
  }

  state(): BudgetState {
    return {
      campaignId: this.#campaignId,
      incarnation: this.#incarnation,
      day: this.#day,
      budgetMicros: this.#budgetMicros,
      spentMicros: this.#spentMicros,
      history: this.#history,
      leasesGranted: this.#leasesGranted,
      leases: Array.from(this.#leases.values(), (lease) => ({
        leaseId: lease.leaseId,
        nodeId: lease.nodeId,
        requestId: lease.requestId,
        grantedMicros: lease.grantedMicros,
        reportedMicros: lease.reportedMicros,
        lines: [...lease.booked],
        isReserve: lease.isReserve,
      })),
      recentIds: [],
    }
  }

  /**
   * Grants a lease of up to the node's share of the budget, or refuses if it cannot grant `request.leastMicros`.
   * Retrying a request returns the same lease, if that lease is still open.
   */
  grantLease(request: LeaseRequest, now: number): BudgetOutcome<LeaseReply> {
    assertAmount(request.leastMicros)
    assertAmount(request.wantMicros)
    for (const lease of this.#leases.values()) {
      if (lease.nodeId === request.nodeId && lease.requestId === request.requestId)
        return unchanged(this.#grantedReply(lease))
    }
    const free = this.freeMicros
    const { requestId, leastMicros, wantMicros, isReserve = false } = request
    const nodes = Math.max(1, request.servingNodes)
    const share = isReserve
      ? this.#reserveShare(request.nodeId, nodes)
      : Math.max(leastMicros, Math.floor(free / nodes))
    const grantedMicros = Math.min(free, wantMicros, share)
    if (grantedMicros < leastMicros)
      return unchanged({ type: 'LeaseRefused', requestId, reason: 'BudgetExhausted' })
    this.#leasesGranted++
    const lease = this.#open(
      {
        leaseId: `${this.#incarnation}~${this.#leasesGranted}`,
        nodeId: request.nodeId,
        requestId,
        grantedMicros,
        reportedMicros: 0,
        isReserve,
      },
      now,
    )
    return this.#written(this.#grantedReply(lease))
  }

  /**
   * Applies a node's cumulative spend report; a final report closes the lease permanently. Reports may be lost,
   * duplicated or late, so a lower total is ignored.
   */
  settleLease(report: LeaseReport): BudgetOutcome<LeaseSettled> {
    const reply: LeaseSettled = { type: 'LeaseSettled', leaseId: report.leaseId }
    const lease = this.#leases.get(report.leaseId)
    if (lease === undefined) return unchanged(reply)
    this.#book(lease, report)
    lease.isReported = true
    if (report.isFinal) this.#close(lease)
    const outcome = this.#written(reply)
    // A non-final report can be stored later, because it frees no money for new leases.
    return report.isFinal ? outcome : { reply, write: 'Later' }
  }

  /**
   * Calls `spendOf` to look up each open lease in the spend journal, and charges any new spend. Returns whether there
   * was any. `isReported` is true if a spend report for the lease has arrived since the previous `chargeLeases` call.
   */
  chargeLeases(
    spendOf: (
      leaseId: string,
      knownMicros: number,
      nodeId: string,
      isReported: boolean,
    ) => Spend | undefined,
  ): boolean {
    const before = this.#spentMicros
    for (const lease of this.#leases.values()) {
      const spend = spendOf(lease.leaseId, lease.reportedMicros, lease.nodeId, lease.isReported)
      lease.isReported = false
      if (spend !== undefined) this.#book(lease, spend)
    }
    return this.#spentMicros > before
  }

  /**
   * Reclaims the unspent money in departed nodes' leases, `recoveryDelayMs` after each lease expires. Call it
   * regularly.
   */
  recoverLeases(now: number, isLive: (nodeId: string) => boolean): BudgetOutcome<LeasesRecovered> {
    let recoveredMicros = 0
    let leases = 0
    for (const lease of this.#leases.values()) {
      if (now < lease.expiresAt + this.#settings.recoveryDelayMs || isLive(lease.nodeId)) continue
      recoveredMicros += lease.grantedMicros - lease.reportedMicros
      leases++
      this.#close(lease)
    }
    const reply: LeasesRecovered = { type: 'LeasesRecovered', leases, recoveredMicros }
    return leases === 0 ? unchanged(reply) : this.#written(reply)
  }

  /** Resets the spend on a later day, keeping open leases. Returns whether the day changed. */
  rollDay(day: number): boolean {
    const before = this.#day
    if (day > this.#day) {
      if (this.#spentMicros > 0)
        this.#history = [
          ...this.#history,
          { day: this.#day, spentMicros: this.#spentMicros },
        ].slice(-HISTORY_DAYS)
      this.#day = day
      this.#spentMicros = 0
    } else if (day < this.#day - 1) {
      // The stored day is at least two days ahead, presumably because the clock was wrong. Go back to the current day,
      // or the spend would not be reset until the clock passed the stored day.
      this.#day = day
    }
    return this.#day !== before
  }

  /**
   * Sets the budget, but not below the money already spent or leased. To lower the budget further, call this again as
   * leases are returned.
   */
  setBudget(budgetMicros: number): void {
    this.#budgetMicros = Math.max(budgetMicros, this.#spentMicros + this.#outstandingMicros)
  }

  /**
   * Returns the size limit of a node's reserve: a long lease that keeps the node serving during store outages. The
   * limit is at most this node's share of half the remaining budget.
   *
   * A crashed node's reserve stays locked for minutes, so repeated crashes could lock the whole budget. To prevent
   * that, the limit is lower when other nodes hold more in reserves.
   */
  #reserveShare(nodeId: string, nodes: number): number {
    const leftMicros = this.#budgetMicros - this.#spentMicros
    let othersMicros = 0
    for (const lease of this.#leases.values())
      if (lease.isReserve && lease.nodeId !== nodeId)
        othersMicros += lease.grantedMicros - lease.reportedMicros
    return Math.floor(Math.min(leftMicros / (2 * nodes), (leftMicros - othersMicros) / (nodes + 1)))
  }

  #open(state: LeaseState, now: number): Lease {
    const lease: Lease = {
      leaseId: state.leaseId,
      nodeId: state.nodeId,
      requestId: state.requestId,
      grantedMicros: state.grantedMicros,
      reportedMicros: state.reportedMicros,
      booked: [...(state.lines ?? [])],
      positions: new Map(state.lines?.map((line, at) => [keyOf(line), at])),
      isReserve: state.isReserve === true,
      isReported: false,
      expiresAt: now + this.#ttlOf(state),
    }
    this.#leases.set(lease.leaseId, lease)
    this.#outstandingMicros += lease.grantedMicros - lease.reportedMicros
    return lease
  }

  /**
   * Moves money from outstanding to spent, never beyond the lease's grant. The charges add up to exactly that amount.
   */
  #book(lease: Lease, { spentMicros: totalMicros, lines = [] }: Spend): void {
    let more = Math.min(lease.grantedMicros, totalMicros) - lease.reportedMicros
    if (more <= 0) return
    lease.reportedMicros += more
    this.#outstandingMicros -= more
    this.#spentMicros += more
    const day = this.#day
    for (let i = 0; i < lines.length; i++) {
      const line = lines[i] as Line
      const at = positionOf(lease, line, i)
      const before = lease.booked[at]
      const impressions = line[2] - (before?.[2] ?? 0)
      if (impressions <= 0) continue
      const spentMicros = Math.min(more, line[3] - (before?.[3] ?? 0))
      more -= spentMicros
      lease.booked[at] = line
      if (before === undefined) lease.positions.set(keyOf(line), at)
      this.#onCharge({ day, creativeId: line[0], siteId: line[1], impressions, spentMicros })
    }
    if (more > 0)
      this.#onCharge({ day, creativeId: '', siteId: '', impressions: 0, spentMicros: more })
  }

  #ttlOf({ isReserve }: LeaseState): number {
    return isReserve ? this.#settings.reserveTtlMs : this.#settings.leaseTtlMs
  }

  #close(lease: Lease): void {
    this.#outstandingMicros -= lease.grantedMicros - lease.reportedMicros
    this.#leases.delete(lease.leaseId)
  }

  #written<R>(reply: R): BudgetOutcome<R> {
    this.#assertCovered()
    return { reply, write: 'BeforeReply' }
  }

  #grantedReply(lease: Lease): LeaseReply {
    const { requestId, leaseId, grantedMicros } = lease
    return {
      type: 'LeaseGranted',
      requestId,
      leaseId,
      grantedMicros,
      ttlMs: this.#ttlOf(lease),
    }
  }

  #assertCovered(): void {
    if (this.freeMicros < 0)
      throw new Error(
        `broken invariant: spent ${this.#spentMicros} + outstanding ${this.#outstandingMicros} > budget ${this.#budgetMicros}`,
      )
  }
}

/** Creates an unspent budget. `incarnation` is a random id that keeps lease ids unique if the stored state is lost. */
export function freshBudget(
  campaignId: string,
  incarnation: string,
  budgetMicros: number,
  day: number,
): BudgetState {
  return {
    campaignId,
    incarnation,
    day,
    budgetMicros,
    spentMicros: 0,
    leasesGranted: 0,
    leases: [],
    recentIds: [],
  }
}

/**
 * Returns the index of the entry in `booked` for `line`'s creative and site, or `booked.length` if there is none. Tries
 * the index `guess` first, because a lease's spend reports always list their entries in the same order.
 */
function positionOf({ booked, positions }: Lease, line: Line, guess: number): number {
  const known = booked[guess]
  if (known === line || (known?.[0] === line[0] && known[1] === line[1])) return guess
  return positions.get(keyOf(line)) ?? booked.length
}

function keyOf(line: Line): string {
  return `${line[0]}|${line[1]}`
}

function unchanged<R>(reply: R): BudgetOutcome<R> {
  return { reply, write: 'None' }
}

function assertAmount(amountMicros: number): void {
  if (!Number.isSafeInteger(amountMicros) || amountMicros <= 0)
    throw new RangeError(`an amount is a whole number of micros > 0, got ${amountMicros}`)
}

interface Lease extends LeaseState {
  reportedMicros: number
  readonly isReserve: boolean
  isReported: boolean
  readonly booked: Line[]
  /** The index of each line in `booked`, by creative and site. */
  readonly positions: Map<string, number>
  /** The monotonic time after which the lease's holder may no longer spend from it. */
  readonly expiresAt: number
}

const HISTORY_DAYS = 90
