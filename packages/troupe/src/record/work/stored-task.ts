/** One run of a task as it is stored, and its transitions. Pure. */
import type { Blame } from '../../crash-guard/guard.ts'
import type { Failure } from '../failure.ts'
import type { Reminder } from '../record.ts'
import { afterFailure, BLAMED_CRASHES, crashPauseMs, PAUSE_MS_MAX } from './attempts.ts'

/**
 * `callId` is the `taskId`, and `at` the time of `self.start`. `failures` counts every kind of failure, and `since` is
 * when it began to wait or to fail.
 */
export interface StoredTask extends Reminder {
  /** The number of the latest attempt. It is stored before that attempt runs. */
  readonly attempt?: number | undefined
  /** The failures of `run`, which count toward `attempts`. */
  readonly spent?: number | undefined
  /** The latest of them, for `failed`. */
  readonly error?: Failure | undefined
  /** No attempts are left and there is no `failed`, so it waits for an operator. */
  readonly isFailed?: true | undefined
  /** Set while an attempt or `failed` runs. */
  readonly startedAt?: number | undefined
  /** The incarnation of the node that made the latest attempt. */
  readonly node?: string | undefined
  /** How often it was running when its node ended. */
  readonly crashes?: number | undefined
  /** Like `crashes`, but only an attempt that lasts an hour lowers it. Read it with `streakOf`. */
  readonly streak?: number | undefined
  /** The crashes of `streak`, of which those after commits count a quarter. */
  readonly suspicion?: number | undefined
  /** The time of the last report of the crash guard that was counted. */
  readonly blamedAt?: number | undefined
}

/** The time, and a random number from 0 to 1. */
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

/** After `run` or `failed` has thrown. `failed` is due at once after the last attempt. */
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

/** After a failure that uses no attempt. */
export function postponed(task: StoredTask, reason: string, { now, jitter }: Moment): StoredTask {
  return { ...stopped(task, now), ...afterFailure(task, reason, now, jitter) }
}

/** It is looked at again now and then, which keeps it listed, and lets a later release handle it. */
export function givenUp(task: StoredTask, now: number): StoredTask {
  return { ...task, isFailed: true, dueAt: now + REVISIT_MS }
}

/** Troupe has ended the attempt, and the node has not crashed. */
export function interrupted(task: StoredTask, now: number): StoredTask {
  const { startedAt = now } = task
  const crashes = now - startedAt >= LONG_MS ? undefined : task.crashes
  return { ...stopped(task, now), crashes, dueAt: Math.min(task.at, now) }
}

/**
 * Its node has ended, and was last known to run at `aliveAt`. That uses no attempt. Repeated crashes postpone the run,
 * but the longer an attempt has lasted, the less likely it is the cause. Jitter separates runs that crashed together.
 *
 * A run that exhausts memory slowly looks like a healthy one on failing nodes, so the time between its starts grows only
 * quadratically. If it was committing, it is probably nearer its end, but may only have been reporting its progress.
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
  // An earlier error is no longer why it fails.
  return { ...next, lastError: undefined, since: (keepsCrashing(task) && task.since) || now }
}

/** Release 0.4.0 counts and clears only `crashes`. */
export function streakOf({ crashes, streak }: StoredTask): number {
  return crashes === undefined ? 0 : (streak ?? crashes)
}

/** The first crashes most likely had another cause. */
export function keepsCrashing(task: StoredTask): boolean {
  return streakOf(task) >= FAILING_STREAK
}

/** Until when the run has to be found among the failing work, if nothing changes it. 0 for a healthy one. */
export function failingUntil(task: StoredTask): number {
  if (task.failures === undefined && !keepsCrashing(task)) return 0
  return (task.startedAt ?? task.dueAt) + recoveryMs(keepsCrashing(task))
}

/** The crash guard has named this run as the cause of a crash, which is a failure. */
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

/** An operator wants it to run now. A run that was given up gets all its attempts again. */
export function retried(task: StoredTask, now: number): StoredTask {
  if (task.startedAt !== undefined) return task
  const spent = task.isFailed ? undefined : task.spent
  return { ...task, spent, isFailed: undefined, dueAt: Math.min(task.dueAt, now) }
}

/** Whether an earlier attempt may have ended its node, also from a callback after it had failed. */
export function isSuspect(task: StoredTask, node: string): boolean {
  return task.crashes !== undefined || (task.failures !== undefined && task.node !== node)
}

/** How long an attempt has to last for earlier failures to be of no concern. */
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
/** An earlier commit may only say that the attempt has begun. */
const OPENING_MS = 5_000
const HEALTHY_MS = 3_600_000
const FAILING_STREAK = 3
const TEXT_MAX = 2_000
const DETAILS_MAX = 8_000
