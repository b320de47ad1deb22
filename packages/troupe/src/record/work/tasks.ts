import type { RowChange } from '@troupe/persistence'
import { TroupeError } from '../../errors.ts'
import { type KeyRange, type ReminderSummary, rowsOf, type TaskSummary } from '../record.ts'
import { type Page, reminderId, Reminders, REMINDERS_MAX } from './reminders.ts'
import { failingUntil, type StoredTask } from './stored-task.ts'

/** The changes of one transaction, by task and then by `reminderId`. Undefined cancels a run. */
export type TaskChanges = ReadonlyMap<string, ReadonlyMap<string, StoredTask | undefined>>

/**
 * The tasks of one entity. Pure.
 *
 * While a run is active or waits for a slot, the entity holds a lease: it is listed as due a little later, and moves
 * that time with a write. So the scheduler leaves a healthy owner alone, and wakes the successor of one that has ended.
 */
export class Tasks {
  readonly lanes: Map<string, Lane> = new Map()
  /** When the previous owner last wrote. */
  readonly aliveAt: number
  /** The writes that have begun. */
  writes = 0
  #isAnswered = true
  #leaseEndsAt = 0
  #failingUntil: number

  constructor(summary: TaskSummary | undefined) {
    this.aliveAt = summary?.aliveAt ?? 0
    this.#failingUntil = summary?.failingUntil ?? 0
    for (const [name, rows] of Object.entries(summary?.names ?? {}))
      this.lanes.set(name, new Lane(name, rows))
    for (const [name, at] of Object.entries(summary?.committedAt ?? {}))
      this.lane(name).committedAt = at
  }

  /** An upper bound until the rows are read. */
  get count(): number {
    return [...this.lanes.values()].reduce((sum, { runs }) => sum + runs.count, 0)
  }

  get loadedCount(): number {
    return [...this.lanes.values()].reduce((sum, { runs }) => sum + runs.loadedCount, 0)
  }

  /** As of the last `write`. It can stay true for a while after the failing run has ended. */
  get mayHaveFailed(): boolean {
    return this.#failingUntil > 0
  }

  get needsLease(): boolean {
    return [...this.lanes.values()].some((lane) => lane.active.size > 0 || lane.isWaiting)
  }

  /** When a write has to extend the lease. */
  get renewAt(): number {
    return this.needsLease ? this.#leaseEndsAt - RENEWAL_MS : Infinity
  }

  /** When there is something to read or start. */
  get dueAt(): number {
    return Math.min(...Array.from(this.lanes.values(), ({ dueAt }) => dueAt))
  }

