import type { TimerService, TimerTask } from '@troupe/actor'
import { PromiseRef } from '@troupe/actor/spi'
import { later } from './real-time.ts'

/** The simulated clock that `AwaitedAsks` watches. */
export interface StillTime {
  /** The clock's timers, including ask timeouts. */
  readonly timers: Pick<TimerService, 'running'>
  /** Returns a counter that changes whenever the test advances or settles the clock. */
  readonly moves: () => number
  /** Fails a stuck ask. */
  readonly end: (ask: PromiseRef) => void
  /** Reports that a replicator call made by the test is stuck. */
  readonly stuck?: () => void
  /** How long an ask may be stuck, in real milliseconds. Default 3000. */
  readonly waitMs?: number
}

/**
 * Fails asks that a test awaits while virtual time is stopped. Neither a reply nor a timeout would come, so the test
 * would hang silently.
 */
export class AwaitedAsks {
  readonly #time: StillTime
  #isLooking = false
  /**
   * The timeout timers of replicator calls that the test made. A timer is removed when its call is reported as stuck.
   */
  readonly #waits = new WeakSet<TimerTask>()

  constructor(time: StillTime) {
    this.#time = time
  }

  /** Registers each started timer. `isByTest` means that no actor is running. */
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
    // Hundreds of simulated clusters can finish during this wait, and must remain collectable.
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

/** Two checks let a process that was paused, as at a breakpoint, handle pending I/O before asks fail. */
const LOOKS = 2
const WAIT_MS = 3_000
