import { fnv1a32 } from '../../fnv-1a.ts'

/**
 * Schedules the pruning of each bucket's tombstones after two to three minutes, instead of the replicator's default of
 * one day.
 *
 * Each bucket is pruned once a minute, at a second derived from its name. This spreads the work. All nodes also prune
 * the same tombstones at the same time, so their digests of the bucket still match.
 */
export class TombstoneSchedule {
  /** The buckets with tombstones, grouped by the second of the minute at which they are pruned. */
  readonly #names: readonly Set<string>[] = Array.from({ length: SECONDS }, () => new Set())
  readonly #due = new Set<string>()
  #lastSecond = 0
  #waitUntilMs = 0

  /**
   * Schedules pruning for a bucket that received a tombstone. The first pruning is due at once, because the tombstone
   * may be an old one that a slower node has sent back.
   */
  add(name: string): void {
    this.#names[secondOf(name)]?.add(name)
    this.#due.add(name)
  }

  delete(name: string): void {
    this.#names[secondOf(name)]?.delete(name)
    this.#due.delete(name)
  }

  /** Suspends pruning for one tombstone lifetime, so that a lagging member can receive the removals. */
  postpone(wallMs: number): void {
    this.#waitUntilMs = wallMs + TOMBSTONE_MS
  }

  /**
   * Returns the buckets that became due for pruning since the last call, or none while pruning is postponed. Tombstones
   * older than `cutoffMs` may be pruned.
   */
  takeDue(wallMs: number): [name: string, cutoffMs: number][] {
    const now = Math.floor(wallMs / 1_000)
    const isWaiting = wallMs < this.#waitUntilMs
    const passed = isWaiting ? 0 : Math.min(now - this.#lastSecond, SECONDS)
    for (let ago = 0; ago < passed; ago++)
      for (const name of this.#names[(now - ago) % SECONDS] ?? []) this.#due.add(name)
    const names = isWaiting ? [] : [...this.#due]
    this.#due.clear()
    this.#lastSecond = now
    return names.map((name) => {
      const advancedAt = now - ((now - secondOf(name)) % SECONDS)
      return [name, 1_000 * advancedAt - TOMBSTONE_MS]
    })
  }
}

function secondOf(name: string): number {
  return fnv1a32(name) % SECONDS
}

const SECONDS = 60
const TOMBSTONE_MS = 120_000
