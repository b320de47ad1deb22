import { outOfRange } from '@troupe/actor/spi'

/**
 * The wall clock of one machine, as a function of the true time: it may drift, jump, and stand still,
 * and it shows whole milliseconds, or only every fifteenth. The monotonic clock does none of that.
 */
export class WallClock {
  readonly #quantumMs: number
  /** What it showed at `#sinceMs`, and goes on from. */
  #shownMs: number
  #sinceMs = 0
  /** Milliseconds it goes on in one true millisecond; 0 while it is frozen. */
  #rate = 1
  #isFrozen = false

  /** `startMs`: what it shows when the world begins. `quantumMs`: it shows multiples of this only. */
  constructor(startMs: number, quantumMs = 1) {
    if (!(quantumMs > 0)) {
      throw outOfRange(`wallQuantumMs must be > 0, got ${quantumMs}`)
    }
    this.#shownMs = startMs
    this.#quantumMs = quantumMs
  }

  /** What it shows at the true time `nowMs`. */
  at(nowMs: number): number {
    return Math.floor(this.#exactAt(nowMs) / this.#quantumMs) * this.#quantumMs
  }

  /** Sets it forward, or back with a negative number. */
  jump(byMs: number): void {
    this.#shownMs += byMs
  }

  /** From now on it is fast by so many parts of a million, or slow with a negative number. */
  drift(partsPerMillion: number, nowMs: number): void {
    this.#goOnFrom(nowMs)
    this.#rate = 1 + partsPerMillion / 1_000_000
  }

  /** It stands still, until it is told to go on from what it shows. */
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
