import type { ActorSystem, Platform, TimerTask } from '@troupe/actor'
import {
  addAbortListener,
  runOutsideAsyncContext,
  removeAbortListener,
  timerTask,
} from '@troupe/actor/spi'

/** Clocks and timers for code outside of actors. No timer outlives the system. */
export class Timers {
  readonly #platform: Platform
  /** The running timers, each with the callback to run if the system terminates first. */
  readonly #running = new Map<TimerTask, (() => void) | undefined>()
  #isStopped = false
  /** The current time slice for background work: its start, and a promise for its end. */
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

  /** Returns the time on the wall clock, in whole milliseconds. */
  now(): number {
    return Math.floor(this.#platform.clock.wallMs())
  }

  /** Returns the time on the monotonic clock, in milliseconds. */
  elapsed(): number {
    return this.#platform.clock.monotonicMs()
  }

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

  /** Awaits a call of the store, but rejects after `timeoutMs`, or when the system terminates. */
  within<T>(timeoutMs: number, call: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const stop = (): void => reject(new Error('the node has stopped'))
      const cancel = this.after(
        timeoutMs,
        () => reject(new Error(`the store did not respond within ${timeoutMs} ms`)),
        stop,
      )
      call.finally(cancel).then(resolve, reject)
    })
  }

  /** Returns whether background work has used up its time slice. If so, await `yield` and check again. */
  mustYield(): boolean {
    const startedAt = this.elapsed()
    if (this.#slice !== undefined) return startedAt - this.#slice.startedAt > SLICE_MS
    const end = runOutsideAsyncContext(() => this.#endSlice(startedAt))
    this.#slice = { startedAt, end }
    return false
  }

  /**
   * Ends the time slice. If the slice was used up, first waits extra event loop turns for I/O, because Node.js accepts
   * only one connection per turn.
   */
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
   * Waits while the time slice is used up, so that work without I/O, such as repeated reads of a folder store, cannot
   * starve the event loop. Callers resume one at a time.
   */
  pace(): Promise<void> {
    const turn = this.#paced.then(async () => {
      while (this.mustYield() && !this.#isStopped) await this.yield()
    })
    // The extra `then` lets this caller resume before the next one checks the time.
    this.#paced = turn.then(() => {})
    return turn
  }

  /** Sleeps between polls. A test that skips idle time may lengthen the sleep. */
  idle(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.after(delayMs, resolve, resolve, 'FireOnce'))
  }

  /** Sleeps for `delayMs`, or until the system terminates or `signal` aborts. */
  sleep(delayMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#isStopped || signal?.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        removeAbortListener(signal, wake)
        resolve()
      }
      const cancel = this.after(delayMs, wake, wake)
      addAbortListener(signal, wake)
    })
  }
}

const SLICE_MS = 10
const POLLS_MAX = 40
