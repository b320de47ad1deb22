import type { Figure } from '@troupe/actor/spi'
import type { ReplicatorHealth } from './hosted-replicator.ts'
import type { ReplicatorMetrics } from './metrics.ts'

/** What a monitoring system sees of the replicated data of a node. */
export const REPLICATOR_FIGURES: readonly Figure<ReplicatorMetrics & ReplicatorHealth>[] = [
  [
    'replicator_healthy',
    '1 if healthy; 0 while durable keys are not loaded, their store is failing, or this node has clock skew.',
    ({ isHealthy }) => (isHealthy ? 1 : 0),
  ],
  ['replicator_keys', 'Keys that are not deleted.', ({ keys }) => keys],
  ['replicator_entries', 'Entries of all values.', ({ entries }) => entries],
  ['replicator_value_bytes', 'Bytes of all values, estimated.', ({ bytes }) => bytes],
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
    'Keys sent to other nodes by anti-entropy.',
    ({ repairs }) => repairs,
  ],
  [
    'replicator_refused_total',
    'Rejected changes and calls, by reason.',
    ({ refused }) => refused,
    'reason',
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
