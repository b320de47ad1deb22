/** Decides which nodes of a churn simulation owe a write that no store has. See "Replicated data" in guarantees.md. */
import { type Fleet, MINUTE, type Process, SECOND } from './churn-fleet.ts'

/** The default of the setting. A later handover is discarded, and a stored copy that is older is not merged. */
export const PRUNE_AFTER_MS = 5 * MINUTE
/** The time that a member with a working store gets to take a handover. */
const TAKING_MS = 8 * SECOND

/** Whether `process` is one of `holders`, or has got its data from one of them through a chain of initial syncs. */
export function descendsFrom(process: Process, holders: readonly Process[]): boolean {
  const line = new Set([process])
  for (const each of line) for (const source of each.syncedFrom) line.add(source)
  return holders.some((holder) => line.has(holder))
}

/**
 * Lists the members that must have got all that `holder` had. There are none if it was killed, had no store at its end,
 * or ended too long after its eviction. Otherwise they are those that outlasted it with a working store and clock.
 */
export function heirsOf(holder: Process, fleet: Fleet, now: number): Process[] {
  const { endedAt, outlivedAt, wasKilled, lostStoreAt = -Infinity } = holder
  if (endedAt === undefined || outlivedAt === undefined || wasKilled) return []
  if (lostStoreAt >= endedAt - SECOND || endedAt - outlivedAt > PRUNE_AFTER_MS) return []
  return fleet.processes.filter((heir) => {
    const { readyAt = Infinity, stoppingAt = now, lostStoreAt: since = -Infinity } = heir
    const takenAt = Math.max(endedAt, outlivedAt, since) + TAKING_MS
    const wasMember = heir.outlived.has(holder) && readyAt < outlivedAt
    return wasMember && takenAt < stoppingAt && !heir.hadSlowClock
  })
}