  /** When the entity has to be active again, as of the last `write`. */
  wakeAt(now: number): number {
    return Math.min(this.dueAt || now, this.needsLease ? this.#leaseEndsAt : Infinity)
  }

  /** Those that are in memory. */
  all(): StoredTask[] {
    return [...this.lanes.values()].flatMap(({ runs }) => runs.all())
  }

  lane(name: string): Lane {
    let lane = this.lanes.get(name)
    if (lane === undefined) this.lanes.set(name, (lane = new Lane(name, undefined)))
    return lane
  }

  /** Stores a run in place of the one with its name and key. */
  put(task: StoredTask): void {
    this.#failingUntil = Math.max(this.#failingUntil, failingUntil(task))
    this.lane(task.name).set(reminderId(task), task)
  }

  remove(task: StoredTask): void {
    this.lane(task.name).set(reminderId(task), undefined)
  }

  apply(changes: TaskChanges): void {
    for (const [name, runs] of changes) for (const [id, task] of runs) this.lane(name).set(id, task)
  }

  clear(): void {
    for (const lane of this.lanes.values()) lane.clear()
  }

  /** The tasks' part of the next write. */
  write(now: number, rows: RowChange[]): TaskSummary | undefined {
    this.writes++
    this.#isAnswered = false
    // Most writes leave the store's index as it is.
    if (this.needsLease && this.#leaseEndsAt - now < LEASE_MS / 2)
      this.#leaseEndsAt = now + LEASE_MS
    const names: [string, ReminderSummary][] = []
    const commits: [string, number][] = []
    let aliveAt = now
    for (const [name, { runs, isInherited, committedAt }] of this.lanes) {
      const { reminderRows } = runs.write(true, rows)
      if (reminderRows !== undefined) names.push([name, reminderRows])
      if (reminderRows !== undefined && committedAt > 0) commits.push([name, committedAt])
      if (isInherited) aliveAt = this.aliveAt
    }
    if (names.length === 0 || this.#failingUntil < now) this.#failingUntil = 0
    if (names.length === 0) return undefined
    return {
      aliveAt,
      names: Object.fromEntries(names),
      committedAt: commits.length > 0 ? Object.fromEntries(commits) : undefined,
      failingUntil: this.#failingUntil || undefined,
    }
  }

  /** The store has said whether it stored the last write. */
  answered(): void {
    this.#isAnswered = true
  }

  /** Whether a change that was made after `writes` writes, and was not confirmed, may still be stored. */
  isInDoubt(writes: number): boolean {
    return this.writes > writes && !this.#isAnswered
  }
}

/** The runs of one task. Each task has its own queue, so that one without a free slot holds up no other. */
export class Lane {
  readonly name: string
  /** Holds `StoredTask`s. */
  readonly runs: Reminders
  /** The attempts of this owner that have begun and not ended, by `reminderId`. */
  readonly active: Map<string, StoredTask> = new Map()
  /** The rows have attempts of an earlier owner. Nothing begins until `takeInherited`. */
  isInherited: boolean
  /** A due run is in the node's queue for a slot. */
  isWaiting = false
  /** That queue was full, so nothing is tried before this time. */
  deferredUntil = 0
  /** When one of its runs last committed, also under an earlier owner. */
  committedAt = 0
  /** The attempts that a change has ended, until the driver takes them. */
  readonly ended: StoredTask[] = []

  constructor(name: string, reminderRows: ReminderSummary | undefined) {
    this.name = name
    this.runs = new Reminders(
      { reminderRows },
      { rows: rowsOf(`t/${name}`), index: rowsOf(`u/${name}`), inlineMax: 0, queueOf },
    )
    this.isInherited = this.runs.pageOf(RUNNING_QUEUE) !== undefined
  }

  /** 0 while attempts of an earlier owner have to be read. */
  get dueAt(): number {
    if (this.isInherited) return 0
    const { dueAt } = this.runs
    if (this.isWaiting || dueAt >= Number.MAX_SAFE_INTEGER) return Infinity
    return Math.max(dueAt, this.deferredUntil)
  }

  /** What has to be read before `takeInherited` or `next`. */
  pageFor(now: number): Page | undefined {
    return this.isInherited ? this.runs.pageOf(RUNNING_QUEUE) : this.runs.pageFor(now, 'All')
  }

  /** The attempts of an earlier owner. The caller stores what becomes of each. */
  takeInherited(): StoredTask[] {
    this.isInherited = false
    return this.runs.all().filter((task) => queueOf(task) === RUNNING_QUEUE)
  }

  next(now: number): StoredTask | undefined {
    return this.runs.next(now)
  }

  set(id: string, task: StoredTask | undefined): void {
    const replaced = this.active.get(id)
    if (replaced !== undefined) this.ended.push(replaced)
    this.active.delete(id)
    if (task?.startedAt !== undefined) this.active.set(id, task)
    this.runs.set(id, task)
  }

  clear(): void {
    for (const id of this.active.keys()) this.set(id, undefined)
    this.runs.clear()
    this.isInherited = false
  }
}

/** Throws if `changes` would exceed the limit on the runs of a task. `tasks` is undefined without stored runs. */
export function checkRunCounts(
  tasks: Tasks | undefined,
  changes: TaskChanges,
  entity: string,
): void {
  for (const [name, runs] of changes) {
    const stored = tasks?.lanes.get(name)?.runs
    const count = stored ? stored.countAfter(runs) : [...runs.values()].filter(Boolean).length
    if ((count ?? 0) > TASKS_MAX) throw tooManyRuns(name, entity)
  }
}

export function tooManyRuns(name: string, entity: string): Error {
  const message = `${entity} would have more than ${TASKS_MAX} runs of task ${name}; spread them over more entities`
  return new TroupeError('VALUE_TOO_LARGE', message)
}

function queueOf({ startedAt }: StoredTask): 0 | 1 {
  return startedAt === undefined ? 0 : RUNNING_QUEUE
}

export const TASK_ROWS: KeyRange = rowsOf('t')
/** `Reminders.mustRead` applies the same limit. */
export const TASKS_MAX: number = REMINDERS_MAX
const RUNNING_QUEUE = 1
const LEASE_MS = 15_000
/** The time that the write of a renewal may take before the scheduler wakes the entity. */
const RENEWAL_MS = 3_000
