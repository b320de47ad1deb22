import { timerTask } from '@troupe/actor/spi'
import type { Environment } from '../environment.ts'

/** Holds the calls that a starting node cannot serve yet, in their order. */
export class StartupQueue {
  readonly #env: Environment
  readonly #waitingCalls = new Set<Call>()
  /** The waiting calls that have no timeout. The others need no bound, like the quorums of a running node. */
  readonly #callsWithoutTimeout = new Set<Call>()

  constructor(env: Environment) {
    this.#env = env
  }

  /** Holds `call` until it is ready. Returns false if `WAITING_MAX` calls without a timeout are waiting. */
  add(call: Call): boolean {
    if (this.#callsWithoutTimeout.size < WAITING_MAX) {
      this.#callsWithoutTimeout.add(call)
      this.#waitingCalls.add(call)
      return true
    }
    const count = this.#env.counters.countRefusal('TooManyWaiting')
    this.#env.limitedLog.warn({ count }, TOO_MANY)
    return false
  }

  /** Calls either `start`, with the time that is left once `isReady` holds, or `fail`. */
  addWithTimeout(
    timeoutMs: number,
    isReady: () => boolean,
    start: (leftMs: number) => void,
    fail: () => void,
  ): void {
    const env = this.#env
    const deadline = env.now() + timeoutMs
    const drop = (): void => {
      this.#waitingCalls.delete(call)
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
    this.#waitingCalls.add(call)
    env.timers.start(timer, timeoutMs)
  }

  /** Runs the calls that are ready. Call it after each change of the membership or of the initial sync. */
  runReadyCalls(): void {
    for (const call of this.#waitingCalls) if (call.isReady() && this.#remove(call)) call.run()
  }

  dropAll(): void {
    for (const call of this.#waitingCalls) if (this.#remove(call)) call.drop()
  }

  #remove(call: Call): boolean {
    this.#callsWithoutTimeout.delete(call)
    return this.#waitingCalls.delete(call)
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
