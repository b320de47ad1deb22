import type { CampaignDirectory } from '../actors/campaign/campaign-directory.ts'
import type { FlatIndex } from '../actors/serve-index/flat-index.ts'
import type { Catalog } from '../catalog/catalog.ts'
import type { ServeView } from '../shared/serve-view.ts'
import { LeaseCells } from './leases/lease-cells.ts'
import { type Block, type LeaseSettings, Leases } from './leases/lease.ts'
import type { CreativeStats } from './sampling/creative-stats.ts'
import type { Random } from './sampling/random.ts'
import {
  type AdRequest,
  type Decision,
  type Moment,
  ServePath,
  type ServeSettings,
} from './serve-path.ts'
import { type Candidates, type CatalogUpdate, ServeTable } from './table/serve-table.ts'
import {
  Campaign,
  Control,
  CREATIVES_MAX,
  type SharedMemory,
  sharedMemory,
  Status,
} from './table/shared-memory.ts'
import { TableWriter } from './table/table-writer.ts'
import type { AdRing, Book } from './thread/ad-ring.ts'

export interface NodeServingParts {
  readonly settings: ServeSettings
  readonly leaseSettings: LeaseSettings
  readonly catalog: Catalog
  readonly index: FlatIndex
  readonly directory: CampaignDirectory
  readonly stats: CreativeStats
  readonly random: Random
  readonly ring: AdRing
  moment(): Moment
}

/**
 * The main thread's part of ad serving. It mirrors the catalog, ad index and campaign records into the `ServeTable` and
 * shared memory. It also records each served ad, from either thread, in the budget lease that paid for it.
 */
export class NodeServing {
  readonly parts: NodeServingParts
  readonly memory: SharedMemory = sharedMemory()
  readonly table: ServeTable = new ServeTable()
  readonly leases: Leases
  /**
   * Receives each catalog change. It is called synchronously during the catalog load, so that a campaign's pause or
   * removal is sent to the serving thread before the change is confirmed.
   */
  onUpdate: ((update: CatalogUpdate) => void) | undefined
  readonly #writer: TableWriter
  readonly #cells: LeaseCells<Block>
  readonly #path: ServePath
  /**
   * Caches each ad slot's candidates. The key is the array that `FlatIndex` returns for the slot. `FlatIndex` replaces
   * that array on every change, which invalidates the cache entry.
   */
  #candidates = new WeakMap<readonly ServeView[], Candidates>()
  #at: Moment

  constructor(parts: NodeServingParts) {
    const { settings, catalog, directory, random, ring } = parts
    const { memory, table } = this
    this.parts = parts
    this.#at = parts.moment()
    this.#writer = new TableWriter(catalog, table)
    this.#cells = new LeaseCells({
      memory,
      indexOf: (campaignId) => table.campaigns.get(campaignId)?.index,
      afterDecisions: (action) => ring.afterDecisions(action),
    })
    this.leases = new Leases(settings.nodeId, this.#cells, parts.leaseSettings)
    this.#path = new ServePath({ ...settings, table, memory, random, book: this.#book })
    memory.control[Control.servingNodes] = 1
    catalog.onLoad(() => this.#load())
    directory.onRecord = (campaignId) => this.#shareRecord(campaignId)
  }

  decide(request: AdRequest, at: Moment): Decision {
    const known = this.table.slotsOf(request.site)
    for (const slotId of request.slots) {
      const slot = known?.get(slotId)
      if (slot === undefined) continue
      const views = this.parts.index.read(request.site, slotId)
      let candidates = this.#candidates.get(views)
      if (!candidates)
        this.#candidates.set(views, (candidates = this.candidatesOf(request.site, slotId)))
      this.table.put(slot, candidates)
    }
    this.#at = at
    return this.#path.decide(request, at)
  }

  candidatesOf(siteId: string, slotId: string): Candidates {
    return this.#writer.candidatesOf(siteId, slotId, this.parts.index.read(siteId, slotId))
  }

  collect(): void {
    this.#at = this.parts.moment()
    this.parts.ring.drain(this.#book)
    const { missedMicros } = this.memory
    for (const { campaignId, index } of this.table.campaigns.values())
      if (missedMicros[index] !== 0)
        this.leases.missed(
          campaignId,
          Atomics.exchange(missedMicros, index, 0),
          this.#at.monotonicMs,
        )
  }

  /** Copies the cluster's counts to shared memory. Between two copies, only this node's impressions are added there. */
  shareCounts(creatives: Iterable<number> = this.table.creatives.keys()): void {
    const { wallMs } = this.parts.moment()
    for (const number of creatives) {
      const counts = this.parts.stats.countsOf(this.#writer.creatives.idOf(number), wallMs)
      this.memory.counts[2 * (number % CREATIVES_MAX)] = counts.impressions
      this.memory.counts[2 * (number % CREATIVES_MAX) + 1] = counts.clicks
    }
  }

  readonly #book: Book = (cell, creative, site, micros) => {
    const creativeId = this.#writer.creatives.idOf(creative)
    const siteId = this.#writer.sites.idOf(site)
    this.leases.book(this.#cells.leaseIn(cell), micros, this.#at.monotonicMs, creativeId, siteId)
    this.parts.stats.impression(creativeId, this.#at.wallMs)
  }

  #load(): void {
    const { table } = this
    const { update, free } = this.#writer.changes()
    const added = update.campaigns.filter(({ campaignId }) => !table.campaigns.has(campaignId))
    for (const campaignId of update.removedCampaigns)
      this.#cells.withdrawAll(table.campaigns.get(campaignId)?.index as number)
    table.apply(update)
    this.#candidates = new WeakMap()
    for (const { campaignId, index } of added) {
      this.memory.campaigns.fill(0, index * Campaign.fields, (index + 1) * Campaign.fields)
      this.memory.missedMicros[index] = 0
      this.#shareRecord(campaignId)
      this.leases.offer(campaignId)
    }
    for (const { creatives } of update.campaigns) this.shareCounts(creatives)
    this.onUpdate?.(update)
    this.parts.ring.afterDecisions(free)
  }

  #shareRecord(campaignId: string): void {
    const index = this.table.campaigns.get(campaignId)?.index
    const record = this.parts.directory.recordOf(campaignId)
    if (index === undefined || record === undefined) return
    const [{ campaigns }, at] = [this.memory, index * Campaign.fields]
    campaigns[at + Campaign.epoch] = record.epoch
    campaigns[at + Campaign.cpmMicros] = record.maxCpmMicros
    campaigns[at + Campaign.day] = record.day
    campaigns[at + Campaign.budgetMicros] = record.budgetMicros + (record.formerMicros ?? 0)
    campaigns[at + Campaign.spentMicros] = record.spentMicros + (record.formerMicros ?? 0)
    campaigns[at + Campaign.unpublishedMicros] = 0
    const status = record.isExhausted ? Status.exhausted : Status.active
    campaigns[at + Campaign.status] = record.status === 'Active' ? status : Status.stopped
  }
}
