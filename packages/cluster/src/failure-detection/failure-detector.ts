export interface FailureDetectorSettings {
  readonly phiThreshold: number
  readonly acceptablePauseMs: number
  readonly heartbeatIntervalMs: number
}

/**
 * Guesses from the rhythm of a peer's heartbeats whether it is alive.
 *
 * Intuition: learn how long the pauses between heartbeats usually are and how much they vary; the
 * longer the present silence is in comparison, the less likely it is that another heartbeat will
 * come. `phi` is that likelihood on a logarithmic scale: 8 means one false alarm in 10^8.
 * Source: Hayashibara et al. 2004, "The phi accrual failure detector", with the logistic
 * approximation of the normal distribution that Akka uses.
 */
export class FailureDetector {
  readonly #settings: FailureDetectorSettings
  /** Of the pauses so far; after a thousand old ones slowly lose weight. */
  #mean = 0
  #variance = 0
  #count = 0
  #lastAt: number

  /** Begins as if a first heartbeat had just come: a peer that never sends one is noticed too. */
  constructor(settings: FailureDetectorSettings, now: number) {
    this.#settings = settings
    this.#lastAt = now
    const usual = settings.heartbeatIntervalMs
    this.#learn(usual - usual / 4)
    this.#learn(usual + usual / 4)
  }

  heartbeat(now: number): void {
    // The pause that ended a suspicion is not the peer's rhythm.
    if (this.isAvailable(now)) this.#learn(now - this.#lastAt)
    this.#lastAt = now
  }

  /** Our own loop stood still for `lostMs`: the silence of that time was ours, not the peer's. */
  excuse(lostMs: number, now: number): void {
    this.#lastAt = Math.min(now, this.#lastAt + lostMs)
  }

  /** How long nothing has come, in milliseconds. */
  silenceMs(now: number): number {
    return now - this.#lastAt
  }

  isAvailable(now: number): boolean {
    const { acceptablePauseMs, phiThreshold, heartbeatIntervalMs } = this.#settings
    // However uneven the rhythm was: if some were noticed much later than others, one side of a split
    // would decide about the first of them alone, and take itself for the larger one.
    const silenceMaxMs = acceptablePauseMs + MISSED_MAX * heartbeatIntervalMs
    if (now - this.#lastAt > silenceMaxMs) return false
    return this.phi(now) < phiThreshold
  }

  phi(now: number): number {
    const silence = now - this.#lastAt
    const deviation = Math.max(Math.sqrt(this.#variance), DEVIATION_MIN_MS)
    const expected = this.#mean + this.#settings.acceptablePauseMs
    const y = (silence - expected) / deviation
    const e = Math.exp(-y * (1.5976 + 0.070566 * y * y))
    return silence > expected ? -Math.log10(e / (1 + e)) : -Math.log10(1 - 1 / (1 + e))
  }

  /** Mean and variance step by step, as Welford does. */
  #learn(interval: number): void {
    this.#count = Math.min(this.#count + 1, MEMORY)
    const weight = 1 / this.#count
    const difference = interval - this.#mean
    this.#mean += weight * difference
    this.#variance = (1 - weight) * (this.#variance + weight * difference * difference)
  }
}

/** Heartbeats after which what was learnt first has lost two thirds of its weight. */
const MEMORY = 1_000
/** Heartbeats that may be missing at most, on top of the tolerated pause. */
const MISSED_MAX = 3
const DEVIATION_MIN_MS = 100
