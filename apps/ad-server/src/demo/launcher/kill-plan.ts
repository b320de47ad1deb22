import type { Random } from '../../serving/sampling/random.ts'

/**
 * Schedules the kill of a random node every few seconds. Each kill waits until all nodes have been up for a while, so
 * that outages do not overlap and the recovery is visible.
 */
export class KillPlan {
  readonly #random: Random
  readonly #everyMs: number
  readonly #calmMs: number
  #nextAt: number
  #completeSince: number | undefined
  #kills = 0

  constructor(
    random: Random,
    now: number,
    everyMs: number = KILL_EVERY_MS,
    calmMs: number = CALM_MS,
  ) {
    this.#random = random
    this.#everyMs = everyMs
    this.#calmMs = calmMs
    this.#nextAt = now + everyMs
  }

  get kills(): number {
    return this.#kills
  }

  /** Returns the node to kill now, if any. `isComplete` means that all nodes are up. */
  next(names: readonly string[], isComplete: boolean, now: number): string | undefined {
    if (!isComplete) {
      this.#completeSince = undefined
      return undefined
    }
    this.#completeSince ??= now
    if (now < this.#nextAt || now - this.#completeSince < this.#calmMs) return undefined
    this.#nextAt = now + this.#everyMs
    this.#completeSince = undefined
    this.#kills++
    return names[this.#random.below(names.length)]
  }
}

const KILL_EVERY_MS = 5_000
const CALM_MS = 2_000
