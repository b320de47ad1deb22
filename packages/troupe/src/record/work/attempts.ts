import { maskedStart } from '../../terminal.ts'
import type { EntityRecord, Retried, Suspect } from '../record.ts'

/** Returns an exponential backoff from 1 second to 5 minutes. `jitter`, from 0 to 1, subtracts up to a quarter. */
export function backoffMs(failures: number, jitter: number): number {
  return Math.round(Math.min(500 * 2 ** failures, BACKOFF_MS_MAX) * (1 - jitter / 4))
}

export function afterFailure(work: Retried, reason: string, now: number, jitter: number): Retried {
  const failures = (work.failures ?? 0) + 1
  return { dueAt: now + backoffMs(failures, jitter), failures, lastError: maskedStart(reason, 300) }
}

export function crashPauseMs(crashes: number): number {
  return crashes < 2 ? 0 : Math.min(10_000 * 5 ** (crashes - 2), PAUSE_MS_MAX)
}

/**
 * Stops one entity's reminders and incoming sends from crashing node after node. Pure.
 *
 * A reminder that is overdue when the entity loads, or a retried send, may have crashed the previous node. So the
 * entity stores the work's call id before running it (see `mustStore`), and removes the id afterward. If the next load
 * finds the id, it counts a crash and marks the work as a suspect. After two crashes, a suspect is postponed for
 * increasing periods. A node runs such suspects one at a time, to identify the culprit.
 */
export class Attempts {
  #running: string | undefined
  #suspects: Suspect[]
  /** Set after a crash. Every overdue attempt is then stored before it runs, not only the first. */
  #isCareful = false

  /** With `isReload`, the same actor is loading the entity again, so its node has not crashed. */
  constructor({ running, suspects = [] }: EntityRecord, isReload: boolean, now: number) {
    this.#suspects = [...suspects]
    if (running === undefined || isReload) return
    this.#isCareful = true
    this.#count(running, (this.#find(running)?.crashes ?? 0) + 1, now)
  }

  /**
   * Checks whether this work must run apart from other work suspected of crashing nodes. One crash is not enough,
   * because it probably had another cause.
   */
  mustRunAlone(callId: string): boolean {
    const suspect = this.#find(callId)
    return suspect !== undefined && suspect.crashes >= 2 && suspect.hasSurvived !== true
  }

  /**
   * Checks whether to store an attempt before it runs, to detect a crash. A retried send counts as overdue.
   *
   * Normally, only the first overdue attempt is stored. A crash in a later attempt is still detected when it recurs. If
   * the first attempt's id is still stored, the next owner sets `#isCareful`. Otherwise, the crashing work eventually
   * runs first, and so is stored.
   */
  mustStore(callId: string, isOverdue: boolean, isFirst: boolean): boolean {
    return this.#find(callId) !== undefined || (isOverdue && (isFirst || this.#isCareful))
  }

  blamed(callId: string, at: number, now: number): void {
    const suspect = this.#find(callId)
    if (suspect?.blamedAt === at) return
    this.#count(callId, Math.max(suspect?.crashes ?? 0, BLAMED_CRASHES), now, at)
  }

  postponed(callId: string, now: number): Suspect | undefined {
    const suspect = this.#find(callId)
    return suspect !== undefined && suspect.notBefore > now ? suspect : undefined
  }

  begin(callId: string): void {
    this.#running = callId
  }

  /**
   * Records that the attempt ended without a crash. Failed work no longer needs to run alone, but keeps its crash
   * count, because it may have failed before reaching the code that crashes.
   */
  end(callId: string, hasSucceeded: boolean): void {
    this.#running = undefined
    this.#suspects = this.#suspects.flatMap((suspect) => {
      if (suspect.callId !== callId) return [suspect]
      return hasSucceeded ? [] : [{ ...suspect, hasSurvived: true }]
    })
  }

  /** Returns when an entity without state may drop its crash records; -Infinity if it has none. */
  lastExpiry(now: number): number {
    const times = this.#suspects.map(({ notBefore }) => notBefore + KEPT_MS)
    return Math.max(this.#running === undefined ? -Infinity : now + KEPT_MS, ...times)
  }

  write(now: number): Pick<EntityRecord, 'running' | 'suspects'> {
    this.#suspects = this.#suspects.filter(({ notBefore }) => notBefore + KEPT_MS >= now)
    const suspects = this.#suspects.length > 0 ? this.#suspects : undefined
    return { running: this.#running, suspects }
  }

  #count(callId: string, crashes: number, now: number, at?: number): void {
    const pauseMs = crashPauseMs(crashes)
    const blamedAt = at ?? this.#find(callId)?.blamedAt
    const others = this.#suspects.filter((suspect) => suspect.callId !== callId)
    const suspect = { callId, crashes, notBefore: now + pauseMs, blamedAt }
    this.#suspects = [...others, suspect].slice(-SUSPECTS_MAX)
  }

  #find(callId: string): Suspect | undefined {
    return this.#suspects.find((suspect) => suspect.callId === callId)
  }
}

export const BACKOFF_MS_MAX = 300_000
/**
 * The minimum crash count of work that the crash guard has blamed. This count postpones the work by about four minutes.
 */
export const BLAMED_CRASHES = 4
export const PAUSE_MS_MAX: number = 6 * 3_600_000
/** A suspect is forgotten this long after its `notBefore`, because the work was presumably canceled. */
const KEPT_MS = 24 * 3_600_000
const SUSPECTS_MAX = 64
