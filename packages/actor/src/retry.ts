import type { ActorSystem } from './actor-system.ts'
import { backoffMs, checkBackoff } from './fault-tolerance/backoff.ts'
import { repeat } from './fault-tolerance/repeat.ts'
import type { SystemCore } from './system/system-core.ts'
import type { SystemTimer } from './timers/system-timer.ts'
import { checkNames } from './unknown-name.ts'
import type { TimerTask } from './platform.ts'
import { onRejection } from './errors.ts'

/** How often something is tried, and how long the pauses between are. */
export interface RetryOptions {
  /** Most attempts, the first one included: a whole number >= 1. */
  readonly attempts: number
  /** Pause before the second attempt, in milliseconds, >= 1. Doubles with each further one. */
  readonly minMs: number
  /** Longest pause, in milliseconds, >= `minMs`. */
  readonly maxMs: number
  /** Adds up to this share of the pause at random, so that many callers do not return at once. Default 0.2. */
  readonly randomFactor?: number
  /** Whether it may help to try again after this error. Default: after every one. */
  readonly shouldRetry?: (error: unknown) => boolean
  /** Ends a pause, and the whole with its reason. An attempt ends by it only if `work` listens to it, too. */
  readonly signal?: AbortSignal
}

/**
 * Calls `work`, and calls it again after a growing pause when its promise is rejected: for services that
 * fail now and then. Pauses are counted on the clock of `system`, so tests and simulations need not wait
 * for them. Any number of attempts may have had an effect, so it has to be work that can be repeated.
 *
 * Rejects with the error of the last attempt, also when the system terminates during a pause. In an actor
 * bring the outcome back with `context.pipeToSelf(retry(…), …)`.
 */
export async function retry<T>(
  system: ActorSystem,
  work: (attempt: number) => Promise<T>,
  options: RetryOptions,
): Promise<T> {
  checkNames(options, OPTIONS)
  checkBackoff(options)
  const { attempts, shouldRetry = () => true, signal } = options
  const core = system as SystemCore
  signal?.throwIfAborted()
  return repeat(attempts, work, async (error, attempt) => {
    signal?.throwIfAborted()
    if (!onRejection(shouldRetry(error), () => {})) return false
    const delayMs = backoffMs(options, attempt - 1, system.platform.random.next())
    await pause(core, delayMs, signal)
    signal?.throwIfAborted()
    return !core.isTerminated
  })
}

/** Waits until the time is up, `signal` is aborted, or the system ends. */
export async function pause(
  system: SystemCore,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> {
  if (system.isTerminated || signal?.aborted === true) return
  let end = (): void => {}
  await new Promise<void>((resolve) => {
    const timer = new Pause(system, resolve)
    end = () => timer.systemEnded()
    signal?.addEventListener('abort', end)
    system.platform.timers.start(timer, delayMs)
  })
  signal?.removeEventListener('abort', end)
}

class Pause implements SystemTimer {
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1
  readonly system: SystemCore
  readonly fire: () => void

  constructor(system: SystemCore, resolve: () => void) {
    this.system = system
    this.fire = resolve
  }

  systemEnded(): void {
    this.system.platform.timers.cancel(this)
    this.fire()
  }
}

const OPTIONS: Readonly<Record<keyof RetryOptions, true>> = {
  attempts: true,
  minMs: true,
  maxMs: true,
  randomFactor: true,
  shouldRetry: true,
  signal: true,
}
