/**
 * Decides when to batch local writes, so that one delta carries many and overwritten values are never sent. A lone
 * write or a single burst is sent immediately. Does no I/O.
 */
export class WriteMerging {
  /** The writes since `#countedFrom`. */
  #count = 0
  #countedFrom = -Infinity
  /** The writes since the last send. */
  #unsent = 0
  #sentAt = -Infinity
  #holdsUntil = -Infinity

  /** Counts a `writeLocal` write. */
  written(): void {
    this.#unsent++
  }

  /** Whether to delay the unsent writes. If not, the caller must send them now. */
  holds(now: number): boolean {
    // Delay only if time has passed since the last send, so that writes under a test's stopped clock count as one
    // burst.
    if (now > this.#sentAt && now < this.#holdsUntil) return true
    if (this.#unsent === 0) return false
    const isSameInterval = now - this.#countedFrom < 2 * MERGE_MS
    const isSustained = isSameInterval && this.#count + this.#unsent >= SUSTAINED_WRITES
    if (isSustained) this.#holdsUntil = now + MERGE_MS
    if (isSustained || !isSameInterval) [this.#count, this.#countedFrom] = [0, now]
    if (!isSustained) this.#count += this.#unsent
    this.#unsent = 0
    this.#sentAt = now
    return false
  }
}

/** The longest that batching delays sending a write, apart from the timer's granularity. */
export const MERGE_MS = 30
/** Batching starts after this many writes within `2 * MERGE_MS`, spread over several turns. */
export const SUSTAINED_WRITES = 128
