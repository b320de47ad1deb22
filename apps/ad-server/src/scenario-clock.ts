/**
 * Converts real time to scenario (simulated) time, which can run faster. Budget days, index entry lifetimes and
 * periodic auctions use scenario time. Timeouts, lease lifetimes, tokens and rates use real time. All nodes use the
 * same `ScenarioOrigin`, so their scenario clocks differ only through wall clock skew, even after a restart.
 */
export class ScenarioClock {
  /** Scenario seconds per real second. */
  readonly speed: number
  readonly #realStartMs: number
  readonly #scenarioStartMs: number

  constructor(origin: ScenarioOrigin) {
    this.speed = origin.speed
    this.#realStartMs = origin.realStartMs
    this.#scenarioStartMs = origin.scenarioStartMs
  }

  /** Converts a real wall time to scenario time, in milliseconds since 1970. */
  at(realMs: number): number {
    return Math.floor(this.#scenarioStartMs + (realMs - this.#realStartMs) * this.speed)
  }

  realDurationOf(scenarioMs: number, leastMs: number = 0): number {
    return Math.max(leastMs, scenarioMs / this.speed)
  }
}

export interface ScenarioOrigin {
  readonly realStartMs: number
  readonly scenarioStartMs: number
  /** Scenario seconds per real second; above 0. */
  readonly speed: number
}

export const realTime: ScenarioOrigin = { realStartMs: 0, scenarioStartMs: 0, speed: 1 }

export const DAY_MS = 86_400_000
