import type { ActorSystem, Platform, TimerTask } from '@troupe/actor'
import { detached, timerTask } from '@troupe/actor/spi'

/** Clocks and timers for code outside of actors. No timer outlives the system. */
export class Timers {
  readonly #platform: Platform
  /** Each with what to do if the system terminates first. */
  readonly #running = new Map<TimerTask, (() => void) | undefined>()
  #isStopped = false
  /** When stored work began in this turn of the event loop, and the end of that turn. */
  #slice: { readonly startedAt: number; readonly end: Promise<void> } | undefined
  #paced: Promise<void> = Promise.resolve()

  constructor(system: ActorSystem) {
    this.#platform = system.platform
    void system.whenTerminated.then(() => {
      this.#isStopped = true
      for (const [task, onStop] of this.#running) {
        this.#platform.timers.cancel(task)
        onStop?.()
      }
    })
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** The wall clock, in whole milliseconds. */
  now(): number {
    return Math.floor(this.#platform.clock.wallMs())
  }

  /** The monotonic clock. */
  elapsed(): number {
    return this.#platform.clock.monotonicMs()
  }

  /** Returns the function that cancels the timer. */
  after(
    delayMs: number,
    callback: () => void,
    onStop?: () => void,
    whenSkipped?: TimerTask['whenSkipped'],
  ): () => void {
    const fire = (): void => {
      this.#running.delete(task)
      callback()
    }
    const task = timerTask(fire, whenSkipped)
    if (!this.#isStopped) {
      this.#running.set(task, onStop)
      this.#platform.timers.start(task, delayMs)
    }
    return () => {
      this.#running.delete(task)
      this.#platform.timers.cancel(task)
    }
  }

  /** Whether stored work has had its share of this turn of the event loop. If so, await `yield` and ask again. */
  mustYield(): boolean {
    const startedAt = this.elapsed()
    if (this.#slice !== undefined) return startedAt - this.#slice.startedAt > SLICE_MS
    const end = detached(() => this.#endSlice(startedAt))
    this.#slice = { startedAt, end }
    return false
  }

  /** After a full slice I/O gets further turns of the event loop, because Node.js accepts one connection in each. */
  async #endSlice(startedAt: number): Promise<void> {
    await this.sleep(0)
    const now = this.elapsed()
    const until = now - startedAt > SLICE_MS ? now + SLICE_MS : now
    for (let polls = 0; polls < POLLS_MAX && this.elapsed() < until; polls++)
      await new Promise<void>((resolve) => this.#platform.executor.afterIo(resolve))
    this.#slice = undefined
  }

  async yield(): Promise<void> {
    await this.#slice?.end
  }

  /**
   * Await it before work that may follow other such work without any I/O, such as reads of a folder in a loop. Callers
   * go on one at a time, and only while this turn of the event loop has time left.
   */
  pace(): Promise<void> {
    const turn = this.#paced.then(async () => {
      while (this.mustYield() && !this.#isStopped) await this.yield()
    })
    // The next caller's turn comes after this caller's continuation.
    this.#paced = turn.then(() => {})
    return turn
  }

  /** The pause of a polling loop, which a test that skips idle time may lengthen. */
  idle(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.after(delayMs, resolve, resolve, 'FireOnce'))
  }

  /** Resolves early when the system terminates or `signal` aborts. */
  sleep(delayMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#isStopped || signal?.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        signal?.removeEventListener('abort', wake)
        resolve()
      }
      const cancel = this.after(delayMs, wake, wake)
      signal?.addEventListener('abort', wake)
    })
  }
}

const SLICE_MS = 10
const POLLS_MAX = 40
