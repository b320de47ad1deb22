/**
 * Decides when to batch local writes, so that one delta carries many and overwritten values are never sent. A lone
 * write or a single burst is sent immediately. Does no I/O.
 */
export class WriteBatching {
  /** The writes since `#windowStartedAt`. */
  #writesInWindow = 0
  #windowStartedAt = -Infinity
  /** The writes since the last send. */
  #unsentWrites = 0
  #sentAt = -Infinity
  #delayUntil = -Infinity

  /** Counts a `writeLocal` write. */
  countWrite(): void {
    this.#unsentWrites++
  }

  /** Whether to delay the unsent writes. If not, the caller must send them now. */
  shouldDelay(now: number): boolean {
    // Delay only if time has passed since the last send, so that writes under a test's stopped clock count as one
    // burst.
    if (now > this.#sentAt && now < this.#delayUntil) return true
    if (this.#unsentWrites === 0) return false
    const isSameInterval = now - this.#windowStartedAt < 2 * BATCH_MS
    const isSustained =
      isSameInterval && this.#writesInWindow + this.#unsentWrites >= SUSTAINED_WRITES
    if (isSustained) this.#delayUntil = now + BATCH_MS
    if (isSustained || !isSameInterval) [this.#writesInWindow, this.#windowStartedAt] = [0, now]
    if (!isSustained) this.#writesInWindow += this.#unsentWrites
    this.#unsentWrites = 0
    this.#sentAt = now
    return false
  }
}

/** The longest that batching delays sending a write, apart from the timer's granularity. */
export const BATCH_MS = 30
/** Batching starts after this many writes within `2 * MERGE_MS`, spread over several turns. */
export const SUSTAINED_WRITES = 128
