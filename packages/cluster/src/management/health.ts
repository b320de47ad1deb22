import type { MemberStatus } from '../membership/member.ts'

/** The combined result of health checks. */
export interface Health {
  readonly isHealthy: boolean
  /** The names of the failed checks, each with its error or timeout, if any. */
  readonly failed: readonly string[]
}

/** Returns true if healthy. False, a rejection or a timeout fails the check. */
export type HealthCheck = () => boolean | Promise<boolean>

/** Whether a node with this status may receive client requests. */
export function isReadyStatus(status: MemberStatus | undefined): boolean {
  return status === 'Up' || status === 'WeaklyUp' || status === 'PreparingForShutdown'
}

/** Awaits a value, or resolves with `'late'` after a timeout. */
export type WithTimeout = <T>(answer: T | Promise<T>) => Promise<T | 'late'>

/** Runs all checks concurrently. */
export async function runHealthChecks(
  checks: Readonly<Record<string, HealthCheck>>,
  withTimeout: WithTimeout,
): Promise<Health> {
  const results = await Promise.all(
    Object.entries(checks).map(async ([name, check]) => {
      try {
        const result = await withTimeout(check())
        if (result === true) return undefined
        return result === 'late' ? `${name}: timed out` : name
      } catch (error) {
        return `${name}: ${String(error)}`
      }
    }),
  )
  const failed = results.filter((each) => each !== undefined)
  return { isHealthy: failed.length === 0, failed }
}
