import type { Line, Spend } from '../../shared/budget-protocol.ts'
import type { LeaseCells } from './lease-cells.ts'
import { OUTAGE_MS, Reserve } from './reserve.ts'

/**
 * A serving node's purse: spending rights of each campaign, held in blocks (leases).
 *
 * Decisions pay from the open blocks in shared memory, and their ads are booked here. The next block is
 * asked for while there is still half of one left; what is left of a block goes back when it expires,
 * when nobody spends, on recall and on shutdown. A block's final report waits until no thread can pay
 * from it, and all of its ads are booked.
 *
 * A reserve is one more block, which lasts for minutes and pays only when no other can.
 *
 * Time is monotonic, and a lease counts from when it was first asked for: the node stops spending
 * before the campaign believes it could have. Reports are repeated until they are answered.
 */
export class Leases {
  readonly #nodeId: string
  readonly #cells: LeaseCells<Block>
  readonly #settings: LeaseSettings
  readonly #purses = new Map<string, Purse>()
  #requests = 0
  #isLeaving = false

  /** `nodeId`: this incarnation of the node. */
  constructor(
    nodeId: string,
    cells: LeaseCells<Block>,
    settings: LeaseSettings = defaultLeaseSettings,
  ) {
    this.#cells = cells
    this.#nodeId = nodeId
    this.#settings = settings
  }

  /** Books an ad that a thread has paid from this block. The block may be closing. */
  book(block: Block, amountMicros: number, now: number, creativeId: string, siteId: string): void {
    block.leftMicros -= amountMicros
    addLine(block, creativeId, siteId, amountMicros)
    // After a recall, a late ad must not ask for another lease.
    if (block.purse.lastUsedAt > -Infinity) block.purse.lastUsedAt = now
    block.purse.reserve.spent(amountMicros, now)
  }

  /** No ordinary block could pay this amount. */
  missed(campaignId: string, amountMicros: number, now: number): void {
    const purse = this.#purseOf(campaignId, amountMicros)
    purse.lastUsedAt = now
    purse.askedMicros = Math.max(purse.askedMicros, amountMicros)
  }

  /** Lets the threads pay from a campaign's open blocks. */
  offer(campaignId: string): void {
    const { blocks = [], reserveBlock, isRefused = false } = this.#purses.get(campaignId) ?? {}
    this.#cells.offer(campaignId, blocks, reserveBlock, isRefused)
  }

