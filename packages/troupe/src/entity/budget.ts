import { runOutsideAsyncContext } from '@troupe/actor/spi'
import type { AppSettings } from '../api/settings.ts'
import type { EntityLoad } from '../client/node-reports.ts'
import { refusalText, TroupeError } from '../errors.ts'
import { CALL_TIMEOUT_MS } from '../client/handles.ts'
import { type Holder, type Holding, Memory } from '../record/memory.ts'
import type { Timers } from '../timers.ts'
import { Backlog } from './backlog.ts'
import type { Total } from './inbox.ts'
import { ReadQueue } from './read-queue.ts'
import { DeliveryLimit } from './work/delivery-limit.ts'

export interface Resident extends Holder {
  readonly holding: Holding
  /** The time of the last use, on the monotonic clock. */
  readonly usedAt: number
  report(now: number): EntityLoad
}

export type ShedReason = 'budget' | 'deadline' | 'hangup'

export interface Resources {
  /** The limit of V8's old generation. */
  readonly heapBytes: number
  /** Measures the old generation's usage. Simulated nodes return 0 and rely on estimates. */
  readonly heapUsed: () => number
  readonly connections: number
}

/**
 * Tracks a node's memory use: entities, caches, waiting calls and store reads.
 *
 * It passivates idle entities to make room, and decides when to refuse new calls.
 */
export class Budget {
  readonly memory: Memory
  readonly waitingBytesMax: number
  readonly waiting: Total = { calls: 0, firsts: 0, bytes: 0 }
  /** Tracks queueing delay across the node's entities. Delay builds up when CPU is short or the store is slow. */
  readonly backlog: Backlog = new Backlog()
  readonly reads: ReadQueue
  readonly deliveries: DeliveryLimit
  /** The memory of the entities with subscribers, which cannot be passivated. */
  subscribedBytes = 0
  readonly shed: Record<ShedReason, number> = { budget: 0, deadline: 0, hangup: 0 }
  readonly #timers: Timers
  readonly #resources: Resources
  /** Whether the app set `waitingBytesMax`. An explicit limit applies even while the heap has room. */
  readonly #isWaitingCapped: boolean
  #isSweeping = false
  /** The memory of the entities that were released and have not stopped yet. */
  #passivatingBytes = 0
  #loadsPause: { readonly ended: Promise<void>; readonly end: () => void } | undefined

  constructor(timers: Timers, resources: Resources, settings: AppSettings = {}) {
    const { heapBytes, connections } = resources
    this.#resources = resources
    this.#isWaitingCapped = settings.waitingBytesMax !== undefined
    this.#timers = timers
    this.memory = new Memory(settings.memoryBytesMax ?? Math.floor(0.4 * heapBytes))
    this.waitingBytesMax = settings.waitingBytesMax ?? Math.floor(heapBytes / 8)
    this.reads = new ReadQueue(Math.ceil(connections / 2))
    this.deliveries = new DeliveryLimit(0.75 * this.waitingBytesMax)
  }

  get isFull(): boolean {
    return this.#use >= 1
  }

  /**
   * Decides whether to refuse a request for lack of memory. If the request adds to a backlog, it is refused once the
   * budget is full. Other requests are refused only once use reaches `REFUSES_ALL` times the budget, and then only if
   * the heap is running out or the app set `waitingBytesMax`.
   */
  refuses(addsToBacklog: boolean): boolean {
    if (addsToBacklog) return this.isFull
    return this.#use >= REFUSES_ALL && (this.#isWaitingCapped || this.#isHeapShort())
  }

  /** Checks whether an entity's unanswered calls are old or large enough to count as a backlog. */
  isBacklog(bytes: number, waitedMs: number): boolean {
    return waitedMs >= BACKLOG_MS || bytes >= this.waitingBytesMax / 16
  }

  refusesSubscription(): boolean {
    const { heapBytes, heapUsed } = this.#resources
    if (this.subscribedBytes >= this.memory.bytesMax) return this.#isHeapShort()
    // Also measure the heap, because estimates omit the copies of state that are kept for subscribers.
    return this.subscribedBytes >= heapBytes / 3 && heapUsed() >= NEARLY_FULL * heapBytes
  }

  admit(): void {
    if (!this.refuses(false)) return
    this.shed.budget++
    throw overloaded(NODE_FULL)
  }

