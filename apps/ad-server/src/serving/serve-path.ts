import { CPM_MICROS_MIN, impressionMicros } from '../money.ts'
import { DAY_MS } from '../scenario-clock.ts'
import { hasMoney, pay } from './leases/lease-cells.ts'
import { OutbidCampaigns } from './outbid-campaigns.ts'
import { Pacing, type PacingSettings } from './pacing.ts'
import type { Random } from './sampling/random.ts'
import { clearingPrice, powerScore } from './sampling/score-formula.ts'
import { ThompsonSampling, defaultSamplingSettings } from './sampling/thompson-sampling.ts'
import { Row, type ServeTable, type TableCreative, type TableSlot } from './table/serve-table.ts'
import {
  Campaign,
  CAMPAIGNS_MAX,
  Control,
  CREATIVES_MAX,
  type SharedMemory,
  Status,
} from './table/shared-memory.ts'
import type { Book } from './thread/ad-ring.ts'

/**
 * Chooses a page's ads synchronously, from one thread's `ServeTable` and the shared memory. For each slot, it drops
 * ineligible or throttled candidates, samples a winner, prices it, and pays from a budget lease. If a campaign cannot
 * pay, the next candidate is tried. A campaign appears at most once per page.
 */
export class ServePath {
  readonly #parts: ServeParts
  readonly #sampling: ThompsonSampling
  readonly #outbid: OutbidCampaigns
  readonly #pacing: Pacing
  /**
   * Caches whether each campaign may bid on the current request. An element holds the request's sequence number
   * (`#request`) for yes, and the negated number for no. Any other value means undecided.
   */
  readonly #gates = new Float64Array(CAMPAIGNS_MAX)
  /** For each candidate in `#sampling`, the index at which its fields begin in the `rows` array. */
  readonly #offsets: number[] = []
  #request = 0
  #day = 0
  #plannedShare = 0
  #reason: NoContentReason = 'noCandidates'

