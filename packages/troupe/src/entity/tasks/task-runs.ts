import type { Timers } from '../../timers.ts'

interface Run {
  /** It was aborted or has finished, and can no longer commit. */
  readonly hasEnded: boolean
}

/** The attempts on one node whose code has not returned yet. A node that stops waits for them. */
export class TaskRuns {
  readonly #runs = new Set<Run>()
  readonly #timers: Timers

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Returns the function to call when the code has returned, or has been given up. */
  add(run: Run): () => void {
    this.#runs.add(run)
    return () => void this.#runs.delete(run)
  }

  /** Resolves when no attempt can commit any more, or after `timeoutMs`. */
  whenFinished(timeoutMs: number): Promise<void> {
    return this.#whenNone(({ hasEnded }) => !hasEnded, timeoutMs)
  }

  /** Resolves when the code of each aborted attempt has returned or used up its grace time. */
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

/** How long the code of an attempt may go on using its dependencies after a stopping node has aborted it. */
export const STOP_GRACE_MS = 10_000
const POLL_MS = 20
