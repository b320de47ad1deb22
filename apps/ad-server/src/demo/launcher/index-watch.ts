/**
 * Detects when the first auctions have filled the ad index: all nodes have the same, stable entry count. Traffic sent
 * before then would get no ads.
 */
export class IndexWatch {
  #entries = -1
  #since = -Infinity

  isFilled(entries: readonly number[], now: number): boolean {
    const [first = 0] = entries
    const areEqual = entries.every((count) => count === first)
    if (!areEqual || first !== this.#entries) this.#since = now
    this.#entries = areEqual ? first : -1
    return now - this.#since >= (first > 0 ? STEADY_MS : EMPTY_MS)
  }
}

/** How long the index entry count must stay unchanged. It exceeds the polling interval. */
const STEADY_MS = 700

/** How long an index must stay empty before the watch stops waiting, since a catalog may have no ads. */
const EMPTY_MS = 8_000
