/**
 * Decides when the leader may take over departed replicas' counts and rights. A second takeover would duplicate the
 * rights, so it waits in case an earlier leader's takeover is still in flight, or on a starting node's disk.
 */
export class TakeoverGate {
  /** The time since which the cluster has run continuously; Infinity until this node has synced with it. */
  clusterRunningSince: number = Infinity
  /** Since when this node has been leader with all members unchanged and reachable. */
  #stableLeaderSince = Infinity
  #rollCall: { readonly round: number; readonly awaited: Set<string> } | undefined

  recordClusterStart(since: number): void {
    this.clusterRunningSince = Math.min(this.clusterRunningSince, since)
  }

  recordLeadership(now: number): void {
    this.#stableLeaderSince = Math.min(this.#stableLeaderSince, now)
  }

  stop(): void {
    this.#stableLeaderSince = Infinity
    this.#rollCall = undefined
  }

  isDue(now: number, pruneAfterMs: number): boolean {
    return (
      now - this.#stableLeaderSince >= SETTLE_MS && now - this.clusterRunningSince >= pruneAfterMs
    )
  }

  /** Whether the cluster started so recently that no leader can be about to take over departed replicas' rights. */
  isClusterYoung(now: number, pruneAfterMs: number): boolean {
    return now - this.clusterRunningSince < Math.max(pruneAfterMs, SETTLE_MS) / 2
  }

  /**
   * Starts a roll call: all `members` must reply before the leader takes over counts and rights. Otherwise a
   * partitioned leader could store a takeover that the next leader repeats.
   */
  startRollCall(round: number, members: Iterable<string>): void {
    this.#rollCall = { round, awaited: new Set(members) }
  }

  /** Records a member's reply to the request with id `round`. Returns true if it was the last one awaited. */
  rollCallReplyReceived(member: string, round: number): boolean {
    if (round !== this.#rollCall?.round) return false
    this.#rollCall.awaited.delete(member)
    if (this.#rollCall.awaited.size > 0) return false
    this.#rollCall = undefined
    return true
  }
}

/** Long enough for a write to reach all members, or for one of them to be found unreachable. */
export const SETTLE_MS = 20_000
