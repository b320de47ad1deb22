export interface FailureDetectorSettings {
  readonly phiThreshold: number
  readonly acceptablePauseMs: number
  readonly heartbeatIntervalMs: number
}

/**
 * Estimates whether a peer is alive from the timing of its heartbeats.
 *
 * It learns the mean and variance of the heartbeat intervals, and compares the current silence with them. `phi` is the
 * suspicion level on a logarithmic scale: 8 means one false alarm in 10^8. Source: Hayashibara et al. 2004, "The phi
 * accrual failure detector", with Akka's logistic approximation of the normal distribution.
 */
export class FailureDetector {
  readonly #settings: FailureDetectorSettings
  /** The mean heartbeat interval in milliseconds. Beyond `MEMORY` samples, old ones lose weight. */
  #meanIntervalMs = 0
  #variance = 0
  #sampleCount = 0
  #lastHeartbeatAt: number

  /** Assumes a first heartbeat at `now`, so that a peer that never sends one is detected. */
  constructor(settings: FailureDetectorSettings, now: number) {
    this.#settings = settings
    this.#lastHeartbeatAt = now
    const usual = settings.heartbeatIntervalMs
    this.#addInterval(usual - usual / 4)
    this.#addInterval(usual + usual / 4)
  }

  heartbeat(now: number): void {
    // An outage would distort the interval statistics.
    if (this.isAvailable(now)) this.#addInterval(now - this.#lastHeartbeatAt)
    this.#lastHeartbeatAt = now
  }

  /** Deducts this node's own pause of `lostMs` from the peer's silence. */
  deductOwnPause(lostMs: number, now: number): void {
    this.#lastHeartbeatAt = Math.min(now, this.#lastHeartbeatAt + lostMs)
  }

  /** Returns the time since the last heartbeat. */
  silenceMs(now: number): number {
    return now - this.#lastHeartbeatAt
  }

  isAvailable(now: number): boolean {
    const { acceptablePauseMs, phiThreshold, heartbeatIntervalMs } = this.#settings
    // Cap the detection time regardless of variance. Otherwise one side of a partition could decide before detecting
    // all lost members, and wrongly count itself as the majority.
    const silenceMaxMs = acceptablePauseMs + MISSED_MAX * heartbeatIntervalMs
    if (now - this.#lastHeartbeatAt > silenceMaxMs) return false
    return this.phi(now) < phiThreshold
  }

  phi(now: number): number {
    const silence = now - this.#lastHeartbeatAt
    const deviation = Math.max(Math.sqrt(this.#variance), DEVIATION_MIN_MS)
    const expected = this.#meanIntervalMs + this.#settings.acceptablePauseMs
    const y = (silence - expected) / deviation
    const e = Math.exp(-y * (1.5976 + 0.070566 * y * y))
    return silence > expected ? -Math.log10(e / (1 + e)) : -Math.log10(1 - 1 / (1 + e))
  }

  /** Updates the mean and variance with Welford's algorithm. */
  #addInterval(interval: number): void {
    this.#sampleCount = Math.min(this.#sampleCount + 1, MEMORY)
    const weight = 1 / this.#sampleCount
    const difference = interval - this.#meanIntervalMs
    this.#meanIntervalMs += weight * difference
    this.#variance = (1 - weight) * (this.#variance + weight * difference * difference)
  }
}

/** The number of heartbeats after which a sample has lost two thirds of its weight. */
const MEMORY = 1_000
/** The most missed heartbeats tolerated beyond `acceptablePauseMs`. */
const MISSED_MAX = 3
const DEVIATION_MIN_MS = 100
