import { timerTask } from '@troupe/actor/spi'
import type { Environment } from '../environment.ts'

/** Holds the calls that a starting node cannot serve yet, in their order. */
export class EarlyCalls {
  readonly #env: Environment
  readonly #waiting = new Set<Call>()
  /** The waiting calls that have no timeout. The others need no bound, like the quorums of a running node. */
  readonly #untimed = new Set<Call>()

  constructor(env: Environment) {
    this.#env = env
  }

  /** Holds `call` until it is ready. Returns false if `WAITING_MAX` calls without a timeout are waiting. */
  add(call: Call): boolean {
    if (this.#untimed.size < WAITING_MAX) {
      this.#untimed.add(call)
      this.#waiting.add(call)
      return true
    }
    const count = this.#env.counters.refuse('TooManyWaiting')
    this.#env.limitedLog.warn({ count }, TOO_MANY)
    return false
  }

  /** Calls either `start`, with the time that is left once `isReady` holds, or `fail`. */
  addWithin(
    timeoutMs: number,
    isReady: () => boolean,
    start: (leftMs: number) => void,
    fail: () => void,
  ): void {
    const env = this.#env
    const deadline = env.now() + timeoutMs
    const drop = (): void => {
      this.#waiting.delete(call)
      env.timers.cancel(timer)
      fail()
    }
    // With `isAwaited`, the test kit reports a test that awaits the reply without advancing time.
    const timer = { ...timerTask(drop), isAwaited: true }
    const run = (): void => {
      env.timers.cancel(timer)
      start(Math.max(1, deadline - env.now()))
    }
    const call = { isReady, run, drop }
    this.#waiting.add(call)
    env.timers.start(timer, timeoutMs)
  }

  /** Runs the calls that are ready. Call it after each change of the membership or of the initial sync. */
  release(): void {
    for (const call of this.#waiting) if (call.isReady() && this.#take(call)) call.run()
  }

  dropAll(): void {
    for (const call of this.#waiting) if (this.#take(call)) call.drop()
  }

  #take(call: Call): boolean {
    this.#untimed.delete(call)
    return this.#waiting.delete(call)
  }
}

interface Call {
  isReady(): boolean
  run(): void
  /** Called instead of `run` if the node leaves first. */
  drop(): void
}

const WAITING_MAX = 10_000
const TOO_MANY =
  'replicated data call refused, because too many are waiting for this node to join and sync. Await data.whenComplete() first'
