import { Campaign, CELLS, FIRST_RESERVE_CELL, type SharedMemory } from '../table/shared-memory.ts'

/** The main thread's record of a lease: a part of a campaign's budget that this node may spend. */
export interface OpenLease {
  readonly leftMicros: number
  readonly expiresAt: number
}

export interface CellParts {
  readonly memory: SharedMemory
  /** Returns a campaign's index in shared memory, or undefined if the catalog lacks it. */
  indexOf(campaignId: string): number | undefined
  /** Calls `action` once all ad decisions in progress have finished and their spend is recorded. */
  afterDecisions(action: () => void): void
}

/**
 * Puts each budget lease into a cell: a balance and an expiry time in shared memory. The main and serving threads pay
 * for ads from these cells. A payment identifies its lease only by the cell's index, so a cell is not reused until all
 * its payments are recorded.
 */
export class LeaseCells<Lease extends OpenLease> {
  readonly #parts: CellParts
  readonly #leases = new Map<number, Lease>()
  readonly #cells = new Map<Lease, number>()

  constructor(parts: CellParts) {
    this.#parts = parts
  }

  leaseIn(cell: number): Lease {
    return this.#leases.get(cell) as Lease
  }

  /** Publishes a campaign's leases to shared memory. Idempotent. A lease is skipped if no cell is free. */
  offer(
    campaignId: string,
    leases: readonly Lease[],
    reserve: Lease | undefined,
    isRefused: boolean,
  ): void {
    const campaign = this.#parts.indexOf(campaignId)
    if (campaign === undefined) return
    const first = campaign * CELLS
    for (const lease of leases) this.#place(lease, first, first + FIRST_RESERVE_CELL)
    if (reserve !== undefined) this.#place(reserve, first + FIRST_RESERVE_CELL, first + CELLS)
    this.#parts.memory.campaigns[campaign * Campaign.fields + Campaign.isRefused] = +isRefused
  }

  /** Stops payments from a lease. Idempotent. Returns true once all of its payments are recorded. */
  withdraw(lease: Lease): boolean {
    const cell = this.#cells.get(lease)
    if (cell !== undefined) this.#empty(cell)
    return !this.#cells.has(lease)
  }

  /** Withdraws all leases of a campaign that left the catalog, so that the campaign's cells can be reused. */
  withdrawAll(campaign: number): void {
    for (let cell = campaign * CELLS; cell < (campaign + 1) * CELLS; cell++) this.#empty(cell)
  }

  #place(lease: Lease, from: number, to: number): void {
    if (this.#cells.has(lease)) return
    let cell = from
    while (cell < to && this.#leases.has(cell)) cell++
    if (cell === to) return
    this.#leases.set(cell, lease)
    this.#cells.set(lease, cell)
    const { expiresAt, leftMicros } = this.#parts.memory
    expiresAt[cell] = lease.expiresAt
    Atomics.store(leftMicros, cell, BigInt(lease.leftMicros))
  }

  #empty(cell: number): void {
    const lease = this.#leases.get(cell)
    const { expiresAt, leftMicros } = this.#parts.memory
    if (lease === undefined || Atomics.exchange(leftMicros, cell, WITHDRAWN) === WITHDRAWN) return
    expiresAt[cell] = 0
    this.#parts.afterDecisions(() => {
      this.#leases.delete(cell)
      this.#cells.delete(lease)
    })
  }
}

/**
 * Pays `micros` from the oldest ordinary lease that covers it, or else from the reserve lease. Returns the lease's
 * cell, or -1 if no lease can pay. Thread-safe.
 */
export function pay(memory: SharedMemory, campaign: number, micros: number, now: number): number {
  const first = campaign * CELLS
  const cell = payFrom(memory, first, first + FIRST_RESERVE_CELL, BigInt(micros), now)
  if (cell >= 0) return cell
  if (micros > Atomics.load(memory.missedMicros, campaign))
    Atomics.store(memory.missedMicros, campaign, micros)
  return payFrom(memory, first + FIRST_RESERVE_CELL, first + CELLS, BigInt(micros), now)
}

export function hasMoney({ leftMicros }: SharedMemory, campaign: number): boolean {
  for (let cell = campaign * CELLS; cell < (campaign + 1) * CELLS; cell++)
    if (Atomics.load(leftMicros, cell) > 0n) return true
  return false
}

function payFrom(
  { expiresAt, leftMicros }: SharedMemory,
  from: number,
  to: number,
  micros: bigint,
  now: number,
): number {
  for (;;) {
    let oldest = -1
    let oldestAt = Infinity
    let oldestLeft = 0n
    for (let cell = from; cell < to; cell++) {
      const at = expiresAt[cell] as number
      const left = at > now && at < oldestAt ? Atomics.load(leftMicros, cell) : 0n
      if (left < micros) continue
      oldest = cell
      oldestAt = at
      oldestLeft = left
    }
    if (oldest < 0) return -1
    if (Atomics.compareExchange(leftMicros, oldest, oldestLeft, oldestLeft - micros) === oldestLeft)
      return oldest
  }
}

const WITHDRAWN = -1n
