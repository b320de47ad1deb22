import type { Operation, Prepare, Step } from './operation.ts'

/** Nanoseconds for one operation. */
export interface Cost {
  readonly cpuNs: number
  /** Includes waiting, and so the work of a database server. */
  readonly elapsedNs: number
}

export interface Timed {
  readonly name: string
  readonly job: Operation<unknown>['job']
  readonly sizes: readonly number[]
  readonly costs: readonly Cost[]
  readonly baseline: string
  /** At the same sizes. */
  readonly baselineCosts: readonly Cost[]
}

export interface Effort {
  readonly factors: readonly number[]
  readonly warmUpMs: number
  readonly roundMs: number
  readonly rounds: number
}

export const FULL: Effort = { factors: [1, 10, 100], warmUpMs: 20, roundMs: 8, rounds: 3 }
export const QUICK: Effort = { factors: [1, 2], warmUpMs: 0, roundMs: 0, rounds: 1 }
/** The first warm-up of a process is longer, because it compiles the code that the rows share. */
const COLD_FACTOR = 50

/** Times the operations of one group. Each baseline is timed once for each list of sizes. */
export class Timer {
  readonly #env: unknown
  readonly #effort: Effort
  readonly #baselines = new Map<string, readonly Cost[]>()
  #isCold = true

  constructor(env: unknown, effort: Effort) {
    this.#env = env
    this.#effort = effort
  }

  async time({ name, job, size, baseline, prepare }: Operation<unknown>): Promise<Timed> {
    const sizes = this.#effort.factors.map((factor) => factor * size)
    const costs = await this.#costs(prepare, sizes)
    const key = `${baseline.name} ${size}`
    const baselineCosts = this.#baselines.get(key) ?? (await this.#costs(baseline.prepare, sizes))
    this.#baselines.set(key, baselineCosts)
    return { name, job, sizes, costs, baseline: baseline.name, baselineCosts }
  }

  async #costs(prepare: Prepare<unknown>, sizes: readonly number[]): Promise<Cost[]> {
    const { warmUpMs, roundMs, rounds } = this.#effort
    const costs: Cost[] = []
    // The smallest size runs last and warmest, so that the compiler's progress cannot hide growth.
    for (const size of sizes.toReversed()) {
      await using scope = new AsyncDisposableStack()
      const round = roundsOf(await prepare(size, scope, this.#env))
      await round(warmUpMs * (this.#isCold ? COLD_FACTOR : 1))
      this.#isCold = false
      const measured: Cost[] = []
      while (measured.length < rounds) measured.push(await round(roundMs))
      costs.unshift({
        cpuNs: Math.min(...measured.map(({ cpuNs }) => cpuNs)),
        elapsedNs: Math.min(...measured.map(({ elapsedNs }) => elapsedNs)),
      })
    }
    return costs
  }
}

/** Returns a function that repeats `step` until it has used `ms` of CPU time, or ten times that has elapsed. */
function roundsOf(step: Step): (ms: number) => Promise<Cost> {
  let next = 0
  return async (ms) => {
    const [first, cpuBefore, startedAt] = [next, cpuMs(), performance.now()]
    for (;;) {
      // The batches grow, so that reading the clocks adds little to a short step.
      for (const end = next + 1 + ((next - first) >> 1); next < end; next++) {
        const result = step(next)
        if (result instanceof Promise) await result
      }
      const [cpu, elapsed] = [cpuMs() - cpuBefore, performance.now() - startedAt]
      const scale = 1e6 / (next - first)
      if (cpu >= ms || elapsed >= 10 * ms) return { cpuNs: cpu * scale, elapsedNs: elapsed * scale }
    }
  }
}

/** Returns the main thread's CPU time, which leaves out the compiler's and the collector's own threads. */
function cpuMs(): number {
  // Linux updates a running thread's figure only at a scheduler tick, or when the process's figure is read.
  process.cpuUsage()
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1_000
}
