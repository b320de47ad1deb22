import type { LWWMap, ReadonlyLWWMap } from 'troupe/crdt'
import { LWWMapKey, type DistributedData, type Key } from 'troupe/replicator'
import { minuteOf, type CreativeStats } from './creative-stats.ts'
import { placeOf, placesOf, sumAt, type MinuteCounts } from './shared-counts.ts'

/**
 * Shares how often creatives were shown and clicked: each node writes a map of its own, and reads
 * everybody else's. An entry is replaced an hour later by the same place of the ring. The places of a creative
 * that no node has shown for an hour are removed.
 */
export class StatsReplica {
  readonly #data: DistributedData
  readonly #stats: CreativeStats
  readonly #self: string
  readonly #key: Key<LWWMap<string, MinuteCounts>, ReadonlyLWWMap<string, MinuteCounts>>
  /** The maps of the other nodes, by key. Searching all keys of a large index would delay requests. */
  readonly #others = new Map<string, ReadonlyLWWMap<string, MinuteCounts>>()
  #purgedAt = -1

  /** `self`: this incarnation of the node. A node that starts again counts from nothing, in a new map. */
  constructor(data: DistributedData, stats: CreativeStats, self: string) {
    this.#data = data
    this.#stats = stats
    this.#self = `${PREFIX}${self}`
    this.#key = LWWMapKey.create<string, MinuteCounts>(this.#self)
  }

  /** Writes what this node has counted since the last call. Once a minute forgets creatives nobody shows. */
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

  /** Takes in what the others write; `wallMs` tells the time. Returns how to end it. */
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

  /** Forgets maps of nodes that are gone once nothing in them counts any more. For one node to call. */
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
