import type { Figure } from '@troupe/actor/spi'
import type { PersistenceHealth } from './store-health.ts'

/** One system's persistence counters since it started. */
export interface PersistenceMetrics {
  /** Writes that the store has confirmed. */
  readonly writes: number
  /** Writes that failed; whether they are stored is not known. */
  readonly writeFailures: number
  /** Writes rejected for a stale revision or group generation, as when another actor with the same id has written. */
  readonly conflicts: number
  /** Actors that were stopped because their entity has a newer owner. */
  readonly fenced: number
  /**
   * Changes of `DurableState` and `EventSourced` actors that the codec or the store refused, such as oversized ones.
   */
  readonly refused: number
  /** States that were loaded. */
  readonly recoveries: number
  /** States that could not be loaded. */
  readonly recoveryFailures: number
  /** Actors currently queued to load their state. */
  readonly recoveriesWaiting: number
  /** How long confirmed writes took. */
  readonly writeLatency: Latency
  /** How long loading states took, excluding time in the queue. */
  readonly recoveryLatency: Latency
}

/** An operation's durations, in milliseconds. */
export interface Latency {
  /** The total duration. Divide it by the count for the mean. */
  readonly totalMs: number
  /** The longest duration. */
  readonly maxMs: number
}

type Counts = {
  -readonly [K in keyof Omit<PersistenceMetrics, 'recoveriesWaiting'>]: Writable<
    PersistenceMetrics[K]
  >
}
type Writable<T> = { -readonly [K in keyof T]: T[K] }

export function newCounts(): Counts {
  return {
    writes: 0,
    writeFailures: 0,
    conflicts: 0,
    fenced: 0,
    refused: 0,
    recoveries: 0,
    recoveryFailures: 0,
    writeLatency: { totalMs: 0, maxMs: 0 },
    recoveryLatency: { totalMs: 0, maxMs: 0 },
  }
}

/** Records one duration. */
export function took(latency: { totalMs: number; maxMs: number }, ms: number): void {
  latency.totalMs += ms
  if (ms > latency.maxMs) latency.maxMs = ms
}

/** The exported persistence metrics. */
export const PERSISTENCE_FIGURES: readonly Figure<{
  metrics: PersistenceMetrics
  health: PersistenceHealth
  snapshotsSkipped: number
}>[] = [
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
