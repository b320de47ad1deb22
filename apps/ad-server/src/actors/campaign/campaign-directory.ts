import { isNewer, type CampaignRecord } from '../../shared/campaign-record.ts'

/** Holds the newest record of each campaign that this node has seen, even if records arrive out of order. */
export class CampaignDirectory {
  /** Called whenever a newer record arrives, before the `onChange` listeners. */
  onRecord: ((campaignId: string) => void) | undefined
  readonly #entries = new Map<string, CampaignRecord>()
  readonly #listeners = new Set<(change: CampaignChange) => void>()

  get size(): number {
    return this.#entries.size
  }

  recordOf(campaignId: string): CampaignRecord | undefined {
    return this.#entries.get(campaignId)
  }

  records(): Iterable<CampaignRecord> {
    return this.#entries.values()
  }

  observe(record: CampaignRecord): void {
    const before = this.#entries.get(record.campaignId)
    if (!isNewer(record, before)) return
    this.#entries.set(record.campaignId, record)
    this.onRecord?.(record.campaignId)
    for (const change of changesBetween(before, record))
      for (const listener of this.#listeners) listener(change)
  }

  forget(campaignId: string): void {
    this.#entries.delete(campaignId)
  }

  onChange(listener: (change: CampaignChange) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }
}

/** A campaign change that affects auctions. Spending causes none, unless it uses up the budget. */
export type CampaignChange =
  | { readonly type: 'CampaignStarted'; readonly campaignId: string }
  /** The campaign was paused, ended or deleted. */
  | { readonly type: 'CampaignStopped'; readonly campaignId: string }
  /** The campaign's configuration changed, or its budget ran out or recovered. */
  | { readonly type: 'BidsChanged'; readonly campaignId: string }
  | { readonly type: 'CpmUpdated'; readonly campaignId: string; readonly cpmMicros: number }

export function changesBetween(
  before: CampaignRecord | undefined,
  after: CampaignRecord,
): CampaignChange[] {
  const { campaignId } = after
  const changes: CampaignChange[] = []
  const wasActive = before?.status === 'Active'
  const isActive = after.status === 'Active'
  if (isActive && !wasActive) changes.push({ type: 'CampaignStarted', campaignId })
  if (!isActive && (wasActive || (before !== undefined && before.epoch < after.epoch)))
    changes.push({ type: 'CampaignStopped', campaignId })
  if (before === undefined) return changes
  if (isActive && wasActive && before.epoch < after.epoch)
    changes.push({ type: 'CampaignStarted', campaignId })
  if (before.isExhausted !== after.isExhausted || before.configHash !== after.configHash)
    changes.push({ type: 'BidsChanged', campaignId })
  if (isActive && before.maxCpmMicros !== after.maxCpmMicros)
    changes.push({ type: 'CpmUpdated', campaignId, cpmMicros: after.maxCpmMicros })
  return changes
}
