import type { Line, Spend } from '../../shared/budget-protocol.ts'
import type { LeaseCells } from './lease-cells.ts'
import { OUTAGE_MS, Reserve } from './reserve.ts'

/**
 * Manages this node's budget leases. A lease (`Block`) is a part of a campaign's budget that this node may spend.
 *
 * A thread pays for an ad from a lease's balance in shared memory, and `book` then records the payment. The next lease
 * is requested when the current one is half spent or about to expire. Unspent money goes back to the campaign when a
 * lease closes, such as on expiry, idleness, `recall` or shutdown. A lease's final spend report is sent once all its
 * payments are recorded, and is resent until acknowledged.
 *
 * A reserve is an extra lease that lasts for minutes and pays only when no ordinary lease can.
 *
 * Times come from the monotonic clock. This node counts a lease's lifetime from when it first requested the lease, so
 * the lease expires here earlier than at the campaign entity.
 */
export class Leases {
  readonly #nodeId: string
  readonly #cells: LeaseCells<Block>
  readonly #settings: LeaseSettings
  readonly #purses = new Map<string, Purse>()
  #requests = 0
  #isLeaving = false

  constructor(
    nodeId: string,
    cells: LeaseCells<Block>,
    settings: LeaseSettings = defaultLeaseSettings,
  ) {
    this.#cells = cells
    this.#nodeId = nodeId
    this.#settings = settings
  }

  /** Records an ad that a thread has paid for from the lease `block`. The lease may already be closed. */
  book(block: Block, amountMicros: number, now: number, creativeId: string, siteId: string): void {
    block.leftMicros -= amountMicros
    addLine(block, creativeId, siteId, amountMicros)
    // After `recall`, `lastUsedAt` is -Infinity, which stops lease requests. An ad that is recorded late must not
    // overwrite that value and restart the requests.
    if (block.purse.lastUsedAt > -Infinity) block.purse.lastUsedAt = now
    block.purse.reserve.spent(amountMicros, now)
  }

  /** Records that no ordinary lease could pay `amountMicros`, so that the next lease requested is large enough. */
  missed(campaignId: string, amountMicros: number, now: number): void {
    const purse = this.#purseOf(campaignId, amountMicros)
    purse.lastUsedAt = now
    purse.askedMicros = Math.max(purse.askedMicros, amountMicros)
  }

  offer(campaignId: string): void {
    const { blocks = [], reserveBlock, isRefused = false } = this.#purses.get(campaignId) ?? {}
    this.#cells.offer(campaignId, blocks, reserveBlock, isRefused)
  }

