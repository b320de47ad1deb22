import { FrequencySketch } from './frequency-sketch.ts'
import type { PassivationStrategy } from './passivation-strategy.ts'
import { type HasWork, preferIdle, RecencyList, type Slot } from './recency-list.ts'

/**
 * Who got the fewest messages lately goes first, with some room for newcomers.
 *
 * Intuition: a club with a waiting room. Whoever is new sits there; who has been there the longest when it
 * is full may go in only if it is asked for more often than the member that has been quiet the longest. So
 * a crowd that passes through once does not drive out the regulars. Members that were asked for again have
 * the better seats, and are not compared before the others. How large the waiting room should be depends on
 * how fast tastes change: it is tried out all the time, by making it larger or smaller and keeping to what
 * has helped.
 *
 * Source: W-TinyLFU (Einziger, Friedman, Manes, 2017) with hill climbing (Einziger, Eytan, Friedman,
 * Manes, 2018).
 */
export class TinyLfu implements PassivationStrategy {
  readonly #max: number
  readonly #sketch: FrequencySketch
  readonly #window = new RecencyList()
  readonly #probation = new RecencyList()
  readonly #protected = new RecencyList()
  #windowMax: number
  readonly #climber: HillClimber

  constructor(max: number) {
    this.#max = max
    this.#sketch = new FrequencySketch(max)
    this.#windowMax = Math.max(1, Math.round(max * WINDOW_SHARE))
    this.#climber = new HillClimber(max)
  }

  add(slot: Slot, hasWork?: HasWork): Slot | undefined {
    this.#count(slot, false)
    this.#window.use(slot)
    const newcomer = this.#window.size > this.#windowMax ? this.#window.oldest : undefined
    if (newcomer !== undefined) this.#probation.use(newcomer)
    if (this.#window.size + this.#probation.size + this.#protected.size <= this.#max) {
      return undefined
    }
    const loser = this.#loser(newcomer, hasWork)
    if (loser !== undefined) this.remove(loser)
    return loser
  }

  #loser(newcomer: Slot | undefined, hasWork: HasWork | undefined): Slot | undefined {
    const { oldest } = this.#probation
    const first = (oldest === newcomer ? undefined : oldest) ?? this.#protected.oldest
    const quiet = preferIdle(first, 'newer', newcomer, hasWork)
    // Who has only just come in is never compared: its first message is still to be handled.
    if (newcomer === undefined || quiet === undefined) return quiet ?? newcomer
    if (hasWork && hasWork(newcomer) !== hasWork(quiet)) return hasWork(quiet) ? newcomer : quiet
    return this.#frequency(newcomer) > this.#frequency(quiet) ? quiet : newcomer
  }

  use(slot: Slot): void {
    this.#count(slot, true)
    if (slot.list === this.#window) this.#window.use(slot)
    else this.#protected.use(slot)
    const seats = (this.#max - this.#windowMax) * PROTECTED_SHARE
    const { size, oldest } = this.#protected
    if (size > seats && oldest !== undefined) this.#probation.use(oldest)
  }

  remove(slot: Slot): void {
    slot.list?.remove(slot)
  }

  #count(slot: Slot, isHit: boolean): void {
    this.#sketch.count(slot.hash)
    const step = this.#climber.count(isHit)
    if (step === 0) return
    const largest = Math.floor(this.#max * WINDOW_SHARE_MAX)
    this.#windowMax = Math.max(1, Math.min(largest, this.#windowMax + step))
  }

  #frequency({ hash }: Slot): number {
    return this.#sketch.estimate(hash)
  }
}

/** Finds the better size by trying: goes on in a direction as long as more messages find their entity running. */
class HillClimber {
  readonly #max: number
  #hits = 0
  #count = 0
  #lastRate = 0
  #step: number

  constructor(max: number) {
    this.#max = max
    this.#step = max * STEP_SHARE
  }

  /** By how much the size should change now; mostly 0. */
  count(isHit: boolean): number {
    if (isHit) this.#hits++
    if (++this.#count < this.#max * SAMPLES) return 0
    const rate = this.#hits / this.#count
    const change = rate - this.#lastRate
    this.#hits = this.#count = 0
    this.#lastRate = rate
    const direction = change >= 0 ? Math.sign(this.#step) : -Math.sign(this.#step)
    // Another load has begun: look around in large steps again.
    const size = Math.abs(change) >= RESTART_CHANGE ? this.#max * STEP_SHARE : Math.abs(this.#step)
    this.#step = direction * size * STEP_DECAY
    return Math.round(this.#step)
  }
}

/** The waiting room at first, and at most. */
const WINDOW_SHARE = 0.01
const WINDOW_SHARE_MAX = 0.8
/** The better seats, of those that are not in the waiting room. */
const PROTECTED_SHARE = 0.8
/** Messages between two tries, for each entity that fits. */
const SAMPLES = 10
const STEP_SHARE = 0.0625
const STEP_DECAY = 0.98
const RESTART_CHANGE = 0.05
