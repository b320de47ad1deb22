/**
 * A restarted subscriber gets the current value again. If it keeps failing on that value, it gets it after growing
 * pauses: it outlasts a bad value, and still recovers from a passing failure.
 */
export class RepeatPause {
  #failures = 0
  #restartedAt = 0

  /** The subscriber has restarted. Returns the pause in milliseconds. */
  restarted(hasFailedOnValue: boolean, now: number): number {
    if (!hasFailedOnValue || now - this.#restartedAt > 2 * PAUSE_MAX_MS) this.#failures = 0
    this.#restartedAt = now
    if (hasFailedOnValue) this.#failures++
    return this.#failures < 2 ? 0 : Math.min(PAUSE_MAX_MS, 1_000 * 4 ** (this.#failures - 2))
  }
}

const PAUSE_MAX_MS = 60_000
