/** Describes the reminders, sends and tasks in a stored record without loading its entity. Pure. */
import type { Row } from '@troupe/persistence'
import { createHash } from 'node:crypto'
import {
  type EntityRecord,
  parseBytes,
  qualified,
  type Reminder,
  type StoredParcel,
  type StoredSend,
  type Target,
} from '../record.ts'
import { keepsCrashing, recoveryMs, type StoredTask, streakOf } from './stored-task.ts'
import type { WorkItem } from '../../client/repair-reports.ts'
import { shortened } from '../../terminal.ts'

/** Hashes a call id into an id for the CLI. A raw call id could start with `-`, and be parsed as an option. */
export function workIdOf(callId: string): string {
  return `w${createHash('sha256').update(callId).digest('hex').slice(0, 15)}`
}

/**
 * Checks whether an item is failing, meaning that an attempt to run it has failed. A task stops counting as failing
 * once its current attempt has run for `recoveryMs`.
 */
export function isFailing({ attempts, status, dueAt, lastError }: WorkItem, now: number): boolean {
  return attempts > 0 && !(status === 'running' && now - dueAt >= recoveryMs(lastError === CRASHED))
}

/** Collects one entity's work items. Each `add` method throws on damaged data. */
export class WorkItems {
  readonly all: WorkItem[] = []
  readonly repeating: Set<string> = new Set()
  readonly #entity: Target
  readonly #record: EntityRecord
  readonly #turns = new Map<string, number>()
  readonly #sendAt: number

  /** `sendAt` is the fallback for a send's `dueAt` and `since`. */
  constructor(entity: Target, record: EntityRecord, sendAt: number) {
    this.#entity = entity
    this.#record = record
    this.#sendAt = sendAt
  }

  addReminder(reminder: Reminder): void {
    const { name, key, callId, at, dueAt } = reminder
    const suspect = this.#record.suspects?.find((each) => each.callId === callId)
    const lastError = reminder.lastError ?? (suspect && CRASHED)
    const failures = Math.max(reminder.failures ?? 0, suspect?.crashes ?? 0)
    this.#add('reminder', name, key, {
      callId,
      dueAt,
      since: Math.min(at, dueAt),
      failures,
      lastError,
    })
    if (reminder.everyMs !== undefined) this.repeating.add(workIdOf(callId))
  }

  /** Sends must be added in their outbox order. */
  addSend(send: StoredSend): void {
    const { type, id, method, since = this.#sendAt } = send
    const dueAt = this.#turns.get(qualified(type, id)) ?? (send.dueAt || this.#sendAt)
    this.#turns.set(qualified(type, id), dueAt)
    this.#add('send', method, `${type}/${id}`, { ...send, dueAt, since })
  }

  addReminderRow({ bytes }: Row): void {
    this.addReminder((parseBytes(bytes) as [number, Reminder])[1])
  }

  addSendRow({ bytes }: Row): void {
    const { sends, type, id, ...retry } = parseBytes(bytes) as StoredParcel
    for (const [i, [callId, method, args]] of sends.entries())
      this.addSend({ type, id, callId, method, args, ...(i === 0 ? retry : { dueAt: 0 }) })
  }

  addTaskRow({ bytes }: Row): void {
    const [, task] = parseBytes(bytes) as [number, StoredTask]
    const { name, key, callId, at, startedAt, since = at } = task
    const isCrashing = keepsCrashing(task) && task.lastError === undefined
    this.#add('task', name, key, {
      callId,
      dueAt: startedAt ?? task.dueAt,
      since,
      failures: Math.max(task.failures ?? 0, isCrashing ? streakOf(task) : 0),
      lastError: isCrashing ? CRASHED : task.lastError,
      status: startedAt === undefined ? task.isFailed && 'failed' : 'running',
    })
  }

  #add(kind: WorkItem['kind'], name: string, key: string, work: Attempted): void {
    const { callId, dueAt, since, failures: attempts = 0, lastError = null, status, args } = work
    const isWellFormed =
      [callId, name, key, lastError ?? ''].every((text) => typeof text === 'string') &&
      [dueAt, since, attempts].every(Number.isFinite)
    if (!isWellFormed) throw new Error(`a stored ${kind} is damaged`)
    const workId = workIdOf(callId)
    const item = { ...this.#entity, workId, kind, name, key, attempts, dueAt, since, lastError }
    this.all.push({
      ...item,
      ...(status !== undefined && { status }),
      ...(typeof args === 'string' && { args: shortened(args, ARGS_LENGTH_MAX) }),
    })
  }
}

type Attempted = Pick<Reminder, 'callId' | 'dueAt' | 'failures' | 'lastError'> &
  Pick<WorkItem, 'since' | 'status' | 'args'>

const ARGS_LENGTH_MAX = 500
const CRASHED = 'it was running when its node ended'
