/**
 * Detects a node that has lost contact with its cluster while being paused repeatedly.
 *
 * The failure detector does not count the node's own pauses against its peers. A node that is paused
 * most of the time therefore notices a partition much later than the other side does, even if every pause
 * is below `stallLimitMs`. Once the pauses since the last contact add up to more than one heartbeat
 * interval, the elapsed time since that contact decides instead.
 *
 * Pure. All times are monotonic milliseconds.
 */
export class ShortPauseDetector {
  readonly #intervalMs: number
  readonly #silenceMaxMs: number
  readonly #lastContactAt: () => number
  /** The fewest recent pauses that add up to more than one interval, oldest first. */
  readonly #pauses: { readonly endedAt: number; readonly ms: number }[] = []
  #pausedMs = 0
  #tickDueAt = Infinity
  #nextCheckAt = Infinity

  /** `lastContactAt` returns the time of the last contact with the cluster. */
  constructor(stallLimitMs: number, heartbeatIntervalMs: number, lastContactAt: () => number) {
    this.#intervalMs = heartbeatIntervalMs
    // One pause below the limit must pass, and heartbeats around it take up to two intervals.
    this.#silenceMaxMs = stallLimitMs + 2 * heartbeatIntervalMs
    this.#lastContactAt = lastContactAt
  }

  /** Records a heartbeat tick. Pauses are measured by how late the next one is. */
  onTick(now: number): void {
    this.#tickDueAt = now + this.#intervalMs
  }

  /** Forgets earlier pauses, because the cluster is being asked to confirm the node's membership. */
  reset(): void {
    this.#pauses.length = 0
    this.#pausedMs = 0
    this.#nextCheckAt = Infinity
  }

  isOutOfContact(now: number): boolean {
    if (now - this.#tickDueAt > this.#intervalMs * JITTER) this.#recordPause(now)
    if (now < this.#nextCheckAt) return false
    const lastContactAt = this.#lastContactAt()
    const isHeardSince = lastContactAt >= (this.#pauses[0]?.endedAt ?? -Infinity)
    this.#nextCheckAt = isHeardSince ? Infinity : lastContactAt + this.#silenceMaxMs
    return now >= this.#nextCheckAt
  }

  #recordPause(now: number): void {
    const ms = now - this.#tickDueAt
    this.#tickDueAt = now
    this.#pauses.push({ endedAt: now, ms })
    this.#pausedMs += ms
    while (this.#pausedMs - (this.#pauses[0]?.ms ?? Infinity) > this.#intervalMs) {
      this.#pausedMs -= this.#pauses.shift()?.ms ?? 0
    }
    if (this.#pausedMs > this.#intervalMs) this.#nextCheckAt = now
  }
}

/** Ordinary timer lateness, as a fraction of the heartbeat interval. */
const JITTER = 0.1
