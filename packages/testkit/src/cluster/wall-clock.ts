import { outOfRange } from '@troupe/actor/spi'

/**
 * A machine's wall clock, derived from virtual time. Unlike the monotonic clock, it can drift, jump, freeze, and have a
 * coarse resolution such as 15 ms.
 */
export class WallClock {
  readonly #quantumMs: number
  /** The clock's reading at virtual time `#sinceMs`. */
  #shownMs: number
  #sinceMs = 0
  /** Wall milliseconds per virtual millisecond; ignored while frozen. */
  #rate = 1
  #isFrozen = false

  /** Creates a clock that starts at `startMs`, with a resolution of `quantumMs`. */
  constructor(startMs: number, quantumMs = 1) {
    if (!(quantumMs > 0)) {
      throw outOfRange(`wallQuantumMs must be > 0, got ${quantumMs}`)
    }
    this.#shownMs = startMs
    this.#quantumMs = quantumMs
  }

  /** Returns the reading at virtual time `nowMs`. */
  at(nowMs: number): number {
    return Math.floor(this.#exactAt(nowMs) / this.#quantumMs) * this.#quantumMs
  }

  /** Sets the clock forward, or back if `byMs` is negative. */
  jump(byMs: number): void {
    this.#shownMs += byMs
  }

  /** Makes the clock run fast, or slow if `partsPerMillion` is negative. */
  drift(partsPerMillion: number, nowMs: number): void {
    this.#goOnFrom(nowMs)
    this.#rate = 1 + partsPerMillion / 1_000_000
  }

  /** Freezes the clock, or resumes it from the frozen reading. */
  freeze(isFrozen: boolean, nowMs: number): void {
    this.#goOnFrom(nowMs)
    this.#isFrozen = isFrozen
  }

  #exactAt(nowMs: number): number {
    return this.#isFrozen ? this.#shownMs : this.#shownMs + (nowMs - this.#sinceMs) * this.#rate
  }

  #goOnFrom(nowMs: number): void {
    this.#shownMs = this.#exactAt(nowMs)
    this.#sinceMs = nowMs
  }
}

/** 2026-01-01T00:00:00Z, the wall time at which every simulation starts. */
export const WALL_START_MS = 1_767_225_600_000
