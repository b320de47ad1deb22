import { Budget, freshBudget } from './budget.ts'
import type { BudgetSettings, BudgetState } from '../../shared/budget-protocol.ts'
import { FormerSpend } from './former-spend.ts'
import { RecentIds } from './recent-ids.ts'
import type { CatalogCampaign } from '../../catalog/catalog.ts'
import { impressionMicros } from '../../money.ts'
import { Ledger, ledgerOf, type LedgerState } from '../../shared/ledger.ts'
import type { Source } from '../../report/report-entity.ts'
import type { CampaignData } from '../../catalog/catalog-data.ts'
import type { BidRequest, CampaignBidResponse, SpendInfo } from './campaign-protocol.ts'
import { campaignIdOf, type CampaignRecord, targets } from '../../shared/campaign-record.ts'

/** A campaign's stored state. The campaign's configuration is in the catalog. */
export interface CampaignState {
  readonly status: CampaignRecord['status']
  readonly epoch: number
  readonly budget: BudgetState
  /** The revision of the `CampaignRecord` that is published once this state is stored. */
  readonly revision: number
  /** The request ids of recently clicked impressions. Absent in state from release 0.1.0. */
  readonly clicked?: readonly string[]
  /** The charges that the report entity has not yet confirmed. Absent in state from releases 0.1.0 and 0.2.0. */
  readonly ledger?: LedgerState
}

/**
 * A campaign's bidding and budget logic. `CampaignEntity` handles storage and replies.
 *
 * Invariant: the counter `epoch` rises exactly when the campaign stops being active, and never falls. A rise
 * invalidates the campaign's earlier bids.
 */
export class Campaign {
  readonly budget: Budget
  readonly ledger: Ledger
  readonly former: FormerSpend = new FormerSpend()
  /** The request ids of recent clicks, for deduplication. The time window is longer than a click token's lifetime. */
  readonly clicked = new RecentIds(360_000, 10_000)
  readonly #id: string
  readonly #incarnation: string
  #config: CampaignData | undefined
  #configHash = 0
  #status: CampaignRecord['status']
  #epoch: number

  /** Restores a campaign from its state. `now` is on the monotonic clock. */
  constructor(state: CampaignState, now: number, settings?: BudgetSettings) {
    this.#id = state.budget.campaignId
    this.#status = state.status
    this.#epoch = state.epoch
    const days = [...(state.budget.history ?? []), state.budget]
    this.ledger = state.ledger ? new Ledger(state.ledger) : ledgerOf(days, state.revision + 1)
    this.budget = new Budget(state.budget, now, settings, (charge) => this.ledger.add(charge))
    this.#incarnation = state.budget.incarnation
    for (const id of state.clicked ?? []) this.clicked.add(id, now)
  }

  state(revision: number, isReportDue: boolean = true): CampaignState {
    const [budget, clicked] = [this.budget.state(), this.clicked.list()]
    return {
      status: this.#status,
      epoch: this.#epoch,
      budget,
      revision,
      clicked,
      ledger: this.ledger.state(revision, isReportDue),
    }
  }

  get source(): [campaignId: string, source: Source] {
    const source = {
      advertiserId: this.#advertiserId,
      incarnation: this.#incarnation,
      name: this.#config?.name,
    }
    return [campaignIdOf(this.#id), source]
  }

  /** Today's spend under the campaign's former advertisers. */
  get formerMicros(): number {
    return this.former.spentSince(this.budget.day)
  }

  /** Counts a click. Returns false for a duplicate. */
  click(requestId: string, creativeId: string, siteId: string, now: number): boolean {
    if (!this.clicked.add(requestId, now)) return false
    this.ledger.add({
      day: this.budget.day,
      creativeId,
      siteId,
      impressions: 0,
      clicks: 1,
      spentMicros: 0,
    })
    return true
  }

  /**
   * Applies the campaign's catalog entry. Without an entry, the campaign ends. Returns whether the entry or the budget
   * changed.
   */
  configure(entry: CatalogCampaign | undefined): boolean {
    const { budget } = this
    const { campaign: config, hash = 0 } = entry ?? {}
    const status = config?.status ?? 'Ended'
    const before = budget.budgetMicros
    budget.setBudget(
      (config?.dailyBudgetMicros ?? 0) - this.formerMicros - this.former.outstandingMicros,
    )
    const isChanged = hash !== this.#configHash || budget.budgetMicros !== before
    if (this.#status === 'Active' && status !== 'Active') this.#epoch++
    this.#status = status
    this.#config = config
    this.#configHash = hash
    return isChanged
  }

  cpmMicrosAt(scenarioMs: number): number {
    const hour = Math.floor(scenarioMs / 3_600_000) % 24
    return this.#config?.cpmMicrosByHour?.[hour] ?? this.#config?.maxCpmMicros ?? 0
  }

  bid(
    { site, categories, sizes, floorMicros }: BidRequest,
    scenarioMs: number,
  ): CampaignBidResponse {
    const config = this.#config
    const cpmMicros = this.cpmMicrosAt(scenarioMs)
    const canBid =
      config?.status === 'Active' && cpmMicros >= floorMicros && !this.#isExhausted(scenarioMs)
    return {
      type: 'CampaignBidResponse',
      campaignId: this.#id,
      advertiserId: this.#advertiserId,
      epoch: this.#epoch,
      bids: categories
        .filter((category) => canBid && targets(config, site, [category]))
        .map((category) => ({ category, cpmMicros })),
      creatives: (config?.creatives ?? []).filter(({ width, height }) =>
        sizes.includes(`${width}x${height}`),
      ),
    }
  }

  spendInfo(): SpendInfo {
    const { day, budgetMicros, spentMicros, outstandingMicros, history } = this.budget
    const money = { budgetMicros, spentMicros, outstandingMicros, ...this.#formerField }
    return { type: 'SpendInfo', status: this.#status, epoch: this.#epoch, day, ...money, history }
  }

  /**
   * Builds the campaign record to replicate. `owner` is the sharding epoch, which rises when the entity moves to
   * another node. It is unrelated to the campaign's `epoch`.
   */
  record(scenarioMs: number, owner: number, revision: number): CampaignRecord {
    return {
      campaignId: this.#id,
      advertiserId: this.#advertiserId,
      status: this.#status,
      epoch: this.#epoch,
      configHash: this.#configHash,
      maxCpmMicros: this.cpmMicrosAt(scenarioMs),
      categories: this.#config?.categories ?? [],
      siteAllowlist: this.#config?.siteAllowlist ?? [],
      budgetMicros: this.budget.budgetMicros,
      spentMicros: this.budget.spentMicros,
      ...this.#formerField,
      outstandingMicros: this.budget.outstandingMicros,
      isExhausted: this.#isExhausted(scenarioMs),
      day: this.budget.day,
      owner,
      revision,
    }
  }

  get #formerField(): Pick<CampaignRecord, 'formerMicros'> {
    return this.formerMicros > 0 ? { formerMicros: this.formerMicros } : {}
  }

  get #advertiserId(): string {
    return this.#id.slice(0, this.#id.indexOf('|'))
  }

  #isExhausted(scenarioMs: number): boolean {
    const leftMicros =
      (this.#config?.dailyBudgetMicros ?? 0) - this.budget.spentMicros - this.formerMicros
    return leftMicros < impressionMicros(this.cpmMicrosAt(scenarioMs))
  }
}

export function freshCampaign(id: string, incarnation: string, day: number): CampaignState {
  return { status: 'Paused', epoch: 1, budget: freshBudget(id, incarnation, 0, day), revision: 0 }
}
