import type { TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { Environment } from '../environment.ts'

/** Paces one sequence of recovery steps. After `stop`, the sequence never continues past its next pause. */
export class Pacer {
  readonly #env: Environment
  #timer: TimerTask | undefined
  #isStopped = false

  constructor(env: Environment) {
    this.#env = env
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#timer = timerTask(resolve)
      if (!this.#isStopped) this.#env.timers.start(this.#timer, ms)
    })
  }

  /** Processes `items` in slices of `TURN_MS`, so that a large store does not block the event loop. */
  async forEachYielding<T>(items: Iterable<T>, act: (item: T) => void): Promise<void> {
    let startedAt = this.#env.now()
    for (const item of items) {
      if (this.#isStopped || this.#env.now() - startedAt >= TURN_MS) {
        await this.pause(0)
        startedAt = this.#env.now()
      }
      act(item)
    }
  }

  /** Calls `read` once a second until it succeeds, or `mayRetry` returns false. */
  async retry<T>(
    read: () => Promise<T>,
    mayRetry: (error: unknown, attempt: number) => boolean,
  ): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await read()
      } catch (error) {
        if (!mayRetry(error, attempt)) throw error
      }
      await this.pause(RETRY_MS)
    }
  }

  stop(): void {
    this.#isStopped = true
    if (this.#timer !== undefined) this.#env.timers.cancel(this.#timer)
  }
}

export const RETRY_MS = 1_000
const TURN_MS = 10
