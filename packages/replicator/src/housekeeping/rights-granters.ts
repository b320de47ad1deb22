import type { UniqueAddress } from '@troupe/cluster'
import type { Granted } from '../wire/facts.ts'

/**
 * Tracks which members grant the rights of which bounded counters, so that a leaving node can pass its rights to one of
 * them.
 */
export class RightsGranters {
  /** The counters that each other member grants, by replica id. */
  readonly countersByPeer: Map<string, Granted> = new Map()
  /** The number of active local granters, such as `grantOnDemand` calls, by key. */
  readonly #localGranterCounts = new Map<string, number>()

  get localCounters(): Granted {
    return this.#localGranterCounts.size > NAMES_MAX || [...this.#localGranterCounts.keys()]
  }

  /** Counts the start or end of a `grantOnDemand`. Returns whether `localCounters` changed. */
  changeGranterCount(name: string, change: 1 | -1): boolean {
    const before = this.#localGranterCounts.size
    const count = (this.#localGranterCounts.get(name) ?? 0) + change
    if (count > 0) this.#localGranterCounts.set(name, count)
    else this.#localGranterCounts.delete(name)
    return (
      this.#localGranterCounts.size !== before &&
      Math.min(before, this.#localGranterCounts.size) <= NAMES_MAX
    )
  }

  /**
   * Records that the application called `grant()` on this counter directly. From then on this node counts as one of its
   * granters, unless it has over `NAMES_MAX` counters. Returns whether `localCounters` changed.
   */
  recordGrantCall(name: string): boolean {
    return (
      !this.#localGranterCounts.has(name) &&
      this.#localGranterCounts.size <= NAMES_MAX &&
      this.changeGranterCount(name, 1)
    )
  }

  /** Returns the first candidate known to grant this counter, or else the first candidate. */
  heirOf(name: string, candidates: readonly UniqueAddress[]): UniqueAddress | undefined {
    const grants = ({ uid }: UniqueAddress): boolean => {
      const names = this.countersByPeer.get(uid) ?? []
      return names === true || names.includes(name)
    }
    return candidates.find(grants) ?? candidates[0]
  }
}

/** The limit on announced counter names, so that they fit in one message even at maximum length. */
const NAMES_MAX = 100
