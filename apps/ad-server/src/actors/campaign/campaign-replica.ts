import { type DistributedData, type Key, type LWWMap, LWWMapKey, type ReadonlyLWWMap } from 'troupe'
import type { CampaignDirectory } from './campaign-directory.ts'
import type { CampaignRecord } from '../../shared/campaign-record.ts'

/**
 * Replicates all campaigns' records to every node.
 *
 * When a campaign's entity moves to another node, the new owner writes to a separate map entry. If owners shared one
 * entry, clock skew could let the previous owner's last write override a pause or removal that the new owner wrote.
 */
export class CampaignReplica {
  readonly #data: DistributedData
  readonly #directory: CampaignDirectory

  constructor(data: DistributedData, directory: CampaignDirectory) {
    this.#data = data
    this.#directory = directory
  }

  follow(): () => void {
    return this.#data.subscribe(CampaignsKey, ({ value, changed }) => {
      for (const place of changed) {
        const record = value.get(place)
        if (record !== undefined) this.#directory.observe(record)
        else this.#forget(place)
      }
    })
  }

  publish(record: CampaignRecord): void {
    void this.#data.update(CampaignsKey, (records) => records.put(placeOf(record), record))
  }

  /**
   * Removes the records of deleted campaigns, and records superseded after a campaign's entity moved to another node.
   * Call it on one node only.
   */
  forgetOutdated(isGone: (record: CampaignRecord) => boolean): void {
    const records = this.#data.read(CampaignsKey)?.entries() ?? []
    const outdated = Array.from(records).filter(([, record]) => {
      const latest = this.#directory.recordOf(record.campaignId) ?? record
      return latest.owner > record.owner || isGone(latest)
    })
    if (outdated.length === 0) return
    void this.#data.update(CampaignsKey, (map) => {
      for (const [place] of outdated) map.remove(place)
    })
  }

  #forget(place: string): void {
    const record = this.#directory.recordOf(place.slice(0, place.lastIndexOf('|')))
    if (record !== undefined && placeOf(record) === place) this.#directory.forget(record.campaignId)
  }
}

function placeOf({ campaignId, owner }: CampaignRecord): string {
  return `${campaignId}|${owner}`
}

type CampaignRecords = LWWMap<string, CampaignRecord>

const CampaignsKey: Key<CampaignRecords, ReadonlyLWWMap<string, CampaignRecord>> = LWWMapKey.create<
  string,
  CampaignRecord
>('campaigns')