  /** Keeps a block ready, so that the first request after a quiet time gets an ad. */
  prepare(campaignId: string, amountMicros: number, now: number, leastMicros = 0): void {
    // `amountMicros` is a guess at the size: what an impression really costs shows when one is paid.
    const wantMicros = Math.max(leastMicros, amountMicros * this.#settings.impressionsFirst)
    const purse = this.#purses.get(campaignId) ?? newPurse(campaignId, wantMicros, 1)
    this.#purses.set(campaignId, purse)
    purse.wantMicros = Math.max(purse.wantMicros, wantMicros)
    if (this.#settings.hasReserves) purse.reserve.leastMicros = wantMicros
    purse.lastUsedAt = now
  }

  /** Blocks that no campaign has booked as closed yet, open ones included. */
  get abroad(): number {
    let blocks = 0
    for (const purse of this.#purses.values()) blocks += openOf(purse).length + purse.closing.length
    return blocks
  }

  /** The spend of each lease that is not settled yet. The lines change with the next ad, so read them at once. */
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

  /** The leases of the campaigns that have left a request or final report unanswered for two seconds. */
  unanswered(now: number): Set<string> {
    const leaseIds = new Set<string>()
    for (const purse of this.#purses.values())
      if (isUnanswered(purse, now)) for (const leaseId of purse.known) leaseIds.add(leaseId)
    return leaseIds
  }

  /** To be called every 50 ms while ads are served, and once a second otherwise. */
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

  /** A block arrived. One nobody waits for any more goes straight back. */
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
      // An owner on release 0.2.0 grants a short lease.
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

  /** There is nothing to grant now; asked again after a while. */
  refused(campaignId: string, requestId: string, now: number): void {
    const purse = this.#purses.get(campaignId)
    // The campaign needs what is left for its ordinary leases.
    if (purse?.reserveRequest?.requestId === requestId) replaceReserve(purse, undefined, false, now)
    if (purse?.request?.requestId !== requestId) return
    purse.request = undefined
    purse.isRefused = true
    purse.askAgainAt = now + this.#settings.retryAfterMs
    this.offer(campaignId)
  }

  /** The campaign has booked a final report. */
  settled(campaignId: string, leaseId: string): void {
    const purse = this.#purses.get(campaignId)
    const at = purse?.closing.findIndex((block) => block.leaseId === leaseId) ?? -1
    if (purse === undefined || at < 0) return
    purse.closing.splice(at, 1)
    purse.known.delete(leaseId)
  }

  /** Returns everything of one campaign: it was paused or removed. Nothing is asked for until somebody spends again. */
  recall(campaignId: string, now: number): LeaseEffect[] {
    const purse = this.#purses.get(campaignId)
    if (purse === undefined) return []
    purse.lastUsedAt = -Infinity
    const effects: LeaseEffect[] = []
    for (const block of closeAll(purse)) block.reportedAt = -Infinity
    this.#report(purse, now, effects)
    return effects
  }

  /** Returns everything, before the node leaves. Afterwards no block is asked for any more. */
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

  /** Closes blocks that have expired, are idle, or are too small for what is asked while another is there. */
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
    // Reports are large, and would pile up at a campaign that is behind. The journal has their lines meanwhile.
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

  /** A block should outlast the loss of the campaign's node, five seconds or so, and not lock up money for long. */
  #adapt(purse: Purse, now: number): void {
    // The first block tells nothing yet.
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
      /** One impression: less is of no use. */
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

/** A `LeaseGranted` of the budget. */
export interface Grant {
  readonly requestId: string
  readonly leaseId: string
  readonly grantedMicros: number
  readonly ttlMs: number
}

export interface LeaseSettings {
  /** The first block pays about this many impressions. */
  readonly impressionsFirst: number
  /** Most asked for at once: what a crash can lock up until it is recovered. */
  readonly wantMicrosMax: number
  /** How long before its end a lease is replaced. */
  readonly renewMs: number
  /** Taken off a lease's time, for clocks that do not run alike. */
  readonly marginMs: number
  /** How often spending is reported while a block is open. */
  readonly reportIntervalMs: number
  /** How long an answer may take before the message is sent again. */
  readonly repeatAfterMs: number
  /** How long to leave a campaign alone that had nothing to grant. */
  readonly retryAfterMs: number
  /** After this long without a use the rest goes back. */
  readonly idleMs: number
  /** False for simulated time, in which a reserve would hold hours of spend. */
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
  /** A line is replaced when it changes. */
  readonly lines: Line[]
  /** By creative and site. */
  readonly linePositions: Map<string, number>
  lineBytes: number
  expiresAt: number
  reportedMicros: number
  reportedAt: number
  /** When its first final report was sent. */
  returnedAt?: number
}

interface Request {
  readonly requestId: string
  readonly wantMicros: number
  readonly leastMicros: number
  readonly firstSentAt: number
  sentAt: number
}

/** All of one campaign. */
interface Purse {
  readonly campaignId: string
  /** Open blocks, oldest first. */
  blocks: Block[]
  /** Blocks on their way back. */
  readonly closing: Block[]
  /** Ids of all the above: a grant delivered twice is one grant. */
  readonly known: Set<string>
  request: Request | undefined
  readonly reserve: Reserve
  reserveBlock: Block | undefined
  reserveRequest: Request | undefined
  wantMicros: number
  /** The largest amount asked for so far: a block must pay at least this. */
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

/** A report has to fit into one message, so further creatives and sites count as unknown. */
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

/** The old reserve goes back with the next tick. */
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
/** The pauses between the repeats of a final report double, up to this time. */
const REPEAT_MS_MAX = 16_000
const LASTS_LEAST_MS = 5_000
const LASTS_MOST_MS = 20_000
/** One in use and one waiting. */
const BLOCKS_MAX = 2
