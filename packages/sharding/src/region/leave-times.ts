import type { ShardingSettings } from '../settings.ts'

/** Lets the handlers that are running on a leaving node finish after `leaveTimeoutMs`. */
export interface Finishing {
  /** How much longer than `leaveTimeoutMs` they may run, in milliseconds. */
  readonly extraMs: number
  /** Whether a running handler may be waiting for the reply to `message`. Only such messages are still served. */
  readonly isNested: (message: unknown) => boolean
}

/** The stages of a graceful leave, in milliseconds from its start. */
export interface LeaveTimes {
  /** Stopping entities give up their backlog. The rest of the time is for running handlers and stop messages. */
  readonly transfer: number
  /** When no node takes over, entities work off their mailboxes until then. */
  readonly drain: number
  /** `leaveTimeoutMs`. After it, the leave waits only for stopping entities and moving backlogs. */
  readonly timeout: number
  /** `handOffTimeoutMs`: how long backlogs may move after the last wait. A duration. */
  readonly handOff: number
  /** Entities that still run are stopped by force. */
  readonly deadline: number
  /** Backlogs that are still on their way are given up. */
  readonly end: number
  /** The same, if the leave has waited for a resource. One may have to open before it can close. */
  readonly resourceEnd: number
}

export function leaveTimes(
  { leaveTimeoutMs, handOffTimeoutMs }: ShardingSettings,
  finishing: Finishing | undefined,
  handlerTimeoutMs: number,
): LeaveTimes {
  const deadline = leaveTimeoutMs + (finishing?.extraMs ?? 0)
  const end = leaveTimeoutMs + handOffTimeoutMs
  return {
    transfer: leaveTimeoutMs * 0.6,
    drain: leaveTimeoutMs * 0.9,
    timeout: leaveTimeoutMs,
    handOff: handOffTimeoutMs,
    deadline,
    end: finishing === undefined ? end : Math.max(end, deadline + LAST_TRANSFER_MS),
    resourceEnd: deadline + 2 * handlerTimeoutMs + handOffTimeoutMs,
  }
}

/** Short, because the process is killed soon after a leave that has used all its extra time. */
const LAST_TRANSFER_MS = 1_000