  constructor(parts: ServeParts) {
    this.#parts = parts
    this.#sampling = new ThompsonSampling(parts.random, {
      ...defaultSamplingSettings,
      formula: FORMULA,
    })
    this.#outbid = new OutbidCampaigns(parts.table, parts.candidatesMax)
    this.#pacing = new Pacing(parts.pacing)
  }

  decide({ site, slots }: AdRequest, at: Moment): Decision {
    const { table, random } = this.#parts
    this.#request++
    this.#reason = 'noCandidates'
    this.#day = Math.floor(at.clockMs / DAY_MS)
    this.#pacing.expect(table.trafficByHour)
    this.#plannedShare = this.#pacing.plannedShare(at.clockMs)
    const known = table.slotsOf(site)
    const ads = slots.map((): ServedAd | undefined => undefined)
    // Start at a random slot, because the slot that is filled first can choose from the most campaigns.
    const first = Math.floor(random.next() * slots.length)
    for (let i = 0; i < slots.length; i++) {
      const position = (first + i) % slots.length
      const slot = known?.get(slots[position] as string)
      if (slot) ads[position] = this.#fillFromIndex(slot, at) ?? this.#fillWithOutbid(slot, at)
    }
    return ads.some(Boolean) ? { type: 'Served', ads } : { type: 'NoContent', reason: this.#reason }
  }

  #fillFromIndex(slot: TableSlot, at: Moment): ServedAd | undefined {
    const rows = this.#parts.table.rowsOf(slot)
    this.#sampling.clear()
    for (let row = 0; row < rows.length; row += Row.fields) {
      const campaign = (rows[row + Row.campaign] as number) | 0
      if (this.#gates[campaign] === -this.#request) continue
      if ((rows[row + Row.expiresAtMs] as number) <= at.clockMs) continue
      const floorMicros = rows[row + Row.floorMicros] as number
      if ((rows[row + Row.cpmMicros] as number) < floorMicros) this.#note('floor')
      else if (
        this.#takesPart(campaign) &&
        (rows[row + Row.epoch] as number) >= this.#field(campaign, Campaign.epoch)
      ) {
        const bidMicros = this.#bidOf(rows, row, campaign)
        if (bidMicros < floorMicros) this.#note('floor')
        else this.#draw(rows, row, bidMicros)
      }
    }
    return this.#fill(slot, rows, at)
  }

  #fillWithOutbid(slot: TableSlot, at: Moment): ServedAd | undefined {
    let mayAsk = true
    const bidOf = (campaign: number): number =>
      (mayAsk || hasMoney(this.#parts.memory, campaign)) && this.#takesPart(campaign)
        ? this.#field(campaign, Campaign.cpmMicros)
        : 0
    const fill = (): ServedAd | undefined => {
      const rows = Float64Array.from(group.splice(0))
      this.#sampling.clear()
      for (let row = 0; row < rows.length; row += Row.fields) {
        this.#draw(rows, row, rows[row + Row.cpmMicros] as number)
        // While `mayAsk` is true, campaigns for which this node holds no money are also tried, which triggers lease
        // requests. To limit those requests, clear `mayAsk` after the first group that includes a campaign whose last
        // lease request was not refused.
        mayAsk &&= this.#field(rows[row + Row.campaign] as number, Campaign.isRefused) === 1
      }
      return this.#fill(slot, rows, at)
    }
    const group: number[] = []
    for (const rows of this.#outbid.rowsFor(slot.place, at.clockMs, bidOf)) {
      const ad = group.push(...rows) < OUTBID_GROUP * Row.fields ? undefined : fill()
      if (ad !== undefined) return ad
    }
    return group.length > 0 ? fill() : undefined
  }

  /** Applies the pacing gate. It is drawn once for each campaign and request, so all ad slots get the same result. */
  #takesPart(campaign: number): boolean {
    const gates = this.#gates
    const request = this.#request
    if (Math.abs(gates[campaign] as number) !== request)
      gates[campaign] = this.#admit(campaign) ? request : -request
    return gates[campaign] === request
  }

  #admit(campaign: number): boolean {
    const status = this.#field(campaign, Campaign.status)
    if (status !== Status.active) return status === Status.exhausted && this.#note('budget')
    // Ignore yesterday's spend, which the campaign record still shows after midnight during a store outage.
    const isToday = this.#field(campaign, Campaign.day) >= this.#day
    const spentMicros =
      (isToday ? this.#field(campaign, Campaign.spentMicros) : 0) +
      this.#field(campaign, Campaign.unpublishedMicros) *
        (this.#parts.memory.control[Control.servingNodes] as number)
    const spentShare = spentMicros / this.#field(campaign, Campaign.budgetMicros)
    const probability = this.#pacing.participation(this.#plannedShare, spentShare)
    return probability >= 1 || this.#parts.random.next() < probability || this.#note('paced')
  }

  /** Returns the lower of the bid in `row` and the campaign's current bid, because the row may be outdated. */
  #bidOf(rows: Float64Array, row: number, campaign: number): number {
    return Math.min(rows[row + Row.cpmMicros] as number, this.#field(campaign, Campaign.cpmMicros))
  }

  #draw(rows: Float64Array, row: number, bidMicros: number): void {
    const { counts } = this.#parts.memory
    const at = 2 * ((rows[row + Row.creative] as number) & (CREATIVES_MAX - 1))
    // Prefer the counts in shared memory, which are more recent than the auction's.
    const isCounted = (counts[at] as number) > 0
    const position = this.#sampling.draw(
      (isCounted ? counts[at] : rows[row + Row.impressions]) as number,
      (isCounted ? counts[at + 1] : rows[row + Row.clicks]) as number,
      rows[row + Row.categoryScore] as number,
      bidMicros,
    )
    this.#offsets[position] = row
  }

  #fill(slot: TableSlot, rows: Float64Array, at: Moment): ServedAd | undefined {
    const { memory, table, book, nodeId } = this.#parts
    const sampling = this.#sampling
    const offsets = this.#offsets
    for (let best = sampling.best(); best >= 0; best = sampling.best()) {
      const row = offsets[best] as number
      const campaign = (rows[row + Row.campaign] as number) | 0
      this.#gates[campaign] = -this.#request
      // Exclude the winner's other creatives, so that the runner-up is from another campaign.
      let runnerUpMeanScore = 0
      for (let i = 0; i < sampling.count; i++) {
        if (rows[(offsets[i] as number) + Row.campaign] === campaign) sampling.exclude(i)
        else runnerUpMeanScore = Math.max(runnerUpMeanScore, sampling.meanScore(i))
      }
      const bidMicros = this.#bidOf(rows, row, campaign)
      if (bidMicros < (rows[row + Row.floorMicros] as number)) {
        this.#note('floor')
        continue
      }
      const clearingCpmMicros = clearingPrice({
        formula: FORMULA,
        runnerUpMeanScore,
        winnerMeanEngagement: sampling.meanEngagement(best),
        // Enforce a minimum price, since free impressions would bypass budgets.
        floorMicros: Math.max(rows[row + Row.floorMicros] as number, CPM_MICROS_MIN),
        bidMicros,
      })
      const amountMicros = impressionMicros(clearingCpmMicros)
      const cell = pay(memory, campaign, amountMicros, at.monotonicMs)
      if (cell < 0) {
        this.#note(this.#field(campaign, Campaign.isRefused) === 1 ? 'budget' : 'warmup')
        continue
      }
      const creative = table.creatives.get(rows[row + Row.creative] as number) as TableCreative
      book(cell, creative.number, slot.site, amountMicros)
      Atomics.add(memory.counts, 2 * (creative.number & (CREATIVES_MAX - 1)), 1)
      memory.campaigns[campaign * Campaign.fields + Campaign.unpublishedMicros] =
        this.#field(campaign, Campaign.unpublishedMicros) + amountMicros
      const requestId = `${nodeId}.${Atomics.add(memory.control, Control.ads, 1) >>> 0}`
      const version = rows[row + Row.version] as number
      return { creative, site: slot.site, version, requestId, clearingCpmMicros, amountMicros }
    }
    return undefined
  }

  #field(campaign: number, field: number): number {
    return this.#parts.memory.campaigns[campaign * Campaign.fields + field] as number
  }

  #note(reason: NoContentReason): false {
    if (REASONS.indexOf(reason) > REASONS.indexOf(this.#reason)) this.#reason = reason
    return false
  }
}

