/**
 * Computes growing delays for resending the current value to a restarted subscriber that keeps failing on it. The
 * subscriber thus survives a bad value, and still recovers from a transient failure. Failures under unlimited backoff
 * supervision do not count, since that has its own delays and never stops the actor.
 */
export class RedeliveryBackoff {
  #failures = 0
  #redeliveredAt = 0

  /** Records a subscriber's restart, and returns the delay in milliseconds. */
  nextDelayMs(hasFailedOnValue: boolean, now: number): number {
    if (!hasFailedOnValue || now - this.#redeliveredAt > SURVIVED_MS) this.#failures = 0
    if (hasFailedOnValue) this.#failures++
    const pauseMs =
      this.#failures < 2 ? 0 : Math.min(PAUSE_MAX_MS, 1_000 * 4 ** (this.#failures - 2))
    this.#redeliveredAt = now + pauseMs
    return pauseMs
  }
}

const PAUSE_MAX_MS = 60_000
/**
 * If a subscriber survives this long after the value is resent, its failure count resets: it failed for another reason,
 * or slowly enough to need no delay.
 */
const SURVIVED_MS = 1_000
