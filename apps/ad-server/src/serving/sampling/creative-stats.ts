import type { CreativeCounts } from '../../shared/serve-view.ts'

/**
 * Counts each creative's impressions and clicks over the last hour.
 *
 * Each creative has a ring of 60 one-minute buckets. Old counts drop out entirely, so past performance does not mask
 * current performance.
 *
 * This node's counts are incremented locally. Other nodes' counts are stored separately, and overwritten by replicated
 * values.
 */
export class CreativeStats {
  readonly #windows = new Map<string, Window>()
  readonly #changed = new Set<Window>()

  get size(): number {
    return this.#windows.size
  }

  /** Counts an impression. This happens when the ad is chosen, without waiting for its beacon. */
  impression(creativeId: string, now: number): void {
    this.#own(creativeId, minuteOf(now), IMPRESSIONS)
  }

  /** Counts a click in the current minute, which may be later than the minute of its impression. */
  click(creativeId: string, now: number): void {
    this.#own(creativeId, minuteOf(now), CLICKS)
  }

  /**
   * Replaces the other nodes' total counts for `minute`. Ignores a minute that is before the one-hour window, or more
   * than `AHEAD_MAX` minutes ahead of `now`.
   */
  replaceOthers(creativeId: string, minute: number, counts: CreativeCounts, now: number): void {
    const window = this.#windowOf(creativeId, minuteOf(now))
    if (minute > minuteOf(now) && minute <= minuteOf(now) + AHEAD_MAX) window.advance(minute)
    const place = window.placeOf(minute)
    if (place < 0) return
    window.set(place + OTHERS + IMPRESSIONS, counts.impressions)
    window.set(place + OTHERS + CLICKS, counts.clicks)
  }

  /** Returns a creative's cluster-wide counts for the last hour. The result is updated in place, so read it at once. */
  countsOf(creativeId: string, now: number): CreativeCounts {
    const window = this.#windows.get(creativeId)
    if (window === undefined) return NONE
    window.advance(minuteOf(now))
    return window
  }

  /**
   * Returns this node's impression and click totals for each creative and five-minute period that changed since the
   * last call, so that they can be replicated.
   */
  takeChanges(): OwnMinute[] {
    const changes: OwnMinute[] = []
    for (const window of this.#changed) window.takeChanges(changes)
    this.#changed.clear()
    return changes
  }

  purge(now: number): string[] {
    const dropped: string[] = []
    for (const [creativeId, window] of this.#windows) {
      window.advance(minuteOf(now))
      if (window.impressions === 0 && window.clicks === 0) dropped.push(creativeId)
    }
    for (const creativeId of dropped) this.#windows.delete(creativeId)
    return dropped
  }

  #own(creativeId: string, minute: number, what: number): void {
    const window = this.#windowOf(creativeId, minute)
    const place = window.placeOf(minute)
    if (place < 0) return
    window.add(place + what)
    window.markChanged(minute)
    this.#changed.add(window)
  }

  #windowOf(creativeId: string, minute: number): Window {
    let window = this.#windows.get(creativeId)
    if (window === undefined) {
      this.#windows.set(creativeId, (window = new Window(creativeId, minute)))
    }
    window.advance(minute)
    return window
  }
}

/** This node's total counts for a creative in the five minutes from `minute`. A later total replaces an earlier one. */
export interface OwnMinute extends CreativeCounts {
  readonly creativeId: string
  /** Minutes since the Unix epoch. */
  readonly minute: number
}

export function minuteOf(at: number): number {
  return Math.floor(at / 60_000)
}

/** One creative's counts per minute. Invariant: `impressions` and `clicks` are the totals of the latest 60 minutes. */
class Window implements CreativeCounts {
  impressions = 0
  clicks = 0
  readonly #creativeId: string
  readonly #cells = new Uint32Array(MINUTES * CELLS)
  readonly #changed = new Set<number>()
  #newest: number

  constructor(creativeId: string, minute: number) {
    this.#creativeId = creativeId
    this.#newest = minute
  }

  /**
   * Moves the 60-minute window forward so that it ends at `minute`. If `minute` is more than an hour ahead, or at least
   * an hour behind, the window is cleared and restarts there.
   */
  advance(minute: number): void {
    if (minute === this.#newest) return
    if (minute > this.#newest + MINUTES || minute <= this.#newest - MINUTES) {
      this.#clear(minute)
      return
    }
    while (this.#newest < minute) this.#empty(++this.#newest)
  }

  /** Returns the index in `#cells` at which the minute's counts begin, or -1 if the minute is outside the window. */
  placeOf(minute: number): number {
    const isInside = minute <= this.#newest && minute > this.#newest - MINUTES
    return isInside ? (minute % MINUTES) * CELLS : -1
  }

  add(cell: number): void {
    this.set(cell, (this.#cells[cell] ?? 0) + 1)
  }

  set(cell: number, count: number): void {
    const change = count - (this.#cells[cell] ?? 0)
    this.#cells[cell] = count
    if (cell % 2 === IMPRESSIONS) this.impressions += change
    else this.clicks += change
  }

  markChanged(minute: number): void {
    this.#changed.add(minute - (minute % SHARED_MINUTES))
  }

  takeChanges(into: OwnMinute[]): void {
    for (const minute of this.#changed) {
      if (this.placeOf(minute) < 0) continue
      const sum = { creativeId: this.#creativeId, minute, impressions: 0, clicks: 0 }
      for (let each = minute; each < minute + SHARED_MINUTES && each <= this.#newest; each++) {
        sum.impressions += this.#cells[this.placeOf(each) + IMPRESSIONS] ?? 0
        sum.clicks += this.#cells[this.placeOf(each) + CLICKS] ?? 0
      }
      into.push(sum)
    }
    this.#changed.clear()
  }

  #empty(minute: number): void {
    const place = (minute % MINUTES) * CELLS
    for (let cell = place; cell < place + CELLS; cell++) this.set(cell, 0)
  }

  #clear(minute: number): void {
    this.#cells.fill(0)
    this.impressions = 0
    this.clicks = 0
    this.#newest = minute
  }
}

const MINUTES = 60
/** Counts are replicated as sums over this many minutes. A longer period means that every node stores fewer sums. */
const SHARED_MINUTES = 5
/** How many minutes another node's clock may be ahead. */
const AHEAD_MAX = 2
/** The number of counters per minute: this node's impressions and clicks, then those of the other nodes. */
const CELLS = 4
const OTHERS = 2
const IMPRESSIONS = 0
const CLICKS = 1

const NONE: CreativeCounts = { impressions: 0, clicks: 0 }
