/**
 * Detects a second cluster from seeds that report being in a cluster but are not members of this one. It requires two
 * consecutive checks, because a seed that is just joining this cluster replies the same way.
 *
 * Pure. Call `check` at a fixed interval.
 */
export class SecondClusterDetector {
  readonly #seeds: readonly string[]
  /** The seeds that have reported a cluster since the last check. */
  readonly #acks = new Set<string>()
  /** The consecutive checks at which each non-member seed has reported a cluster. */
  readonly #foreignAckCounts = new Map<string, number>()

  constructor(seeds: readonly string[]) {
    this.#seeds = seeds
  }

  /** Records that the seed at `address` is in a cluster. */
  onInitJoinAck(address: string): void {
    this.#acks.add(address)
  }

  /** Returns the non-member seeds to contact (`absent`), and those known to be in another cluster (`strangers`). */
  check(isMember: (address: string) => boolean): {
    readonly absent: readonly string[]
    readonly strangers: readonly string[]
  } {
    const absent = this.#seeds.filter((seed) => !isMember(seed))
    for (const seed of this.#seeds) {
      const isStrange = this.#acks.has(seed) && !isMember(seed)
      this.#foreignAckCounts.set(seed, isStrange ? (this.#foreignAckCounts.get(seed) ?? 0) + 1 : 0)
    }
    this.#acks.clear()
    return {
      absent,
      strangers: absent.filter((seed) => (this.#foreignAckCounts.get(seed) ?? 0) > 1),
    }
  }
}
