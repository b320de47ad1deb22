import type { Blame } from '../../crash-guard/guard.ts'
import type { Failure } from '../failure.ts'
import type { Reminder } from '../record.ts'
import { afterFailure, BLAMED_CRASHES, crashPauseMs, PAUSE_MS_MAX } from './attempts.ts'

/**
 * A task run: the work that one `self.start` requests, across all its attempts.
 *
 * Of the inherited fields, `callId` is the `taskId`, `at` is the time of `self.start`, and `failures` counts all failed
 * attempts. `since` is when the last attempt ended or, if the run keeps failing, when the failures began.
 */
export interface StoredTask extends Reminder {
  /** The latest attempt's number, stored before the attempt runs. */
  readonly attempt?: number | undefined
  /**
   * How many of the task's `attempts` are used up. An attempt counts if the `run` function failed, or provably blocked
   * or crashed its node.
   */
  readonly spent?: number | undefined
  /** The latest failure of `run`, passed to the `failed` handler. */
  readonly error?: Failure | undefined
  /** Set when attempts are exhausted without a `failed` handler; the run awaits an operator. */
  readonly isFailed?: true | undefined
  /** When the running attempt or `failed` handler started. */
  readonly startedAt?: number | undefined
  /** The incarnation of the node that made the latest attempt. */
  readonly node?: string | undefined
  /**
   * The crash count that sets the backoff. If the crashed attempt lasted at least `BRIEF_MS`, the count is capped, so
   * the run is retried sooner.
   */
  readonly crashes?: number | undefined
  /**
   * The number of consecutive crashes, reset to 0 if the crashed attempt lasted `HEALTHY_MS`. Read it with `streakOf`.
   */
  readonly streak?: number | undefined
  /**
   * Like `streak`, but a crash counts only 0.25 if the task was making progress. Progress means a commit at least
   * `OPENING_MS` into the attempt.
   */
  readonly suspicion?: number | undefined
  /** The time of the latest report that this run blocked or crashed a node. Prevents counting one report twice. */
  readonly blamedAt?: number | undefined
}

export interface Moment {
  readonly now: number
  readonly jitter: number
}

export function isExhausted({ spent = 0 }: StoredTask, attempts: number): boolean {
  return spent >= attempts
}

export function begun(task: StoredTask, attempts: number, node: string, now: number): StoredTask {
  const attempt = (task.attempt ?? 0) + Number(!isExhausted(task, attempts))
  return { ...task, attempt, node, startedAt: now, dueAt: RUNNING, isFailed: undefined }
}

/**
 * Records that `run` or the `failed` handler threw. If this failure uses up the last attempt, the handler becomes due
 * immediately.
 */
export function failed(
  task: StoredTask,
  attempts: number,
  failure: Failure,
  moment: Moment,
  reason: string = failure.message,
): StoredTask {
  const next = postponed(task, reason, moment)
  if (isExhausted(task, attempts)) return next
  const spent = (task.spent ?? 0) + 1
  const dueAt = spent >= attempts ? moment.now : next.dueAt
  return { ...next, spent, dueAt, error: bounded(failure) }
}

/** Schedules a retry without using up an attempt. */
export function postponed(task: StoredTask, reason: string, { now, jitter }: Moment): StoredTask {
  return { ...stopped(task, now), ...afterFailure(task, reason, now, jitter) }
}

/**
 * Marks the run as permanently failed. It becomes due again every hour, so that operators see it and a later app
 * version can handle it.
 */
export function givenUp(task: StoredTask, now: number): StoredTask {
  return { ...task, isFailed: true, dueAt: now + REVISIT_MS }
}

/** Records that Troupe aborted the attempt without a crash. */
export function interrupted(task: StoredTask, now: number): StoredTask {
  const { startedAt = now } = task
  const crashes = now - startedAt >= LONG_MS ? undefined : task.crashes
  return { ...stopped(task, now), crashes, dueAt: Math.min(task.at, now) }
}

/**
 * Records that the run's node crashed, without using up an attempt. The node was last alive at `aliveAt`.
 *
 * Repeated crashes postpone the run. Jitter separates the retries of runs that crashed together. A crash counts less if
 * any run of this task was making progress (see `suspicion`).
 *
 * After brief attempts, the delay grows exponentially. After a long attempt the cause is uncertain: the attempt may
 * have slowly exhausted memory, or its node may have failed for another reason. So the time between the starts of long
 * attempts grows only quadratically.
 */