  use(entity: Resident, hasState: boolean, bytes: number): void {
    this.memory.lent = Math.max(this.waiting.bytes - this.waitingBytesMax, 0)
    this.memory.use(entity.holding, hasState ? 'Stored' : 'Empty', bytes)
    if (hasState || this.#isSweeping) return
    this.#isSweeping = true
    void runOutsideAsyncContext(() => this.#sweep())
  }

  countPassivating(bytes: number): void {
    this.#passivatingBytes += bytes
    if (!this.#isPassivationBehind) this.#loadsPause?.end()
  }

  /**
   * Returns a promise to await before loading an entity, if evicted entities still hold too much memory. Without this
   * pause, queries and subscriptions could fill the heap, because their loads bypass the mailbox.
   */
  roomForLoad(): Promise<void> | undefined {
    if (this.#loadsPause === undefined && this.#isPassivationBehind) {
      let resolve: () => void
      const ended = new Promise<void>((each) => (resolve = each))
      const end = (): void => {
        cancel()
        this.#loadsPause = undefined
        resolve()
      }
      const cancel = this.#timers.after(LOADS_PAUSE_MS, end, end)
      this.#loadsPause = { ended, end }
    }
    return this.#loadsPause?.ended
  }

  /** Runs a store read, queued fairly by `user`. Reads without a user share one queue. */
  async read<T>(user: string | undefined, read: () => Promise<T>): Promise<T> {
    this.waiting.bytes += READ_BYTES
    try {
      await this.#turnOf(user ?? '')
      return await read().finally(() => this.reads.finished())
    } finally {
      this.waiting.bytes -= READ_BYTES
    }
  }

  loads(): { busiest: EntityLoad[]; longestQueues: EntityLoad[] } {
    const now = this.#timers.elapsed()
    const loads: EntityLoad[] = []
    for (const kind of ['Stored', 'Empty'] as const) {
      let count = 0
      for (const entity of this.memory.holders(kind) as Iterable<Resident>) {
        if (++count > REPORTED_MAX) break
        loads.push(entity.report(now))
      }
    }
    const top = (figure: 'callsPerSecond' | 'waitingCalls'): EntityLoad[] =>
      loads
        .filter((each) => each[figure] > 0)
        .sort((a, b) => b[figure] - a[figure])
        .slice(0, 5)
    return { busiest: top('callsPerSecond'), longestQueues: top('waitingCalls') }
  }

  get #isPassivationBehind(): boolean {
    return this.#passivatingBytes > this.#resources.heapBytes / 32
  }

  /**
   * The used fraction of `waitingBytesMax`, or 0 if no call or read is waiting. If entities and caches exceed
   * `MEMORY_SLACK * memoryBytesMax`, the excess also counts.
   */
  get #use(): number {
    const { waiting, memory } = this
    if (waiting.bytes === 0) return 0
    const excess = Math.max(memory.bytes - MEMORY_SLACK * memory.bytesMax, 0)
    return (waiting.bytes + excess) / this.waitingBytesMax
  }

  /**
   * Checks whether the heap is running out, by estimate or by measurement. Estimates omit the app's own allocations,
   * and measurements omit the young generation.
   */
  #isHeapShort(): boolean {
    const { heapBytes, heapUsed } = this.#resources
    const estimate = this.memory.bytes + this.waiting.bytes
    return estimate >= SHORT_ESTIMATED * heapBytes || heapUsed() >= SHORT_MEASURED * heapBytes
  }

  #turnOf(user: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const expire = (): void => {
        withdraw()
        const message = `the read did not get a connection within ${CALL_TIMEOUT_MS} ms, because too many others are waiting; try again`
        reject(new TroupeError('STORE_UNAVAILABLE', message))
      }
      const cancel = this.#timers.after(CALL_TIMEOUT_MS, expire)
      const withdraw = this.reads.add(user, () => {
        cancel()
        resolve()
      })
    })
  }

  async #sweep(): Promise<void> {
    for (let hasMore = true; hasMore && !this.#timers.isStopped;) {
      await this.#timers.idle(EMPTY_MS)
      const before = this.#timers.elapsed() - EMPTY_MS
      hasMore = false
      for (const entity of Array.from(this.memory.holders('Empty')) as Resident[]) {
        if (entity.usedAt <= before && entity.release()) this.memory.free(entity.holding)
        else hasMore = true
      }
    }
    this.#isSweeping = false
  }
}

export function overloaded(reason: string): TroupeError {
  return new TroupeError('OVERLOADED', refusalText(reason))
}

export const NODE_FULL = 'too many calls are waiting on the node'
const REFUSES_ALL = 1.25
/** These three thresholds are fractions of the heap limit. */
const SHORT_ESTIMATED = 0.55
const SHORT_MEASURED = 0.75
const NEARLY_FULL = 0.85
const LOADS_PAUSE_MS = 1_000
const BACKLOG_MS = 1_000
const MEMORY_SLACK = 1.25
const READ_BYTES = 1_024
/** How often to passivate entities that have no stored state and have been idle for at least this long. */
const EMPTY_MS = 3_000
/** A load report compares only this many of the most recently used entities, so that it takes a few milliseconds. */
const REPORTED_MAX = 10_000
