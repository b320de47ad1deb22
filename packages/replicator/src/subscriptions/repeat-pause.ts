/**
 * A restarted subscriber gets the current value again. If it keeps failing on that value, it gets it after growing
 * pauses: it outlasts a bad value, and still recovers from a passing failure. A backoff without a limit has pauses
 * of its own and never stops the actor, so its failures do not count.
 */
export class RepeatPause {
  #failures = 0
  #repeatedAt = 0

  /** The subscriber has restarted. Returns the pause in milliseconds. */
  restarted(hasFailedOnValue: boolean, now: number): number {
    if (!hasFailedOnValue || now - this.#repeatedAt > SURVIVED_MS) this.#failures = 0
    if (hasFailedOnValue) this.#failures++
    const pauseMs =
      this.#failures < 2 ? 0 : Math.min(PAUSE_MAX_MS, 1_000 * 4 ** (this.#failures - 2))
    this.#repeatedAt = now + pauseMs
    return pauseMs
  }
}

const PAUSE_MAX_MS = 60_000
/** A restart this long after the repeat has another cause, or is slow enough to need no pause. */
const SURVIVED_MS = 1_000
