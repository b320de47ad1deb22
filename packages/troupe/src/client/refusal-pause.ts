/**
 * How long a client pauses after OVERLOADED. `jitter` is from 0 to 1. Undefined if the next attempt would have too
 * little time left: it could only turn a certain refusal into an unknown outcome.
 */
export function refusalPauseMs(leftMs: number, jitter: number): number | undefined {
  const pauseMs = MEAN_PAUSE_MS * (0.5 + jitter)
  return leftMs - pauseMs >= ATTEMPT_MS_MIN ? pauseMs : undefined
}

const MEAN_PAUSE_MS = 1_000
const ATTEMPT_MS_MIN = 500
