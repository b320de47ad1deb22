import type { EntityRecord, Retried, Suspect } from '../record.ts'

/** Exponential backoff from 1 second to 5 minutes. `jitter`, from 0 to 1, takes up to a quarter off. */
export function backoffMs(failures: number, jitter: number): number {
  return Math.round(Math.min(500 * 2 ** failures, BACKOFF_MS_MAX) * (1 - jitter / 4))
}

/** `work` after a failed attempt. */
export function afterFailure(work: Retried, reason: string, now: number, jitter: number): Retried {
  const failures = (work.failures ?? 0) + 1
  return { dueAt: now + backoffMs(failures, jitter), failures, lastError: reason.slice(0, 300) }
}

/** How long work waits after it was running during this many crashes. */
export function crashPauseMs(crashes: number): number {
  return crashes < 2 ? 0 : Math.min(10_000 * 5 ** (crashes - 2), PAUSE_MS_MAX)
}

/**
 * Keeps the stored work of one entity from ending node after node. Pure.
 *
 * Work that is on time just runs. Work that a new owner finds overdue may have ended the previous owner, so its
 * attempt is stored before it runs. An owner that finds a stored attempt counts a crash for that work, which makes
 * it a suspect. From its second crash a suspect is postponed, each time for longer, and a node runs such suspects one
 * at a time, so that a further crash has one cause.
 */
export class Attempts {
  #running: string | undefined
  #suspects: Suspect[]
  /** A crash was found, so every overdue attempt is stored and not only the first. */
  #isCareful = false

  /** `isReload`: the previous owner was this same actor, so it has not crashed. */
  constructor({ running, suspects = [] }: EntityRecord, isReload: boolean, now: number) {
    this.#suspects = [...suspects]
    if (running === undefined || isReload) return
    this.#isCareful = true
    this.#count(running, (this.#find(running)?.crashes ?? 0) + 1, now)
  }

  /** A single crash most likely had another cause. */
  mustRunAlone(callId: string): boolean {
    const suspect = this.#find(callId)
    return suspect !== undefined && suspect.crashes >= 2 && suspect.hasSurvived !== true
  }

  /**
   * Whether the attempt has to be stored before it runs. Of a run of overdue work, storing the first is enough: if
   * a later one ends the node, the next owner finds either that attempt or the culprit in first place.
   */
  mustStore(callId: string, isOverdue: boolean, isFirst: boolean): boolean {
    return this.#find(callId) !== undefined || (isOverdue && (isFirst || this.#isCareful))
  }

  /** The crash guard has named this work as the cause of an incident at `at`. */
  blamed(callId: string, at: number, now: number): void {
    const suspect = this.#find(callId)
    if (suspect?.blamedAt === at) return
    this.#count(callId, Math.max(suspect?.crashes ?? 0, BLAMED_CRASHES), now, at)
  }

  /** Undefined if the work may run now. */
  postponed(callId: string, now: number): Suspect | undefined {
    const suspect = this.#find(callId)
    return suspect !== undefined && suspect.notBefore > now ? suspect : undefined
  }

  begin(callId: string): void {
    this.#running = callId
  }

  /**
   * The attempt has ended, and the node is still there. Work that has failed need not run alone, but keeps its
   * count of crashes: it may have failed before it reached the harmful code.
   */
  end(callId: string, hasSucceeded: boolean): void {
    this.#running = undefined
    this.#suspects = this.#suspects.flatMap((suspect) => {
      if (suspect.callId !== callId) return [suspect]
      return hasSucceeded ? [] : [{ ...suspect, hasSurvived: true }]
    })
  }

  /** When an entity without state may forget all of this; -Infinity if there is nothing. */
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
/** What a first report of the crash guard counts as: a pause of about four minutes. */
export const BLAMED_CRASHES = 4
export const PAUSE_MS_MAX: number = 6 * 3_600_000
/** A suspect that does not come up for this long was cancelled. */
const KEPT_MS = 24 * 3_600_000
const SUSPECTS_MAX = 64
