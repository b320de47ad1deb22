import { checkBackoff, checkLeast } from './fault-tolerance/backoff.ts'
import { checkNames } from './system/unknown-name.ts'
import { outOfRange } from './errors.ts'

/** What happens to an actor whose handler throws. The default, without any strategy, is to stop. */
export type SupervisorStrategy = (
  | ResumeStrategy
  | StopStrategy
  | RestartStrategy
  | BackoffStrategy
) & {
  /** How loudly a failure is logged. Default `error`. Set by `SupervisorStrategy.withLogLevel`. */
  readonly logLevel?: FailureLogLevel
}

/** How loudly a failure is logged; `off` counts and publishes it still. */
export type FailureLogLevel = 'error' | 'warn' | 'info' | 'debug' | 'off'

/** Made by `SupervisorStrategy.resume`. */
export type ResumeStrategy = { readonly type: 'Resume' }
/** Made by `SupervisorStrategy.stop`. */
export type StopStrategy = { readonly type: 'Stop' }

/** How often a failing actor is started again. */
export interface RestartOptions {
  /** Most restarts within the window before the actor is stopped for good. Default: no limit. */
  readonly limit?: number
  /** Length of the window in milliseconds; only together with `limit`. Default: for ever. */
  readonly withinMs?: number
  /** Stop the children before the restart (default), or keep them for the fresh behavior to find by name. */
  readonly stopChildren?: boolean
}
/** Made by `SupervisorStrategy.restart`. */
export type RestartStrategy = { readonly type: 'Restart' } & RestartOptions

/** How long a failing actor pauses before it is started again. */
export interface BackoffOptions {
  /** Pause before the first restart, in milliseconds, > 0. Doubles with each further one. */
  readonly minMs: number
  /** Longest pause, in milliseconds, >= `minMs`. */
  readonly maxMs: number
  /** Adds up to this share of the pause at random, so that many actors do not return at once. Default 0.2. */
  readonly randomFactor?: number
  /** Most restarts in a row; then the actor is stopped. Default: no limit. */
  readonly limit?: number
  /** After this long without a failure the pause starts at `minMs` again. Default: (minMs + maxMs) / 2. */
  readonly resetAfterMs?: number
  /** Stop the children when the actor fails (default), or keep them for the fresh behavior to find by name. */
  readonly stopChildren?: boolean
  /** From this many failures in a row on they are logged at `criticalLogLevel`. Default: never. */
  readonly criticalAfter?: number
  /** Default `error`. */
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
  /** Start anew from the supervised behavior at once; ref and mailbox stay, the failing message is lost. */
  restart(options?: RestartOptions): SupervisorStrategy
  /** The same after a growing pause. Also covers failures while starting. */
  restartWithBackoff(options: BackoffOptions): SupervisorStrategy
  /** The same strategy, with its failures logged at `level`. */
  withLogLevel(strategy: SupervisorStrategy, level: FailureLogLevel): SupervisorStrategy
} = {
  resume: { type: 'Resume' },
  stop: { type: 'Stop' },
  restart: (options = {}) => {
    checkNames(options, RESTART_OPTIONS)
    if (options.withinMs !== undefined && options.limit === undefined) {
      throw outOfRange('restart: withinMs needs a limit')
    }
    atLeast('limit', options.limit, 0)
    atLeast('withinMs', options.withinMs, 1)
    return { type: 'Restart', ...options }
  },
  restartWithBackoff: (options) => {
    checkNames(options, BACKOFF_OPTIONS)
    checkBackoff(options)
    atLeast('limit', options.limit, 0)
    atLeast('resetAfterMs', options.resetAfterMs, 1)
    atLeast('criticalAfter', options.criticalAfter, 1)
    return { type: 'Backoff', ...options }
  },
  withLogLevel: (strategy, level) => ({ ...strategy, logLevel: level }),
}

function atLeast(name: string, value: number | undefined, least: number): void {
  if (value !== undefined) checkLeast(name, value, least)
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
