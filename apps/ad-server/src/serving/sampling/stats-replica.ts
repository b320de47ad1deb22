import { type DistributedData, type Key, type LWWMap, LWWMapKey, type ReadonlyLWWMap } from 'troupe'
import { minuteOf, type CreativeStats } from './creative-stats.ts'
import { placeOf, placesOf, sumAt, type MinuteCounts } from './shared-counts.ts'

/**
 * Replicates creatives' impression and click counts. Each node writes its own map and reads the other nodes' maps. Map
 * keys are reused hourly. A creative's entries are removed after an hour without impressions or clicks on any node.
 */
export class StatsReplica {
  readonly #data: DistributedData
  readonly #stats: CreativeStats
  readonly #self: string
  readonly #key: Key<LWWMap<string, MinuteCounts>, ReadonlyLWWMap<string, MinuteCounts>>
  /**
   * The other nodes' maps, by their replicated key's name. They are cached because searching all replicated keys would
   * delay ad requests.
   */
  readonly #others = new Map<string, ReadonlyLWWMap<string, MinuteCounts>>()
  #purgedAt = -1

  /** `self` identifies this node's incarnation, so a restarted node uses a new map. */
  constructor(data: DistributedData, stats: CreativeStats, self: string) {
    this.#data = data
    this.#stats = stats
    this.#self = `${PREFIX}${self}`
    this.#key = LWWMapKey.create<string, MinuteCounts>(this.#self)
  }

  share(wallMs: number): void {
    const changes = this.#stats.takeChanges()
    const unshown = minuteOf(wallMs) === this.#purgedAt ? [] : this.#stats.purge(wallMs)
    this.#purgedAt = minuteOf(wallMs)
    if (changes.length + unshown.length === 0) return
    void this.#data.update(this.#key, (map) => {
      for (const { creativeId, minute, impressions, clicks } of changes)
        map.put(placeOf(creativeId, minute), { minute, impressions, clicks })
      for (const place of unshown.flatMap(placesOf)) if (map.has(place)) map.remove(place)
    })
  }

  follow(wallMs: () => number): () => void {
    return this.#data.subscribePrefix<ReadonlyLWWMap<string, MinuteCounts>>(
      PREFIX,
      ({ name, value, changed }) => {
        if (name === this.#self) return
        this.#others.set(name, value)
        const now = wallMs()
        for (const place of changed) {
          const counts = value.get(place)
          if (counts === undefined) continue
          const sum = sumAt(place, counts.minute, this.#others.values())
          this.#stats.replaceOthers(sum.creativeId, sum.minute, sum, now)
        }
      },
      { onDeleted: (name) => void this.#others.delete(name) },
    )
  }

  /** Deletes departed nodes' maps once all their counts have expired. Call it on one node only. */
  forgetGone(isMember: (nodeId: string) => boolean, wallMs: number): void {
    const oldest = Math.floor(wallMs / 60_000) - 60
    for (const name of this.#others.keys()) {
      if (isMember(name.slice(PREFIX.length))) continue
      const key = LWWMapKey.create<string, MinuteCounts>(name)
      const counts = this.#data.read(key)?.values() ?? []
      if ([...counts].every(({ minute }) => minute < oldest)) void this.#data.delete(key)
    }
  }
}

const PREFIX = 'creative-stats|'
