import { runOutsideAsyncContext } from '@troupe/actor/spi'

export interface BatcherOptions<Item, Result> {
  /** Returns one result for each item, in order. A result that is a promise does not hold up the next batch. */
  readonly run: (items: readonly Item[]) => Promise<readonly (Result | Promise<Result>)[]>
  /** Maximum number of batches in flight. */
  readonly batchesMax: number
  /** Calls back at the end of this turn of the event loop. */
  readonly soon: (flush: () => void) => void
  /**
   * Schedules `flush` after a short delay, and returns a cancel function. If set, a partial batch waits up to that long
   * for batches in flight, and collects more items.
   */
  readonly linger?: (flush: () => void) => () => void
  readonly now: () => number
  /** Returns how long an item may wait. While the store is busy, older items are rejected without being sent. */
  readonly timeoutMs: () => number
}

/**
 * Group commit: batches the items that arrive in one event loop turn or while the store is busy, up to `ITEMS_MAX` and
 * `BYTES_MAX` per batch.
 */
export class Batcher<Item, Result> {
  readonly #options: BatcherOptions<Item, Result>
  readonly #waiting: Batch<Item, Result>[] = []
  readonly #running = new Set<Promise<void>>()
  #isScheduled = false
  #cancelLinger: (() => void) | undefined
  /** Whether the last flush left items waiting. */
  #hasBacklog = false

  constructor(options: BatcherOptions<Item, Result>) {
    this.#options = options
  }

  add(item: Item, bytes: number): Promise<Result> {
    const { now, timeoutMs, linger } = this.#options
    let batch = this.#waiting.at(-1)
    if (
      batch === undefined ||
      batch.calls.length === ITEMS_MAX ||
      batch.bytes + bytes > BYTES_MAX
    ) {
      batch = { calls: [], bytes: 0 }
      this.#waiting.push(batch)
    }
    batch.bytes += bytes
    this.#schedule()
    return new Promise((resolve, reject) => {
      batch.calls.push({ item, expiresAt: now() + timeoutMs(), resolve, reject })
      // Flush early, so the store works while this turn fills the next batch. Otherwise callers that await replies all
      // share one batch, and the node and database idle alternately.
      const startsEarly = linger !== undefined && this.#running.size === 0
      if (batch.calls.length === ITEMS_MAX || (startsEarly && batch.calls.length === EARLY_ITEMS))
        runOutsideAsyncContext(() => this.#flush())
    })
  }

  /** Resolves when no batch is waiting or in flight. */
  async drain(): Promise<void> {
    for (this.#flush(); this.#running.size > 0; this.#flush()) await Promise.all(this.#running)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#options.soon(() => {
      this.#isScheduled = false
      const { linger, batchesMax } = this.#options
      const { size } = this.#running
      if (linger === undefined || size === 0 || size === batchesMax || this.#waiting.length !== 1)
        this.#flush()
      else this.#cancelLinger ??= linger(() => this.#flush())
    })
  }

  #flush(): void {
    this.#cancelLinger?.()
    this.#cancelLinger = undefined
    // Expire items only if the store is busy. Otherwise their age comes from a process pause, such as a breakpoint.
    if (this.#hasBacklog || this.#running.size === this.#options.batchesMax) this.#expire()
    for (const { calls } of this.#waiting.splice(
      0,
      this.#options.batchesMax - this.#running.size,
    )) {
      const running = this.#run(calls).then(() => {
        this.#running.delete(running)
        if (this.#waiting.length > 0) this.#schedule()
      })
      this.#running.add(running)
    }
    this.#hasBacklog = this.#waiting.length > 0
  }

  /** Rejects expired items, which bounds the queue while the store stalls. */
  #expire(): void {
    const now = this.#options.now()
    for (let batch = this.#waiting[0]; batch !== undefined; batch = this.#waiting[0]) {
      while ((batch.calls[0]?.expiresAt ?? Infinity) <= now) {
        batch.calls
          .shift()
          ?.reject(
            new Error(
              'the store was busy for longer than callTimeoutMs, so the call was not sent; check its load',
            ),
          )
      }
      if (batch.calls.length > 0) return
      this.#waiting.shift()
    }
  }

  async #run(calls: readonly Call<Item, Result>[]): Promise<void> {
    try {
      const results = await this.#options.run(calls.map(({ item }) => item))
      calls.forEach(({ resolve }, i) => resolve(results[i] as Result))
    } catch (error) {
      if (error instanceof Error) batchFailures.set(error, false)
      for (const { reject } of calls) reject(error)
    }
  }
}

/** Returns whether this batch error was passed here before, so that the circuit breaker counts a failed batch once. */
export function isRepeatedFailure(error: unknown): boolean {
  const wasSeen = batchFailures.get(error as Error)
  if (wasSeen === false) batchFailures.set(error as Error, true)
  return wasSeen === true
}

const batchFailures = new WeakMap<Error, boolean>()

interface Batch<Item, Result> {
  readonly calls: Call<Item, Result>[]
  bytes: number
}

interface Call<Item, Result> {
  readonly item: Item
  readonly expiresAt: number
  readonly resolve: (result: Result | Promise<Result>) => void
  readonly reject: (error: unknown) => void
}

const ITEMS_MAX = 256
const EARLY_ITEMS = 32
const BYTES_MAX = 4 * 1_024 * 1_024
