/**
 * Tracks how far back this node's tombstones reach. All times are wall-clock.
 *
 * A replica with old data can safely return while its peers have all tombstones since it left. Tombstones are dropped
 * after `tombstoneMs`, but only once the cluster has run that long, so downtime alone drops none.
 */
export class RemovalMemory {
  readonly tombstoneMs: number
  #startedAt: number
  #inherited = 0

  constructor(tombstoneMs: number, startedAt: number) {
    this.tombstoneMs = tombstoneMs
    this.#startedAt = startedAt
  }

  /** Returns the time before which tombstones may have been dropped. */
  forgottenBefore(now: number): number {
    if (now - this.#startedAt < this.tombstoneMs) return this.#inherited
    return Math.max(this.#inherited, now - this.tombstoneMs)
  }

  /**
   * Returns the cutoff before which tombstones are left out of digests. Nodes drop tombstones at different moments, and
   * anti-entropy would copy them back if the digests differed. So the cutoff advances in steps, at the same time on all
   * nodes, and well before the tombstones are dropped.
   */
  comparedSince(now: number): number {
    const stepMs = this.tombstoneMs / STEPS
    return (Math.floor(now / stepMs) - STEPS + 2) * stepMs
  }

  /** Adopts the cluster's start time, since tombstones have aged before this process started. */
  inheritStart(startedAt: number): void {
    this.#startedAt = Math.min(this.#startedAt, startedAt)
  }

  /** Records that merged data may lack tombstones older than `forgottenBefore`. */
  inherit(forgottenBefore: number): void {
    this.#inherited = Math.max(this.#inherited, forgottenBefore)
  }

  /** Records that a loaded store may lack tombstones from more than `tombstoneMs` before `aliveAt`. */
  inheritFromStore(aliveAt: number): void {
    this.inherit(Math.max(0, aliveAt - this.tombstoneMs))
  }
}

/**
 * How often `comparedSince` advances per `tombstoneMs`. Digests exclude a tombstone at least one such interval before
 * it is dropped.
 */
const STEPS = 24
