import type { ActorCell } from '../cell/actor-cell.ts'
import { READY } from '../cell/cell-status.ts'
import type { Logger } from '../../base/logger.ts'
import type { Clock } from '../../platform/platform.ts'
import { RateLimitedLog } from '../../diagnostics/log-limit.ts'

/** Shorter mailboxes are not tracked. */
export const BACKLOG_MIN = 100

/**
 * Finds and logs standing backlogs: mailboxes that stay long, drain hardly faster than they fill, and delay
 * a message by over a second. A burst fails the second test, and a fast actor with many callers the third.
 *
 * Only a turn shortens a mailbox, so no timer is needed.
 */
export class BacklogMonitor {
  readonly #measurements = new Map<ActorCell, Window>()
  readonly #log: RateLimitedLog
  readonly #clock: Clock

  constructor(log: Logger, clock: Clock) {
    this.#log = new RateLimitedLog(log, clock)
    this.#clock = clock
  }

  get backloggedActorCount(): number {
    return [...this.#measurements.values()].filter(({ behindMs }) => behindMs >= STANDING_MS).length
  }

  /** Called after each turn that began with at least `BACKLOG_MIN` queued messages. */
  onTurnEnded(cell: ActorCell, handled: number): void {
    // A busy actor runs in many rounds, so sampling every 13th finds it, and keeps bursts cheap.
    if (
      this.#measurements.size === 0 &&
      cell.status === READY &&
      cell.dispatcher.runCount % 13 !== 0
    )
      return
    const size = cell.queue?.size ?? 0
    if (size < BACKLOG_MIN) return void this.#measurements.delete(cell)
    const window = this.#measurements.get(cell)
    if (window !== undefined) window.handled += handled
    // Reading the clock costs as much as five messages.
    if (window?.round !== cell.dispatcher.runCount) this.#measureAndWarn(cell, size, window)
  }

  #measureAndWarn(cell: ActorCell, size: number, window: Window | undefined): void {
    const now = this.#clock.monotonicMs()
    const round = cell.dispatcher.runCount
    let behindMs = 0
    if (window !== undefined) {
      window.round = round
      const { handled } = window
      const elapsedMs = now - window.startedAt
      if (elapsedMs < WINDOW_MS) return
      const handledPerSecond = Math.round((handled / elapsedMs) * 10_000) / 10
      const isDraining = window.size - size > handled / 10
      if (!isDraining && size > handledPerSecond) behindMs = window.behindMs + elapsedMs
      if (warningsDue(behindMs) > warningsDue(window.behindMs)) {
        this.#log.warn(
          { actor: cell.path, waiting: size, handledPerSecond },
          'mailbox has a standing backlog; slow the senders, spread the work over more actors, or set mailboxCapacity to refuse the excess',
        )
      }
    }
    this.#measurements.set(cell, { startedAt: now, size, behindMs, handled: 0, round })
  }
}

interface Window {
  readonly startedAt: number
  readonly size: number
  /** For how long the actor had been behind when the window started. */
  readonly behindMs: number
  handled: number
  /** The dispatcher's round in which the clock was last read. */
  round: number
}

function warningsDue(behindMs: number): number {
  return 1 + Math.floor((behindMs - STANDING_MS) / REPEAT_MS)
}

const WINDOW_MS = 10_000
const STANDING_MS = 30_000
const REPEAT_MS = 300_000
