import { checkBackoff, checkAtLeast } from '../base/backoff.ts'
import { checkKnownOptions } from '../base/unknown-name.ts'
import { outOfRange } from '../base/errors.ts'

/** What happens to an actor whose handler throws. The default, without any strategy, is to stop. */
export type SupervisorStrategy = (
  | ResumeStrategy
  | StopStrategy
  | RestartStrategy
  | BackoffStrategy
) & {
  /** The log level of failures. Default `error`. Set by `SupervisorStrategy.withLogLevel`. */
  readonly logLevel?: FailureLogLevel
}

/** The log level of a failure. With `off`, it is still counted and published. */
export type FailureLogLevel = 'error' | 'warn' | 'info' | 'debug' | 'off'

/** Made by `SupervisorStrategy.resume`. */
export type ResumeStrategy = { readonly type: 'Resume' }
/** Made by `SupervisorStrategy.stop`. */
export type StopStrategy = { readonly type: 'Stop' }

/** Options for `SupervisorStrategy.restart`. */
export interface RestartOptions {
  /** The maximum number of restarts within `withinMs`. The next failure stops the actor. Default: no limit. */
  readonly limit?: number
  /** The length of a window that begins with a failure and does not slide, in milliseconds. Requires `limit`. Default: forever. */
  readonly withinMs?: number
  /** Stop the children before the restart (default), or keep them for the fresh behavior to find by name. */
  readonly stopChildren?: boolean
}
/** Made by `SupervisorStrategy.restart`. */
export type RestartStrategy = { readonly type: 'Restart' } & RestartOptions

/** Options for `SupervisorStrategy.restartWithBackoff`. */
export interface BackoffOptions {
  /** The pause before the first restart, in milliseconds, >= 1. It doubles with each restart. */
  readonly minMs: number
  /** The pause stops doubling at this many milliseconds, >= `minMs`. Jitter is added afterwards. */
  readonly maxMs: number
  /** The maximum jitter, as a fraction of the pause, which spreads out many actors' restarts. Default 0.2. */
  readonly randomFactor?: number
  /** The maximum number of consecutive restarts. The next failure stops the actor. Default: no limit. */
  readonly limit?: number
  /** After this long without a failure the pause starts at `minMs` again. Default: (minMs + maxMs) / 2. */
  readonly resetAfterMs?: number
  /** Stop the children when the actor fails (default), or keep them for the fresh behavior to find by name. */
  readonly stopChildren?: boolean
  /** The number of consecutive failures at which logging switches to `criticalLogLevel`. Default: never. */
  readonly criticalAfter?: number
  /** The log level once `criticalAfter` is reached. Default `error`. */
  readonly criticalLogLevel?: FailureLogLevel
}
/** Made by `SupervisorStrategy.restartWithBackoff`. */
export type BackoffStrategy = { readonly type: 'Backoff' } & BackoffOptions

/** The strategies for `Behaviors.supervise(behavior).onFailure(strategy)`. */
export const SupervisorStrategy: {
  /** Keep behavior and state; only the failing message is lost. */
  readonly resume: SupervisorStrategy
  /** Stop the actor. */
  readonly stop: SupervisorStrategy
  /** Restarts the supervised behavior immediately. The ref and mailbox are kept, and the failing message is lost. */
  restart(options?: RestartOptions): SupervisorStrategy
  /** Restarts after an exponentially growing pause. Also covers failures while starting. */
  restartWithBackoff(options: BackoffOptions): SupervisorStrategy
  /** Returns a copy of `strategy` that logs failures at `level`. */
  withLogLevel(strategy: SupervisorStrategy, level: FailureLogLevel): SupervisorStrategy
} = {
  resume: { type: 'Resume' },
  stop: { type: 'Stop' },
  restart: (options = {}) => {
    checkKnownOptions(options, RESTART_OPTIONS)
    if (options.withinMs !== undefined && options.limit === undefined) {
      throw outOfRange('restart: withinMs needs a limit')
    }
    checkOptionalMinimum('limit', options.limit, 0)
    checkOptionalMinimum('withinMs', options.withinMs, 1)
    return { type: 'Restart', ...options }
  },
  restartWithBackoff: (options) => {
    checkKnownOptions(options, BACKOFF_OPTIONS)
    checkBackoff(options)
    checkOptionalMinimum('limit', options.limit, 0)
    checkOptionalMinimum('resetAfterMs', options.resetAfterMs, 1)
    checkOptionalMinimum('criticalAfter', options.criticalAfter, 1)
    return { type: 'Backoff', ...options }
  },
  withLogLevel: (strategy, level) => ({ ...strategy, logLevel: level }),
}

function checkOptionalMinimum(name: string, value: number | undefined, least: number): void {
  if (value !== undefined) checkAtLeast(name, value, least)
}

const RESTART_OPTIONS: Readonly<Record<keyof RestartOptions, true>> = {
  limit: true,
  withinMs: true,
  stopChildren: true,
}
const BACKOFF_OPTIONS: Readonly<Record<keyof BackoffOptions, true>> = {
  minMs: true,
  maxMs: true,
  randomFactor: true,
  limit: true,
  resetAfterMs: true,
  stopChildren: true,
  criticalAfter: true,
  criticalLogLevel: true,
}
