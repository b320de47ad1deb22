/** What one replicator has counted since it started. */
export class Counters {
  updates = 0
  deltasReceived = 0
  bytesReceived = 0
  repairRounds = 0
  repairs = 0
  /** Rejected changes and calls, by reason. */
  readonly refused: Map<string, number> = new Map()

  /** Returns how often that was. */
  refuse(reason: string): number {
    const count = (this.refused.get(reason) ?? 0) + 1
    this.refused.set(reason, count)
    return count
  }
}
