import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

export interface LongestTurn {
  readonly ms: number
  /** The longest turn after the garbage collector's share of each is subtracted. */
  readonly withoutGcMs: number
}

/**
 * Finds the longest iteration of this process's event loop, which is how long a request can wait. It uses the main
 * thread's CPU time.
 */
export class TurnMeter {
  #turns: { ms: number; busyMs: number; from: number; to: number }[] = []
  #collections: PerformanceEntry[] = []
  #last = reading()

  constructor() {
    const observer = new PerformanceObserver((list) => this.#collections.push(...list.getEntries()))
    observer.observe({ entryTypes: ['gc'] })
    this.#turnEnded()
  }

  begin(): void {
    this.#turns = []
    this.#collections = []
    this.#last = reading()
  }

  async end(): Promise<LongestTurn> {
    // The observer reports a collection one turn later.
    await sleep(5)
    const longest = { ms: 0, withoutGcMs: 0 }
    for (const { ms, busyMs, from, to } of this.#turns) {
      const within = this.#collections.filter(
        ({ startTime }) => from <= startTime && startTime < to,
      )
      const gcMs = within.reduce((sum, { duration }) => sum + duration, 0)
      longest.ms = Math.max(longest.ms, ms)
      longest.withoutGcMs = Math.max(longest.withoutGcMs, ms * (1 - gcMs / Math.max(ms, busyMs)))
    }
    return longest
  }

  #turnEnded(): void {
    const [last, now] = [this.#last, reading()]
    const [ms, busyMs] = [now.cpuMs - last.cpuMs, now.busyMs - last.busyMs]
    if (ms > 1) this.#turns.push({ ms, busyMs, from: last.at, to: now.at })
    this.#last = now
    // Without a ref, the callback runs in every iteration, but causes none.
    setImmediate(() => this.#turnEnded()).unref()
  }
}

function reading(): { at: number; busyMs: number; cpuMs: number } {
  const at = performance.now()
  const busyMs = at - performance.nodeTiming.idleTime
  // Linux updates a thread's time only at its ticks, unless the time of the process was just read.
  process.cpuUsage()
  const { user, system } = process.threadCpuUsage()
  return { at, busyMs, cpuMs: (user + system) / 1_000 }
}