export function crashed(
  task: StoredTask,
  aliveAt: number,
  { now, jitter }: Moment,
  committedAt: number = 0,
): StoredTask {
  const livedMs = aliveAt - (task.startedAt ?? aliveAt)
  const most = livedMs >= LONG_MS ? 2 : livedMs >= BRIEF_MS ? 3 : Infinity
  const crashes = Math.min((task.crashes ?? 0) + 1, most)
  const streak = livedMs >= HEALTHY_MS ? 0 : streakOf(task) + 1
  const wasCommitting = committedAt - (task.startedAt ?? aliveAt) >= OPENING_MS
  const suspicion = (streak > 1 ? (task.suspicion ?? 0) : 0) + (wasCommitting ? 0.25 : 1)
  const spacingMs = Math.min(5_000 * Math.max(suspicion - 2, 0) ** 2, PAUSE_MS_MAX)
  const share = 1 - jitter / 2
  const pauseMs = Math.round(
    Math.max(crashPauseMs(crashes - 1) * share, spacingMs * share - livedMs),
  )
  const dueAt = pauseMs > 0 ? now + pauseMs : Math.min(task.at, now)
  const next = { ...stopped(task, now), crashes, streak, suspicion, dueAt }
  if (!keepsCrashing(next)) return next
  // Clear `lastError`, so that the repeated crashes are reported as the cause of failure.
  return { ...next, lastError: undefined, since: (keepsCrashing(task) && task.since) || now }
}

/**
 * Returns the number of consecutive crashes. Falls back to `crashes`, because a task that release 0.4.0 stored has
 * no `streak`.
 */
export function streakOf({ crashes, streak }: StoredTask): number {
  return crashes === undefined ? 0 : (streak ?? crashes)
}

/** Checks whether the run has had enough consecutive crashes to be suspected of causing them. */
export function keepsCrashing(task: StoredTask): boolean {
  return streakOf(task) >= FAILING_STREAK
}

/** Returns the time until which the run counts as failing, or 0 if it is healthy. */
export function failingUntil(task: StoredTask): number {
  if (task.failures === undefined && !keepsCrashing(task)) return 0
  return (task.startedAt ?? task.dueAt) + recoveryMs(keepsCrashing(task))
}

export function blamed(
  task: StoredTask,
  attempts: number,
  { reason, at }: Blame,
  moment: Moment,
): StoredTask {
  const message = `an earlier attempt of task ${task.name} ${reason}`
  const failure = { type: 'Failure', kind: 'Troupe', code: 'CALL_ENDS_NODE', message } as const
  const next = failed(task, attempts, failure, moment)
  const crashes = Math.max(task.crashes ?? 0, BLAMED_CRASHES)
  const wasLast = isExhausted(next, attempts) && !isExhausted(task, attempts)
  const dueAt = wasLast ? next.dueAt : moment.now + crashPauseMs(crashes)
  return { ...next, crashes, blamedAt: at, dueAt }
}

/** Makes a waiting run due now, at an operator's request. A permanently failed run regains all its attempts. */
export function retried(task: StoredTask, now: number): StoredTask {
  if (task.startedAt !== undefined) return task
  const spent = task.isFailed ? undefined : task.spent
  return { ...task, spent, isFailed: undefined, dueAt: Math.min(task.dueAt, now) }
}

/**
 * Whether an earlier attempt may have crashed its node. An attempt that failed on another node also counts, because
 * callbacks that it left behind may have crashed that node.
 */
export function isSuspect(task: StoredTask, node: string): boolean {
  return task.crashes !== undefined || (task.failures !== undefined && task.node !== node)
}

export function recoveryMs(isAfterCrashes: boolean): number {
  return isAfterCrashes ? LONG_MS : RECOVERED_MS
}

function stopped(task: StoredTask, now: number): StoredTask {
  const keepsFailing = task.failures !== undefined && now - (task.startedAt ?? now) < RECOVERED_MS
  return { ...task, startedAt: undefined, since: (keepsFailing && task.since) || now }
}

function bounded(failure: Failure): Failure {
  const message = failure.message.slice(0, TEXT_MAX)
  const { stack, details = '' } = failure
  if (details.length <= DETAILS_MAX)
    return { ...failure, message, ...(stack && { stack: stack.slice(0, TEXT_MAX) }) }
  const { code } = JSON.parse(details) as { readonly code: unknown }
  const brief = JSON.stringify({ code: String(code).slice(0, TEXT_MAX), message })
  return { ...failure, message, details: brief }
}

/** The `dueAt` of a running task. */
export const RUNNING: number = Number.MAX_SAFE_INTEGER
const REVISIT_MS = 3_600_000
const RECOVERED_MS = 60_000
const BRIEF_MS = 10_000
const LONG_MS = 600_000
/** Commits made this early in an attempt do not count as progress, because they may merely record that it started. */
const OPENING_MS = 5_000
const HEALTHY_MS = 3_600_000
const FAILING_STREAK = 3
const TEXT_MAX = 2_000
const DETAILS_MAX = 8_000
