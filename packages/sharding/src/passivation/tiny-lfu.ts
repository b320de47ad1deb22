import { FrequencySketch } from './frequency-sketch.ts'
import type { PassivationStrategy } from './passivation-strategy.ts'
import { type HasWork, findIdleVictim, RecencyList, type LruEntry } from './recency-list.ts'

/**
 * Passivates entities with few recent messages, with some room reserved for new entities.
 *
 * New entities enter an LRU window, which overflows into the probation segment. Another use promotes an entity from
 * there to the protected segment. At capacity, the entity leaving the window competes with one of the least recently
 * used on probation (or, if there is none, in the protected segment), preferably an idle one. If just one has pending
 * work, it stays; otherwise the more frequently used one does, so a scan cannot displace popular entities. Hill
 * climbing continuously adapts the window's size to the workload.
 *
 * Source: W-TinyLFU (Einziger, Friedman, Manes, 2017) with hill climbing (Einziger, Eytan, Friedman, Manes, 2018).
 */
export class TinyLfu implements PassivationStrategy {
  readonly #entitiesMax: number
  readonly #sketch: FrequencySketch
  readonly #window = new RecencyList()
  readonly #probation = new RecencyList()
  readonly #protected = new RecencyList()
  #windowMax: number
  readonly #windowTuner: HillClimber

  constructor(max: number) {
    this.#entitiesMax = max
    this.#sketch = new FrequencySketch(max)
    this.#windowMax = Math.max(1, Math.round(max * WINDOW_SHARE))
    this.#windowTuner = new HillClimber(max)
  }

  add(entry: LruEntry, hasWork?: HasWork): LruEntry | undefined {
    this.#recordAccess(entry, false)
    this.#window.moveToNewest(entry)
    const newcomer = this.#window.size > this.#windowMax ? this.#window.oldest : undefined
    if (newcomer !== undefined) this.#probation.moveToNewest(newcomer)
    if (this.#window.size + this.#probation.size + this.#protected.size <= this.#entitiesMax) {
      return undefined
    }
    const victim = this.#pickVictim(newcomer, hasWork)
    if (victim !== undefined) this.remove(victim)
    return victim
  }

  #pickVictim(newcomer: LruEntry | undefined, hasWork?: HasWork): LruEntry | undefined {
    const { oldest } = this.#probation
    const first = (oldest === newcomer ? undefined : oldest) ?? this.#protected.oldest
    const quiet = findIdleVictim(first, 'newer', newcomer, hasWork)
    // The entity just added to the window is never a candidate, because its first message is still unhandled.
    if (newcomer === undefined || quiet === undefined) return quiet ?? newcomer
    if (hasWork && hasWork(newcomer) !== hasWork(quiet)) return hasWork(quiet) ? newcomer : quiet
    return this.#frequency(newcomer) > this.#frequency(quiet) ? quiet : newcomer
  }

  touch(entry: LruEntry): void {
    this.#recordAccess(entry, true)
    if (entry.list === this.#window) this.#window.moveToNewest(entry)
    else this.#protected.moveToNewest(entry)
    const seats = (this.#entitiesMax - this.#windowMax) * PROTECTED_SHARE
    const { size, oldest } = this.#protected
    if (size > seats && oldest !== undefined) this.#probation.moveToNewest(oldest)
  }

  remove(entry: LruEntry): void {
    entry.list?.remove(entry)
  }

  #recordAccess(entry: LruEntry, isHit: boolean): void {
    this.#sketch.increment(entry.hash)
    const step = this.#windowTuner.recordAccess(isHit)
    if (step === 0) return
    const largest = Math.floor(this.#entitiesMax * WINDOW_SHARE_MAX)
    this.#windowMax = Math.max(1, Math.min(largest, this.#windowMax + step))
  }

  #frequency({ hash }: LruEntry): number {
    return this.#sketch.estimate(hash)
  }
}

/** Tunes the window's size, by stepping in one direction as long as the hit rate improves. */
class HillClimber {
  readonly #entitiesMax: number
  #hits = 0
  #accesses = 0
  #lastHitRate = 0
  #step: number

  constructor(max: number) {
    this.#entitiesMax = max
    this.#step = max * STEP_SHARE
  }

  /** Records a hit or miss. Returns the change in window size, usually 0. */
  recordAccess(isHit: boolean): number {
    if (isHit) this.#hits++
    if (++this.#accesses < this.#entitiesMax * SAMPLES) return 0
    const rate = this.#hits / this.#accesses
    const change = rate - this.#lastHitRate
    this.#hits = this.#accesses = 0
    this.#lastHitRate = rate
    const direction = change >= 0 ? Math.sign(this.#step) : -Math.sign(this.#step)
    // A large change in hit rate indicates a new workload, so restart with large steps.
    const size =
      Math.abs(change) >= RESTART_CHANGE ? this.#entitiesMax * STEP_SHARE : Math.abs(this.#step)
    this.#step = direction * size * STEP_DECAY
    return Math.round(this.#step)
  }
}

/** The window's initial share of the capacity. */
const WINDOW_SHARE = 0.01
const WINDOW_SHARE_MAX = 0.8
/** The protected segment's share of the capacity outside the window. */
const PROTECTED_SHARE = 0.8
/** Messages between two window adjustments, per unit of capacity. */
const SAMPLES = 10
const STEP_SHARE = 0.0625
const STEP_DECAY = 0.98
const RESTART_CHANGE = 0.05
