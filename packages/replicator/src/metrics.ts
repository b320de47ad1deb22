import { type Figure, oldGenerationLimit } from '@troupe/actor/spi'
import { heapUsageOf, tombstoneCountOf } from './driver/heap-usage.ts'
import { REFUSED_REASONS } from './environment.ts'
import type { PeerMetrics } from './exchange/peer.ts'
import { Replicator } from './replicator.ts'

/** A replicator's current sizes, and its totals since it started. */
export interface ReplicatorMetrics {
  /** Keys that are not deleted. */
  readonly keys: number
  /** The number of map entries and set elements. A counter or register counts as one. */
  readonly entries: number
  /** Removed entries that `LWWMap`s remember. Always set by `DistributedData`. */
  readonly tombstones?: number
  /** The encoded size of all values, estimated from about 100 keys. */
  readonly bytes: number
  /** The memory of all keys on this node, estimated from a sample. Always set by `DistributedData`. */
  readonly heapBytes?: number
  /** Updates attempted on this node. */
  readonly updates: number
  /** Deltas and key deletions sent, counted per recipient. */
  readonly deltasSent: number
  /** Delta messages received. */
  readonly deltasReceived: number
  /** Bytes sent in deltas: CRDT state, its layout metadata and key names, excluding framing. */
  readonly bytesSent: number
  /** Bytes received in deltas: CRDT state, its layout metadata and key names, excluding framing. */
  readonly bytesReceived: number
  /** Anti-entropy rounds that this node started. */
  readonly digestRounds: number
  /** Keys or entries that anti-entropy found to differ. */
  readonly repairs: number
  /** Majority writes without a timeout that are not confirmed yet. Always set by `DistributedData`. */
  readonly waitingWrites?: number
  /** Keys whose value was changed outside an update. Always set by `DistributedData`. */
  readonly changedInPlace?: number
  /** Rejected changes and calls, by reason. */
  readonly refused: ReadonlyMap<string, number>
  /** Failed writes to the durable store. */
  readonly storeFailures: number
  /**
   * Milliseconds that the last probe write took to reach every member, or the pending probe's age if greater. Undefined
   * before the first probe, or without `probeIntervalMs`.
   */
  readonly convergenceMs: number | undefined
  /** How well each of the other nodes keeps up with this one. */
  readonly peers: readonly PeerMetrics[]
}

/** Collects the metrics by scanning all keys. Avoid on hot paths. */
export function metricsOf(replicator: Replicator): ReplicatorMetrics {
  const { table } = replicator
  let keys = 0
  let entries = 0
  let tombstones = 0
  const sample = { bytes: 0, entries: 0 }
  const every = Math.max(1, Math.floor(table.size / SAMPLE_KEYS))
  for (const entry of table.entries) {
    const { value } = entry
    if (value === undefined) continue
    const { size = 1 } = value as { readonly size?: number }
    if (keys++ % every === 0) {
      const since = Math.max(0, entry.changes - SAMPLE_CHANGES)
      for (const _ of value.changedSince(since)) sample.entries++
      sample.bytes += table.encodeDelta(entry, since).state.length
    }
    entries += size
    tombstones += tombstoneCountOf(value)
  }
  const bytes = Math.round((sample.bytes / Math.max(1, sample.entries)) * entries)
  const { counters } = replicator
  return {
    keys,
    entries,
    tombstones,
    bytes,
    heapBytes: heapUsageOf(table).bytes,
    updates: counters.updates,
    deltasSent: counters.deltasSent,
    deltasReceived: counters.deltasReceived,
    bytesSent: counters.bytesSent,
    bytesReceived: counters.bytesReceived,
    digestRounds: counters.antiEntropyRounds,
    repairs: counters.repairs,
    waitingWrites: replicator.untimedWrites.size,
    changedInPlace: counters.changedInPlace,
    refused: new Map(counters.refusals),
    storeFailures: replicator.durable?.failures ?? 0,
    convergenceMs: replicator.convergenceProbe.lagMs,
    peers: [...replicator.peerLags()],
  }
}

const SAMPLE_KEYS = 100
const SAMPLE_CHANGES = 100

/** Whether a node can replicate and store data. */
export interface ReplicatorHealth {
  /**
   * False while durable keys are not loaded, while store writes fail, or while clock skew makes this node reject most
   * peers' writes or vice versa.
   */
  readonly isHealthy: boolean
  /** Why the node is unhealthy. */
  readonly reason?: string
}

/** The replicator metrics exported for monitoring. */
export const REPLICATOR_FIGURES: readonly Figure<ReplicatorMetrics & ReplicatorHealth>[] = [
  [
    'replicator_healthy',
    '1 if healthy; 0 while durable keys are not loaded, their store is failing, or this node has clock skew.',
    ({ isHealthy }) => (isHealthy ? 1 : 0),
  ],
  ['replicator_keys', 'Keys that are not deleted.', ({ keys }) => keys],
  ['replicator_entries', 'Entries of all values.', ({ entries }) => entries],
  [
    'replicator_tombstones',
    'Removed entries that LWWMaps remember.',
    ({ tombstones }) => tombstones,
  ],
  ['replicator_value_bytes', 'Bytes of all values, estimated.', ({ bytes }) => bytes],
  ['replicator_heap_bytes', 'Memory of all keys, estimated.', ({ heapBytes }) => heapBytes],
  [
    'replicator_heap_limit_bytes',
    'The heap limit of the process, without the young generation.',
    () => oldGenerationLimit(),
  ],
  ['replicator_updates_total', 'Updates that were made on this node.', ({ updates }) => updates],
  [
    'replicator_sent_bytes_total',
    'Bytes of CRDT state sent to other nodes.',
    ({ bytesSent }) => bytesSent,
  ],
  [
    'replicator_received_bytes_total',
    'Bytes of CRDT state received from other nodes.',
    ({ bytesReceived }) => bytesReceived,
  ],
  [
    'replicator_repairs_total',
    'Differing keys or entries found by anti-entropy.',
    ({ repairs }) => repairs,
  ],
  [
    'replicator_waiting_writes',
    'Majority writes without a timeout that are not confirmed yet.',
    ({ waitingWrites }) => waitingWrites,
  ],
  [
    'replicator_changed_in_place_total',
    'Keys whose value was changed outside an update.',
    ({ changedInPlace }) => changedInPlace,
  ],
  [
    'replicator_refused_total',
    'Rejected changes and calls, by reason.',
    ({ refused }) => refused,
    'reason',
    REFUSED_REASONS,
  ],
  [
    'replicator_store_failures_total',
    'Failed writes to the durable store.',
    ({ storeFailures }) => storeFailures,
  ],
  [
    'replicator_convergence_seconds',
    'Time until the last probe write reached every member; only with probeIntervalMs.',
    ({ convergenceMs }) => (convergenceMs === undefined ? undefined : convergenceMs / 1_000),
  ],
  [
    'replicator_peer_keys_behind',
    'Keys with changes that another node has not acknowledged.',
    ({ peers }) => peers.map(({ address, keysBehind }) => [address, keysBehind]),
    'peer',
  ],
  [
    'replicator_peer_behind_seconds',
    'Age of the oldest change that another node has not acknowledged.',
    ({ peers }) => peers.map(({ address, oldestMs }) => [address, oldestMs / 1_000]),
    'peer',
  ],
]