const FORMULA = powerScore(0.5)
const OUTBID_GROUP = 10

export interface AdRequest {
  readonly site: string
  /** The ids of the slots to fill; at least one. */
  readonly slots: readonly string[]
}

/**
 * One instant on three clocks. Leases use `monotonicMs`. Tokens and statistics use `wallMs`. Days and auctions use
 * `clockMs`, which demos speed up.
 */
export interface Moment {
  readonly monotonicMs: number
  readonly wallMs: number
  readonly clockMs: number
}

export interface ServedAd {
  readonly creative: TableCreative
  readonly site: number
  /** The version of the ad's index entry; 0 for a fallback ad from outside the index. */
  readonly version: number
  /**
   * The ad's id: the node's id plus a 32-bit counter, which wraps. Beacon tokens identify a response by the id of its
   * first ad.
   */
  readonly requestId: string
  readonly clearingCpmMicros: number
  readonly amountMicros: number
}

export type Decision =
  /** `ads` has one entry per requested slot, and at least one is filled. */
  | { readonly type: 'Served'; readonly ads: readonly (ServedAd | undefined)[] }
  | { readonly type: 'NoContent'; readonly reason: NoContentReason }

/** The reasons why a request gets no ad. When several apply, the last in this list is reported. */
export const REASONS = ['noCandidates', 'floor', 'budget', 'paced', 'warmup', 'stalled'] as const

export type NoContentReason = (typeof REASONS)[number]

export interface ServeSettings {
  /** Identifies this incarnation of the node. */
  readonly nodeId: string
  readonly candidatesMax: number
  readonly pacing?: PacingSettings | undefined
}

export interface ServeParts extends ServeSettings {
  readonly table: ServeTable
  readonly memory: SharedMemory
  readonly random: Random
  /** Records each ad's spend after payment, before the ad is returned. */
  readonly book: Book
}
