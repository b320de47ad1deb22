import type { TimerService, TimerTask } from '@troupe/actor'
import { PromiseRef } from '@troupe/actor/spi'
import { later } from './real-time.ts'

/** The time in which asks wait. */
export interface StillTime {
  /** The timers of this time; asks are among them. */
  readonly timers: Pick<TimerService, 'running'>
  /** Another number whenever the test has moved time, or waited for it, since it was called last. */
  readonly moves: () => number
  /** Ends an ask that waits in vain. */
  readonly end: (ask: PromiseRef) => void
  /** Reports a wait of the replicator that the test has begun, and that cannot end. */
  readonly stuck?: () => void
  /** How long it may wait, in milliseconds of real time. Default 3000. */
  readonly waitMs?: number
}

/**
 * Ends the asks that a test awaits while time stands still. Neither an answer nor their timeout would ever
 * come, and the test would hang without a word.
 */
export class AwaitedAsks {
  readonly #time: StillTime
  #isLooking = false
  /** The timers of the replicator's waits that have not been reported. */
  readonly #waits = new WeakSet<TimerTask>()

  constructor(time: StillTime) {
    this.#time = time
  }

  /** To be called with each timer that is started. `isByTest`: no actor is running. */
  started(task: TimerTask, isByTest = false): void {
    if (isByTest && 'isAwaited' in task) this.#waits.add(task)
    if (this.#isLooking || !this.#isWatched(task)) return
    this.#isLooking = true
    this.#lookLater(this.#time.moves(), LOOKS)
  }

  #isWatched(task: TimerTask): boolean {
    return task instanceof PromiseRef || this.#waits.has(task)
  }

  #lookLater(before: number, looks: number): void {
    const { waitMs = WAIT_MS } = this.#time
    // Hundreds of simulated clusters are played in that time, and need not stay in memory.
    const self = new WeakRef(this)
    later(waitMs / LOOKS, () => {
      const asks = self.deref()
      if (asks !== undefined) asks.#look(before, looks - 1)
    })
  }

  #look(before: number, looksLeft: number): void {
    const { moves, timers, end, stuck } = this.#time
    const hasMoved = moves() !== before
    if (!hasMoved && looksLeft > 0) {
      this.#lookLater(before, looksLeft)
      return
    }
    this.#isLooking = false
    let isStuck = false
    for (const task of timers.running()) {
      if (!this.#isWatched(task)) continue
      if (hasMoved) this.started(task)
      else if (task instanceof PromiseRef) end(task)
      else isStuck = this.#waits.delete(task)
    }
    if (isStuck) stuck?.()
  }
}

/** After the first, who stood still, at a breakpoint or without a processor, gets what has come meanwhile. */
const LOOKS = 2
const WAIT_MS = 3_000
