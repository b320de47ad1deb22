import type { MemberStatus } from '../membership/member.ts'

/** Whether something is well, and what is wrong if not. */
export interface Health {
  readonly isHealthy: boolean
  /** Names of checks that have failed; in words what they say. */
  readonly failed: readonly string[]
}

/** True when it is well. False, a rejection, or no answer in time: it is not. */
export type HealthCheck = () => boolean | Promise<boolean>

/** A node that is being let in or goes must not get work of clients. */
export function mayTakeWork(status: MemberStatus | undefined): boolean {
  return status === 'Up' || status === 'WeaklyUp' || status === 'PreparingForShutdown'
}

/** What was answered, or that it took too long. */
export type InTime = <T>(answer: T | Promise<T>) => Promise<T | 'late'>

/** Runs all checks side by side. */
export async function health(
  checks: Readonly<Record<string, HealthCheck>>,
  inTime: InTime,
): Promise<Health> {
  const results = await Promise.all(
    Object.entries(checks).map(async ([name, check]) => {
      try {
        const result = await inTime(check())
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
