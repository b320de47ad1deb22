import type { ShardingSettings } from '../settings.ts'

/** Lets the handlers that are running on a leaving node finish after `leaveTimeoutMs`. */
export interface Finishing {
  /** How much longer than `leaveTimeoutMs` handlers may run, in milliseconds. */
  readonly extraMs: number
  /** Whether a running handler may be waiting for the reply to `message`. Only such messages are still served. */
  readonly isNested: (message: unknown) => boolean
}

/** The stages of a graceful leave, in milliseconds from its start. */
export interface LeaveTimes {
  /**
   * When stopping entities hand off their queued messages. The remaining time is for running handlers and stop
   * messages.
   */
  readonly transfer: number
  /** Until when entities keep handling queued messages, if no node takes over. */
  readonly drain: number
  /**
   * Equals `leaveTimeoutMs`. Afterwards, the leave waits only for handlers, stopping entities and message transfers.
   */
  readonly timeout: number
  /** The extra duration allowed for transferring messages after the last wait: `handOffTimeoutMs`. */
  readonly handOff: number
  /** When entities that are still running are stopped by force. */
  readonly deadline: number
  /** When unfinished message transfers are abandoned. */
  readonly end: number
  /** Replaces `end` if the leave waited for an entity's resource, which may have to finish opening before it closes. */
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

/** The time for transferring messages after `deadline`. It is short, because the process is killed soon afterwards. */
const LAST_TRANSFER_MS = 1_000
