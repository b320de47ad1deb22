/** Sums what this node's calls have added to a mirror, and a peer may not have received yet. Pure. Times are monotonic. */
export class RecentGrowth {
  /** Oldest first. Each has the map's change number after its last addition. */
  readonly #batches: { readonly since: number; change: number; bytes: number }[] = []
  #bytes = 0

  add(change: number, bytes: number, now: number): void {
    const last = this.#batches.at(-1)
    this.#bytes += bytes
    if (last !== undefined && now - last.since < BATCH_MS) {
      last.change = change
      last.bytes += bytes
    } else {
      this.#dropWhile(() => false, now)
      this.#batches.push({ since: now, change, bytes })
    }
  }

  unacknowledgedBytes(isAcknowledged: (change: number) => boolean, now: number): number {
    this.#dropWhile(isAcknowledged, now)
    return this.#bytes
  }

  #dropWhile(isAcknowledged: (change: number) => boolean, now: number): void {
    for (let first; (first = this.#batches[0]); this.#batches.shift()) {
      if (now - first.since < AGE_MS_MAX && !isAcknowledged(first.change)) return
      this.#bytes -= first.bytes
    }
  }
}

const BATCH_MS = 20
/** A peer that stays silent must not take the room permanently. */
const AGE_MS_MAX = 30_000
