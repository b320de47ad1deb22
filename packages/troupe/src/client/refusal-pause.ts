/**
 * Returns the backoff after OVERLOADED, given `jitter` from 0 to 1. Returns undefined if too little time would remain,
 * because a retry that times out turns a definite refusal into an unknown outcome.
 */
export function refusalPauseMs(leftMs: number, jitter: number): number | undefined {
  const pauseMs = MEAN_PAUSE_MS * (0.5 + jitter)
  return leftMs - pauseMs >= ATTEMPT_MS_MIN ? pauseMs : undefined
}

const MEAN_PAUSE_MS = 1_000
const ATTEMPT_MS_MIN = 500
