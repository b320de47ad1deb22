/**
 * When the leader may take over the counts and rights of departed replicas. Rights must be taken over only once,
 * and an earlier leader's takeover may be in flight, or on the disk of a starting node.
 */
export class Takeover {
  /** Since when the cluster has held its data; Infinity until this node has that data. */
  runningSince: number = Infinity
  /** Since when this node has led the same, reachable members. */
  #settledSince = Infinity
  #rollCall: { readonly round: number; readonly awaited: Set<string> } | undefined

  running(since: number): void {
    this.runningSince = Math.min(this.runningSince, since)
  }

  leading(now: number): void {
    this.#settledSince = Math.min(this.#settledSince, now)
  }

  stop(): void {
    this.#settledSince = Infinity
    this.#rollCall = undefined
  }

  isDue(now: number, pruneAfterMs: number): boolean {
    return now - this.#settledSince >= SETTLE_MS && now - this.runningSince >= pruneAfterMs
  }

  /** No takeover is due on any leader yet, with a wide margin. */
  isEarly(now: number, pruneAfterMs: number): boolean {
    return now - this.runningSince < Math.max(pruneAfterMs, SETTLE_MS) / 2
  }

  /** A leader that is cut off, and does not know it yet, would store a takeover that the next leader repeats. */
  callRoll(round: number, members: Iterable<string>): void {
    this.#rollCall = { round, awaited: new Set(members) }
  }

  /** True once for each roll call, when its last member has replied. */
  replied(member: string, round: number): boolean {
    if (round !== this.#rollCall?.round) return false
    this.#rollCall.awaited.delete(member)
    if (this.#rollCall.awaited.size > 0) return false
    this.#rollCall = undefined
    return true
  }
}

/** Long enough for a write to reach all members, or for one of them to be found unreachable. */
export const SETTLE_MS = 20_000
