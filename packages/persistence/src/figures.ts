import type { Figure } from '@troupe/actor/spi'
import type { Persistence } from './persistence.ts'

/** What a monitoring system sees of the store that actors keep their state in. */
export const PERSISTENCE_FIGURES: readonly Figure<Persistence>[] = [
  [
    'persistence_healthy',
    '1 if the store is available; 0 before the first connection, and while it is unreachable or read-only.',
    ({ health }) => (health.isHealthy ? 1 : 0),
  ],
  [
    'persistence_writes_total',
    'Writes to the store, by outcome.',
    ({ metrics }) => [
      ['written', metrics.writes],
      ['failed', metrics.writeFailures],
      ['conflict', metrics.conflicts],
      ['fenced', metrics.fenced],
      ['refused', metrics.refused],
    ],
    'outcome',
  ],
  [
    'persistence_write_seconds_total',
    'Total duration of confirmed writes.',
    ({ metrics }) => metrics.writeLatency.totalMs / 1_000,
  ],
  [
    'persistence_recoveries_total',
    'Recoveries of persistent actors, by outcome.',
    ({ metrics }) => [
      ['loaded', metrics.recoveries],
      ['failed', metrics.recoveryFailures],
    ],
    'outcome',
  ],
  [
    'persistence_recovery_seconds_total',
    'Total duration of recoveries, excluding time in the queue.',
    ({ metrics }) => metrics.recoveryLatency.totalMs / 1_000,
  ],
  [
    'persistence_recoveries_waiting',
    'Actors queued for recovery because recoveriesMax is reached.',
    ({ metrics }) => metrics.recoveriesWaiting,
  ],
  [
    'persistence_snapshots_skipped_total',
    'Snapshots that could not be stored; their events were stored.',
    ({ snapshotsSkipped }) => snapshotsSkipped,
  ],
]
