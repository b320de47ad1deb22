import { DAY_MS } from '../scenario-clock.ts'

export interface PacingSettings {
  /** How far a campaign may run ahead of its planned spend, as a share of its budget. */
  readonly lead: number
  /** Replaces pacing with a fixed probability of skipping a request. 0 turns pacing off. */
  readonly fixedThrottle?: number
}

export const defaultPacingSettings: PacingSettings = { lead: 0.02 }

/**
 * Spreads each campaign's budget over the day. A campaign at or behind its planned spend bids on every request. Ahead
 * of the plan, its probability of bidding falls linearly, and reaches 0 at `lead`. Pacing uses the cluster-wide spend,
 * so a restarted node needs no local history.
 */
export class Pacing {
  readonly #settings: PacingSettings
  /** The share of a day's traffic that comes before each hour. */
  #before: readonly number[] = []
  #trafficByHour: readonly number[] | undefined

  constructor(settings: PacingSettings = defaultPacingSettings) {
    this.#settings = settings
    this.expect(undefined)
  }

  /** Sets the relative traffic of the 24 hours. Default: flat. */
  expect(trafficByHour: readonly number[] = FLAT): void {
    if (trafficByHour === this.#trafficByHour) return
    this.#trafficByHour = trafficByHour
    let sum = 0
    this.#before = [0, ...trafficByHour.map((volume) => (sum += volume))].map((each) => each / sum)
  }

  /** The share of a daily budget that should be spent by `clockMs`. */
  plannedShare(clockMs: number): number {
    const dayShare = clockMs / DAY_MS - Math.floor(clockMs / DAY_MS)
    const hour = Math.floor(24 * dayShare)
    const from = this.#before[hour] ?? 1
    const byTraffic = from + ((this.#before[hour + 1] ?? 1) - from) * (24 * dayShare - hour)
    // Hold back some budget for the rest of the day, even if little traffic is expected.
    return Math.min(byTraffic, 1 - this.#settings.lead - (1 - dayShare) / 3)
  }

  /** Returns the probability that a campaign bids on a request. The result may lie outside [0, 1]. */
  participation(plannedShare: number, spentShare: number): number {
    const { fixedThrottle, lead } = this.#settings
    return fixedThrottle === undefined ? 1 + (plannedShare - spentShare) / lead : 1 - fixedThrottle
  }
}

const FLAT = Array.from({ length: 24 }, () => 1)
