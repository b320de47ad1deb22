/**
 * How far back removals are remembered here.
 *
 * A replica that returns with old data does no harm as long as the others remember all that was removed
 * since it left. They forget after `tombstoneMs`, and only while they run: after a cluster was down for
 * a week, they know as much as on the day it went. All times on the wall clock.
 */
export class RemovalMemory {
  readonly tombstoneMs: number
  #startedAt: number
  #inherited = 0

  constructor(tombstoneMs: number, startedAt: number) {
    this.tombstoneMs = tombstoneMs
    this.#startedAt = startedAt
  }

  /** What was removed before this time may be forgotten. */
  forgottenBefore(now: number): number {
    if (now - this.#startedAt < this.tombstoneMs) return this.#inherited
    return Math.max(this.#inherited, now - this.tombstoneMs)
  }

  /**
   * Removals since this time are compared with those of other nodes. It moves in steps, at the same moments on
   * all nodes, and well before anybody forgets: else those that forget later would tell the others again.
   */
  comparedSince(now: number): number {
    const stepMs = this.tombstoneMs / STEPS
    return (Math.floor(now / stepMs) - STEPS + 2) * stepMs
  }

  /** The cluster has run since this time, so its removals have aged although this process is new. */
  inheritStart(startedAt: number): void {
    this.#startedAt = Math.min(this.#startedAt, startedAt)
  }

  /** What is here came from somebody who had forgotten removals before this time. */
  inherit(forgottenBefore: number): void {
    this.#inherited = Math.max(this.#inherited, forgottenBefore)
  }

  /** The same for a store whose node was last seen alive at `aliveAt`. */
  inheritFromStore(aliveAt: number): void {
    this.inherit(Math.max(0, aliveAt - this.tombstoneMs))
  }
}

/** How many steps a removal is remembered; it is compared until the last but one. */
const STEPS = 24
