import { type DistributedData, type Key, LWWMapKey } from 'troupe/replicator'
import type { LWWMap, ReadonlyLWWMap } from 'troupe/crdt'
import type { CampaignDirectory } from './campaign-directory.ts'
import type { CampaignRecord } from '../../shared/campaign-record.ts'

/**
 * The records of all campaigns in the replica, a few hundred bytes each, on every node.
 *
 * Each owner of a campaign has an entry of its own there. Were it one for all of them, the clocks of two
 * nodes would decide between the takedown of the new owner and what the last one has said: and the new one
 * may not have heard of that.
 */
export class CampaignReplica {
  readonly #data: DistributedData
  readonly #directory: CampaignDirectory

  constructor(data: DistributedData, directory: CampaignDirectory) {
    this.#data = data
    this.#directory = directory
  }

  /** Keeps the directory up to date with what all nodes publish. Returns how to end it. */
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

  /** Removes what earlier owners have written, and the records of campaigns that are gone. For one node to call. */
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