  /** Keeps a lease ready, so that the first ad request after an idle period can be filled. */
  prepare(campaignId: string, amountMicros: number, now: number, leastMicros = 0): void {
    const wantMicros = Math.max(leastMicros, amountMicros * this.#settings.impressionsFirst)
    // `askedMicros` starts at 1, because `amountMicros` is only an estimate until an impression is paid for.
    const purse = this.#purses.get(campaignId) ?? newPurse(campaignId, wantMicros, 1)
    this.#purses.set(campaignId, purse)
    purse.wantMicros = Math.max(purse.wantMicros, wantMicros)
    if (this.#settings.hasReserves) purse.reserve.leastMicros = wantMicros
    purse.lastUsedAt = now
  }

  /** Returns the longest remaining life among the campaign's open leases that are at most half spent, or else 0. */
  remainingMs(campaignId: string, now: number): number {
    const purse = this.#purses.get(campaignId)
    const ample = (purse ? openOf(purse) : []).filter((block) => block.leftMicros >= spentOf(block))
    return Math.max(0, ...ample.map(({ expiresAt }) => expiresAt - now))
  }

  /** The number of unsettled leases, open or closing. */
  get abroad(): number {
    let blocks = 0
    for (const purse of this.#purses.values()) blocks += openOf(purse).length + purse.closing.length
    return blocks
  }

  /**
   * Returns the spend of each unsettled lease that has paid for an ad. Read the `lines` arrays immediately, because
   * later ads mutate the arrays.
   */
  spentByLease(): Map<string, Required<Spend>> {
    const spent = new Map<string, Required<Spend>>()
    const add = (block: Block): void => {
      if (block.lines.length > 0)
        spent.set(block.leaseId, { spentMicros: spentOf(block), lines: block.lines })
    }
    for (const { blocks, reserveBlock, closing } of this.#purses.values()) {
      blocks.forEach(add)
      if (reserveBlock !== undefined) add(reserveBlock)
      closing.forEach(add)
    }
    return spent
  }

  /**
   * Returns the ids of the leases whose campaign entity has left a request or a final report unanswered for two
   * seconds.
   */
  unanswered(now: number): Set<string> {
    const leaseIds = new Set<string>()
    for (const purse of this.#purses.values())
      if (isUnanswered(purse, now)) for (const leaseId of purse.known) leaseIds.add(leaseId)
    return leaseIds
  }

  /**
   * Closes leases, reports spend, and requests new leases. Call it every 50 ms while serving, and otherwise once a
   * second.
   */
  tick(now: number): LeaseEffect[] {
    const effects: LeaseEffect[] = []
    for (const purse of this.#purses.values()) {
      this.#closeUseless(purse, now)
      this.#report(purse, now, effects)
      this.#ask(purse, now, effects)
      this.#askForReserve(purse, now, effects)
      if (isForgotten(purse, now, this.#settings)) this.#purses.delete(purse.campaignId)
      this.offer(purse.campaignId)
    }
    return effects
  }

  /**
   * Accepts a lease from a campaign entity, ignoring duplicates. If this node has no pending request for the lease, it
   * gives the lease back immediately.
   */
  granted(campaignId: string, grant: Grant, now: number): LeaseEffect[] {
    const purse = this.#purseOf(campaignId, 1)
    if (purse.known.has(grant.leaseId)) return []
    const request = [purse.request, purse.reserveRequest].find(
      (each) => each?.requestId === grant.requestId,
    )
    const block: Block = {
      leaseId: grant.leaseId,
      grantedMicros: grant.grantedMicros,
      leftMicros: grant.grantedMicros,
      purse,
      lines: [],
      linePositions: new Map(),
      lineBytes: 0,
      expiresAt: -Infinity,
      reportedMicros: 0,
      reportedAt: now,
    }
    purse.known.add(grant.leaseId)
    if (request === undefined) {
      purse.closing.push(block)
      return [reportOf(purse, block, true, now)]
    }
    block.expiresAt = request.firstSentAt + grant.ttlMs - this.#settings.marginMs
    if (request === purse.reserveRequest) {
      // If the reserve is too small, or expires too soon to cover a store outage, wait longer before requesting another.
      const isWhole = grant.grantedMicros >= request.wantMicros && grant.ttlMs > OUTAGE_MS
      replaceReserve(purse, block, isWhole, now)
    } else {
      this.#adapt(purse, now)
      purse.request = undefined
      purse.isRefused = false
      purse.blocks.push(block)
    }
    this.offer(campaignId)
    return []
  }

  refused(campaignId: string, requestId: string, now: number): void {
    const purse = this.#purses.get(campaignId)
    // If the campaign refuses a new reserve, give back the current reserve, because the campaign needs that money for
    // ordinary leases.
    if (purse?.reserveRequest?.requestId === requestId) replaceReserve(purse, undefined, false, now)
    if (purse?.request?.requestId !== requestId) return
    purse.request = undefined
    purse.isRefused = true
    purse.askAgainAt = now + this.#settings.retryAfterMs
    this.offer(campaignId)
  }

  settled(campaignId: string, leaseId: string): void {
    const purse = this.#purses.get(campaignId)
    const at = purse?.closing.findIndex((block) => block.leaseId === leaseId) ?? -1
    if (purse === undefined || at < 0) return
    purse.closing.splice(at, 1)
    purse.known.delete(leaseId)
  }

  /**
   * Gives back all leases of a paused or removed campaign, and stops requesting leases until the campaign is used
   * again.
   */
  recall(campaignId: string, now: number): LeaseEffect[] {
    const purse = this.#purses.get(campaignId)
    if (purse === undefined) return []
    purse.lastUsedAt = -Infinity
    const effects: LeaseEffect[] = []
    for (const block of closeAll(purse)) block.reportedAt = -Infinity
    this.#report(purse, now, effects)
    return effects
  }

  /** Returns all leases before the node leaves. No lease is requested afterwards. */
  returnAll(now: number): LeaseEffect[] {
    this.#isLeaving = true
    return [...this.#purses.keys()].flatMap((campaignId) => this.recall(campaignId, now))
  }

  #purseOf(campaignId: string, amountMicros: number): Purse {
    let purse = this.#purses.get(campaignId)
    if (purse === undefined) {
      const wantMicros = amountMicros * this.#settings.impressionsFirst
      this.#purses.set(campaignId, (purse = newPurse(campaignId, wantMicros, amountMicros)))
    }
    return purse
  }

  #isLow(purse: Purse, now: number): boolean {
    if (purse.request !== undefined || now < purse.askAgainAt) return false
    if (purse.blocks.length >= BLOCKS_MAX) return false
    const newest = purse.blocks.at(-1)
    if (newest === undefined) return true
    if (newest.expiresAt - now < this.#settings.renewMs) return true
    return leftOf(purse.blocks) < newest.grantedMicros / 2
  }

  #closeUseless(purse: Purse, now: number): void {
    const isIdle = now - purse.lastUsedAt >= this.#settings.idleMs
    if (purse.reserveBlock && (isIdle || purse.reserveBlock.expiresAt <= now)) closeReserve(purse)
    for (let i = 0; i < purse.blocks.length; i++) {
      const block = purse.blocks[i] as Block
      if (!isIdle && block.expiresAt > now && block.leftMicros >= purse.askedMicros) continue
      purse.blocks.splice(i--, 1)
      purse.closing.push(block)
      block.reportedAt = -Infinity
    }
  }

  #report(purse: Purse, now: number, effects: LeaseEffect[]): void {
    // Skip interim reports while the campaign entity is unresponsive, because they would pile up. The entity can still
    // read the spend from the spend journal.
    if (!isUnanswered(purse, now))
      for (const block of openOf(purse)) this.#reportOpen(block, now, effects)
    for (const block of purse.closing) {
      const waitedMs = Math.min(now - (block.returnedAt ?? now), 2 * REPEAT_MS_MAX)
      const pauseMs = Math.max(this.#settings.repeatAfterMs, waitedMs / 2)
      if (this.#cells.withdraw(block) && now - block.reportedAt >= pauseMs)
        effects.push(reportOf(purse, block, true, now))
    }
  }

  #reportOpen(block: Block, now: number, effects: LeaseEffect[]): void {
    const isDue = now - block.reportedAt >= this.#settings.reportIntervalMs
    if (isDue && spentOf(block) > block.reportedMicros)
      effects.push(reportOf(block.purse, block, false, now))
  }

  #ask(purse: Purse, now: number, effects: LeaseEffect[]): void {
    const { request, campaignId } = purse
    if (request === undefined) {
      const isIdle = now - purse.lastUsedAt >= this.#settings.idleMs
      if (isIdle || this.#isLeaving || !this.#isLow(purse, now)) return
      this.#requests++
      const leastMicros = purse.askedMicros
      const wantMicros = Math.max(purse.wantMicros, leastMicros)
      const requestId = `${this.#nodeId}#${this.#requests}`
      purse.request = { requestId, wantMicros, leastMicros, firstSentAt: now, sentAt: now }
      effects.push({ type: 'RequestLease', campaignId, requestId, wantMicros, leastMicros })
    } else if (now - request.sentAt >= this.#settings.repeatAfterMs) {
      request.sentAt = now
      const { requestId, wantMicros, leastMicros } = request
      effects.push({ type: 'RequestLease', campaignId, requestId, wantMicros, leastMicros })
    }
  }

  #askForReserve(purse: Purse, now: number, effects: LeaseEffect[]): void {
    const { campaignId, reserve } = purse
    let request = purse.reserveRequest
    if (request === undefined) {
      const isIdle = now - purse.lastUsedAt >= this.#settings.idleMs
      const wantMicros =
        isIdle || this.#isLeaving
          ? undefined
          : reserve.wanted(purse.reserveBlock, purse.isRefused, now)
      if (wantMicros === undefined) return
      const requestId = `${this.#nodeId}#${++this.#requests}`
      request = purse.reserveRequest = {
        requestId,
        wantMicros,
        leastMicros: reserve.leastMicros,
        firstSentAt: now,
        sentAt: now,
      }
    } else if (now - request.sentAt < this.#settings.repeatAfterMs) return
    request.sentAt = now
    const { requestId, wantMicros, leastMicros } = request
    effects.push({
      type: 'RequestLease',
      campaignId,
      requestId,
      wantMicros,
      leastMicros,
      isReserve: true,
    })
  }

  /**
   * Adjusts the size of the next lease request. A lease should last through a failover of the campaign entity (about
   * five seconds), but should not tie up money for long.
   */
  #adapt(purse: Purse, now: number): void {
    // The first lease has no predecessor to measure from, so use an interval that leaves the size unchanged.
    const sinceMs = purse.grantedAt === -Infinity ? LASTS_LEAST_MS : now - purse.grantedAt
    purse.grantedAt = now
    if (sinceMs < LASTS_LEAST_MS) {
      const limit = Math.max(this.#settings.wantMicrosMax, purse.askedMicros)
      purse.wantMicros = Math.min(limit, purse.wantMicros * 2)
    } else if (sinceMs > LASTS_MOST_MS) {
      purse.wantMicros = Math.max(purse.askedMicros, Math.ceil(purse.wantMicros / 2))
    }
  }
}

export type LeaseEffect =
  | {
      readonly type: 'RequestLease'
      readonly campaignId: string
      readonly requestId: string
      readonly wantMicros: number
      /** The smallest useful lease, such as one impression's cost. */
      readonly leastMicros: number
      readonly isReserve?: true
    }
  | {
      readonly type: 'ReportLease'
      readonly campaignId: string
      readonly leaseId: string
      readonly spentMicros: number
      readonly lines: readonly Line[]
      readonly isFinal: boolean
    }

export interface Grant {
  readonly requestId: string
  readonly leaseId: string
  readonly grantedMicros: number
  readonly ttlMs: number
}

export interface LeaseSettings {
  /** The minimum size of the first lease request, in impressions. */
  readonly impressionsFirst: number
  /**
   * The requested lease size doubles when leases run out quickly, up to this limit. A larger lease would lock up too
   * much money if the node crashes.
   */
  readonly wantMicrosMax: number
  /** An ordinary lease's replacement is requested this long before the lease expires. */
  readonly renewMs: number
  /** Subtracted from a lease's lifetime to allow for clock drift. */
  readonly marginMs: number
  /** The minimum interval between an open lease's spend reports. */
  readonly reportIntervalMs: number
  /**
   * How long to wait for a reply before resending a lease request or a final report. For final reports, the wait grows.
   */
  readonly repeatAfterMs: number
  /** The delay before retrying a refused request for an ordinary lease. */
  readonly retryAfterMs: number
  /** A campaign's leases are returned after this long without an ad, a failed payment or a `prepare` call. */
  readonly idleMs: number
  /**
   * Whether to hold reserve leases. They are disabled unless the clock runs at real speed: in a sped-up demo, a reserve
   * would tie up the budget of several simulated hours.
   */
  readonly hasReserves: boolean
}

export const defaultLeaseSettings: LeaseSettings = {
  impressionsFirst: 20,
  wantMicrosMax: 20_000_000,
  renewMs: 5_000,
  marginMs: 1_000,
  reportIntervalMs: 500,
  repeatAfterMs: 1_000,
  retryAfterMs: 1_000,
  idleMs: 10_000,
  hasReserves: true,
}

export interface Block {
  readonly leaseId: string
  readonly grantedMicros: number
  leftMicros: number
  readonly purse: Purse
  /** The spend per creative and site. The array's elements are replaced, never mutated. */
  readonly lines: Line[]
  readonly linePositions: Map<string, number>
  lineBytes: number
  expiresAt: number
  reportedMicros: number
  reportedAt: number
  /** When the lease's final report was first sent. */
  returnedAt?: number
}

interface Request {
  readonly requestId: string
  readonly wantMicros: number
  readonly leastMicros: number
  readonly firstSentAt: number
  sentAt: number
}

/** This node's lease state for one campaign. */
interface Purse {
  readonly campaignId: string
  /** The open ordinary leases, oldest first. */
  blocks: Block[]
  /** The closed leases that await settlement. */
  readonly closing: Block[]
  /** The ids of all unsettled leases, to ignore duplicate grants. */
  readonly known: Set<string>
  request: Request | undefined
  readonly reserve: Reserve
  reserveBlock: Block | undefined
  reserveRequest: Request | undefined
  wantMicros: number
  /**
   * The minimum size of a new ordinary lease. `missed` raises it to the cost of an ad that no ordinary lease could pay.
   */
  askedMicros: number
  isRefused: boolean
  lastUsedAt: number
  grantedAt: number
  askAgainAt: number
}

function newPurse(campaignId: string, wantMicros: number, askedMicros: number): Purse {
  return {
    campaignId,
    blocks: [],
    closing: [],
    known: new Set(),
    request: undefined,
    reserve: new Reserve(),
    reserveBlock: undefined,
    reserveRequest: undefined,
    wantMicros,
    askedMicros,
    isRefused: false,
    lastUsedAt: -Infinity,
    grantedAt: -Infinity,
    askAgainAt: -Infinity,
  }
}

function openOf({ blocks, reserveBlock }: Purse): readonly Block[] {
  return reserveBlock === undefined ? blocks : [...blocks, reserveBlock]
}

/**
 * Adds an impression to a lease's `lines`, which hold one total per creative and site. The lines must fit in one
 * message, so beyond `LINE_BYTES_MAX`, all new combinations share one line with empty ids.
 */
function addLine(block: Block, creativeId: string, siteId: string, amountMicros: number): void {
  const key = `${creativeId}|${siteId}`
  let position = block.linePositions.get(key)
  if (position === undefined) {
    if (block.lineBytes > LINE_BYTES_MAX && key !== '|') return addLine(block, '', '', amountMicros)
    block.lineBytes += 30 + Buffer.byteLength(key)
    block.linePositions.set(key, (position = block.lines.length))
  }
  const line = block.lines[position]
  block.lines[position] = [
    creativeId,
    siteId,
    (line?.[2] ?? 0) + 1,
    (line?.[3] ?? 0) + amountMicros,
  ]
}

function closeReserve(purse: Purse): void {
  if (purse.reserveBlock === undefined) return
  purse.reserveBlock.reportedAt = -Infinity
  purse.closing.push(purse.reserveBlock)
  purse.reserveBlock = undefined
}

/** Replaces the reserve. The next tick returns the old one to the campaign. */
function replaceReserve(
  purse: Purse,
  block: Block | undefined,
  isWhole: boolean,
  now: number,
): void {
  closeReserve(purse)
  purse.reserveBlock = block
  purse.reserveRequest = undefined
  purse.reserve.answered(isWhole, now)
}

function spentOf(block: Block): number {
  return block.grantedMicros - block.leftMicros
}

function leftOf(blocks: readonly Block[]): number {
  let left = 0
  for (const block of blocks) left += block.leftMicros
  return left
}

function reportOf(purse: Purse, block: Block, isFinal: boolean, now: number): LeaseEffect {
  block.reportedMicros = spentOf(block)
  block.reportedAt = now
  if (isFinal) block.returnedAt ??= now
  const { campaignId } = purse
  return {
    type: 'ReportLease',
    campaignId,
    leaseId: block.leaseId,
    spentMicros: spentOf(block),
    lines: [...block.lines],
    isFinal,
  }
}

function closeAll(purse: Purse): readonly Block[] {
  closeReserve(purse)
  purse.reserveRequest = undefined
  purse.closing.push(...purse.blocks)
  purse.blocks = []
  purse.request = undefined
  return purse.closing
}

function isUnanswered({ request, reserveRequest, closing }: Purse, now: number): boolean {
  const sentAt = Math.min(
    request?.firstSentAt ?? now,
    reserveRequest?.firstSentAt ?? now,
    closing[0]?.returnedAt ?? now,
  )
  return now - sentAt >= UNANSWERED_MS
}

function isForgotten(purse: Purse, now: number, settings: LeaseSettings): boolean {
  return (
    now - purse.lastUsedAt >= settings.idleMs &&
    openOf(purse).length + purse.closing.length === 0 &&
    (purse.request ?? purse.reserveRequest) === undefined
  )
}

const LINE_BYTES_MAX = 300_000
const UNANSWERED_MS = 2_000
/** The longest backoff between resends of a lease's final report. */
const REPEAT_MS_MAX = 16_000
const LASTS_LEAST_MS = 5_000
const LASTS_MOST_MS = 20_000
/** The most ordinary leases open per campaign: one in use and one spare. */
const BLOCKS_MAX = 2
