/**
 * Tracks how far back this node's tombstones reach. All times are wall-clock.
 *
 * A replica with old data can safely return while its peers have all tombstones since it left. Tombstones are dropped
 * after `tombstoneMs`, but only once the cluster has run that long, so downtime alone drops none.
 */
export class TombstoneHorizon {
  readonly tombstoneMs: number
  #clusterStartedAt: number
  #minHorizon = 0

  constructor(tombstoneMs: number, startedAt: number) {
    this.tombstoneMs = tombstoneMs
    this.#clusterStartedAt = startedAt
  }

  /** Returns the time before which tombstones may have been dropped. */
  forgottenBefore(now: number): number {
    if (now - this.#clusterStartedAt < this.tombstoneMs) return this.#minHorizon
    return Math.max(this.#minHorizon, now - this.tombstoneMs)
  }

  /**
   * Returns the cutoff before which tombstones are left out of digests. Nodes drop tombstones at different moments, and
   * anti-entropy would copy them back if the digests differed. So the cutoff advances in steps, at the same time on all
   * nodes, and well before the tombstones are dropped.
   */
  digestCutoff(now: number): number {
    const stepMs = this.tombstoneMs / STEPS
    return (Math.floor(now / stepMs) - STEPS + 2) * stepMs
  }

  /** Adopts the cluster's start time, since tombstones have aged before this process started. */
  adoptClusterStart(startedAt: number): void {
    this.#clusterStartedAt = Math.min(this.#clusterStartedAt, startedAt)
  }

  /** Records that merged data may lack tombstones older than `forgottenBefore`. */
  raiseTo(forgottenBefore: number): void {
    this.#minHorizon = Math.max(this.#minHorizon, forgottenBefore)
  }

  /** Records that a loaded store may lack tombstones from more than `tombstoneMs` before `aliveAt`. */
  raiseForStoredCopy(aliveAt: number): void {
    this.raiseTo(Math.max(0, aliveAt - this.tombstoneMs))
  }
}

/**
 * How often `digestCutoff` advances per `tombstoneMs`. Digests exclude a tombstone at least one such interval before
 * it is dropped.
 */
const STEPS = 24
