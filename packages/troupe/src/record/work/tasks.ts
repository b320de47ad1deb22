import type { RowChange } from '@troupe/persistence'
import { TroupeError } from '../../errors.ts'
import { type KeyRange, type ReminderSummary, rowsOf, type TaskSummary } from '../record.ts'
import { type Page, reminderId, Reminders, REMINDERS_MAX } from './reminders.ts'
import { failingUntil, type StoredTask } from './stored-task.ts'

/** The changes of one transaction, by task and then by `reminderId`. Undefined cancels a run. */
export type TaskChanges = ReadonlyMap<string, ReadonlyMap<string, StoredTask | undefined>>

/**
 * One entity's tasks. Pure.
 *
 * A node limits how many runs execute at once, so each run needs a task slot. While a run executes or awaits a slot,
 * the entity stores a due time in the near future, and keeps postponing it. This is the task lease. If the node
 * crashes, that time passes, and the scheduler wakes the entity.
 */
export class Tasks {
  readonly lanes: Map<string, Lane> = new Map()
  /** When the node that previously ran these tasks was last known to be alive. */
  readonly aliveAt: number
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

  /** The number of runs. It is an upper bound until the rows are read. */
  get count(): number {
    return [...this.lanes.values()].reduce((sum, { runs }) => sum + runs.count, 0)
  }

  get loadedCount(): number {
    return [...this.lanes.values()].reduce((sum, { runs }) => sum + runs.loadedCount, 0)
  }

  /** Whether a run may be failing. Can stay true after that run ends. */
  get mayHaveFailed(): boolean {
    return this.#failingUntil > 0
  }

  get needsLease(): boolean {
    return [...this.lanes.values()].some((lane) => lane.active.size > 0 || lane.isWaiting)
  }

  get renewAt(): number {
    return this.needsLease ? this.#leaseEndsAt - RENEWAL_MS : Infinity
  }

  get dueAt(): number {
    return Math.min(...Array.from(this.lanes.values(), ({ dueAt }) => dueAt))
  }

  /** Returns when the entity must be active again, as of the last `write`. */
  wakeAt(now: number): number {
    return Math.min(this.dueAt || now, this.needsLease ? this.#leaseEndsAt : Infinity)
  }

  all(): StoredTask[] {
    return [...this.lanes.values()].flatMap(({ runs }) => runs.all())
  }

  lane(name: string): Lane {
    let lane = this.lanes.get(name)
    if (lane === undefined) this.lanes.set(name, (lane = new Lane(name, undefined)))
    return lane
  }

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

  write(now: number, rows: RowChange[]): TaskSummary | undefined {
    this.writes++
    this.#isAnswered = false
    // Renew the task lease only once half of it has passed, so that most writes leave the store's index unchanged.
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

  answered(): void {
    this.#isAnswered = true
  }

  /** Checks whether a write with an unknown outcome has started since `this.writes` equaled `writes`. */
  isInDoubt(writes: number): boolean {
    return this.writes > writes && !this.#isAnswered
  }
}

/**
 * The runs of one task. Each task has its own queue, so that a task at its concurrency limit cannot delay other tasks.
 */
export class Lane {
  readonly name: string
  readonly runs: Reminders
  /** This owner's attempts that have started and not ended, by `reminderId`. */
  readonly active: Map<string, StoredTask> = new Map()
  /**
   * Whether attempts were stored as running when the entity was loaded. No run starts until `takeInherited` is called.
   */
  isInherited: boolean
  isWaiting = false
  /**
   * No run starts before this time. Set when too many entities wait for a task slot, or this entity's state would
   * exceed the task's memory limit.
   */
  deferredUntil = 0
  /** When a run of this task last tried to commit, on any node. */
  committedAt = 0
  /** Running attempts that were replaced or removed, kept until the task driver handles them. */
  readonly ended: StoredTask[] = []

  constructor(name: string, reminderRows: ReminderSummary | undefined) {
    this.name = name
    this.runs = new Reminders(
      { reminderRows },
      { rows: rowsOf(`t/${name}`), index: rowsOf(`u/${name}`), inlineMax: 0, queueOf },
    )
    this.isInherited = this.runs.pageOf(RUNNING_QUEUE) !== undefined
  }

  /** When the next run is due. It is 0 while `isInherited`, and Infinity while waiting for a task slot. */
  get dueAt(): number {
    if (this.isInherited) return 0
    const { dueAt } = this.runs
    if (this.isWaiting || dueAt >= Number.MAX_SAFE_INTEGER) return Infinity
    return Math.max(dueAt, this.deferredUntil)
  }

  pageFor(now: number): Page | undefined {
    return this.isInherited ? this.runs.pageOf(RUNNING_QUEUE) : this.runs.pageFor(now, 'All')
  }

  /**
   * Returns the attempts that were stored as running when the entity was loaded. The caller must store each one's
   * outcome.
   */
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
/** Limits one task's runs. Must match the limit in `Reminders.mustRead`. */
export const TASKS_MAX: number = REMINDERS_MAX
const RUNNING_QUEUE = 1
const LEASE_MS = 15_000
/** A renewal starts this long before the task lease expires. */
const RENEWAL_MS = 3_000
