import type { Timers } from '../../timers.ts'

interface Run {
  readonly hasEnded: boolean
}

/** Tracks a node's running task attempts, so that shutdown can wait for them. */
export class TaskRuns {
  readonly #runs = new Set<Run>()
  readonly #timers: Timers

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Registers an attempt. Call the returned function when the attempt's code returns or is abandoned. */
  add(run: Run): () => void {
    this.#runs.add(run)
    return () => void this.#runs.delete(run)
  }

  whenFinished(timeoutMs: number): Promise<void> {
    return this.#whenNone(({ hasEnded }) => !hasEnded, timeoutMs)
  }

  /** Resolves when the code of each aborted attempt has returned, or after `STOP_GRACE_MS`. */
  whenAbortedHaveReturned(): Promise<void> {
    return this.#whenNone(({ hasEnded }) => hasEnded, STOP_GRACE_MS)
  }

  async #whenNone(isOpen: (run: Run) => boolean, timeoutMs: number): Promise<void> {
    const timers = this.#timers
    const deadline = timers.elapsed() + timeoutMs
    while ([...this.#runs].some(isOpen) && timers.elapsed() < deadline && !timers.isStopped)
      await timers.sleep(POLL_MS)
  }
}

/** The longest time that a stopping node keeps the app's `deps` open for an aborted task attempt. */
export const STOP_GRACE_MS = 10_000
const POLL_MS = 20
