import type { ActorSystem } from 'troupe/actor'

interface Job {
  readonly name: string
  readonly run: () => Promise<unknown>
  isRunning: boolean
  /** The monotonic time before which the job's failures are not logged. */
  quietUntil: number
}

/** Background jobs that are repeated until the node shuts down. No job waits for another. */
export class RepeatingJobs {
  readonly #system: ActorSystem
  readonly #jobs: Job[] = []

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** Adds a job. `name` completes the warning "cannot … now". */
  add(name: string, run: () => Promise<unknown>): void {
    this.#jobs.push({ name, run, isRunning: false, quietUntil: -Infinity })
  }

  /** Starts each job that is not running. */
  startIdle(): void {
    for (const job of this.#jobs) {
      if (job.isRunning || this.#system.coordinatedShutdown.reason) continue
      job.isRunning = true
      void job
        .run()
        .catch((err: unknown) => this.#warn(job, err))
        .finally(() => (job.isRunning = false))
    }
  }

  /** Logs at most one failure a minute for each job. */
  #warn(job: Job, err: unknown): void {
    const { log, platform, coordinatedShutdown } = this.#system
    const now = platform.clock.monotonicMs()
    if (now < job.quietUntil || coordinatedShutdown.reason) return
    job.quietUntil = now + 60_000
    log.warn({ err }, `cannot ${job.name} now; the node serves and retries`)
  }
}
