import type { Replicator } from './replicator.ts'

/** What a replicator holds and has counted since it started. */
export interface ReplicatorMetrics {
  /** Keys that are not deleted. */
  readonly keys: number
  /** Entries of maps, elements of sets; a counter or a register is one. */
  readonly entries: number
  /** How many bytes all values take when they are written down, estimated from a hundred of them. */
  readonly bytes: number
  /** Updates that were made here. */
  readonly updates: number
  /** Messages with changes, to one node each. */
  readonly deltasSent: number
  /** Messages with changes that came. */
  readonly deltasReceived: number
  /** Bytes of state and names, without the frames around them. */
  readonly bytesSent: number
  /** The same of what came. */
  readonly bytesReceived: number
  /** Rounds of comparing digests that this node began. */
  readonly digestRounds: number
  /** Keys sent to others because digests differed. */
  readonly repairs: number
  /** Rejected changes and calls, by reason. */
  readonly refused: ReadonlyMap<string, number>
  /** Failed writes to the durable store. */
  readonly storeFailures: number
  /**
   * How long the last probe took until every member had it, in milliseconds, or the age of one that is
   * not everywhere, if that is more; undefined without `probeIntervalMs`.
   */
  readonly convergenceMs: number | undefined
  /** How well each of the other nodes keeps up with this one. */
  readonly peers: readonly PeerMetrics[]
}

/** How well another node keeps up with what is written here. */
export interface PeerMetrics {
  /** Where it is. */
  readonly address: string
  /** Keys with changes that it has not acknowledged. */
  readonly keysBehind: number
  /** How long the oldest of these changes has waited, in milliseconds; 0 when there is none. */
  readonly oldestMs: number
  /** How long it takes until it has a change and says so, smoothed, in milliseconds. */
  readonly acknowledgedInMs: number
}

/** Counts keys and entries when asked: not for hot paths. */
export function metricsOf(replicator: Replicator): ReplicatorMetrics {
  const { table } = replicator
  let keys = 0
  let entries = 0
  const sample = { bytes: 0, entries: 0 }
  const every = Math.max(1, Math.floor(table.size / SAMPLE_KEYS))
  for (const entry of table.entries) {
    const { value } = entry
    if (value === undefined) continue
    const { size = 1 } = value as { readonly size?: number }
    if (keys++ % every === 0) {
      const since = Math.max(0, entry.changes - SAMPLE_CHANGES)
      for (const _ of value.changedSince(since)) sample.entries++
      sample.bytes += table.changesOf(entry, since).state.length
    }
    entries += size
  }
  const bytes = Math.round((sample.bytes / Math.max(1, sample.entries)) * entries)
  const { counters } = replicator
  return {
    keys,
    entries,
    bytes,
    updates: counters.updates,
    deltasSent: replicator.deltasSent,
    deltasReceived: counters.deltasReceived,
    bytesSent: replicator.bytesSent,
    bytesReceived: counters.bytesReceived,
    digestRounds: counters.repairRounds,
    repairs: counters.repairs,
    refused: new Map(counters.refused),
    storeFailures: replicator.storeFailures,
    convergenceMs: replicator.convergenceMs,
    peers: [...replicator.lags()],
  }
}

const SAMPLE_KEYS = 100
const SAMPLE_CHANGES = 100
