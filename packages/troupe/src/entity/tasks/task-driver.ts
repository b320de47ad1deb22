import { reasonOf } from '@troupe/actor/spi'
import { runOutsideAsyncContext, tellIgnoringCapacity } from '@troupe/actor/spi'
import { TroupeError } from '../../errors.ts'
import { type Failure, toFailure, withCause } from '../../record/failure.ts'
import { toError } from '../../record/to-error.ts'
import { NOTHING, type Reply, SKEW_MS } from '../../record/protocol.ts'
import type { StoredEntity } from '../stored-entity.ts'
import type { Page } from '../../record/work/reminders.ts'
import type { Worker } from '../work/work-driver.ts'
import type { CheckedTask } from '../../api/task-definition.ts'
import { runCommit } from './run-commit.ts'
import {
  begun,
  blamed,
  crashed,
  failed,
  givenUp,
  interrupted,
  isExhausted,
  isSuspect,
  keepsCrashing,
  type Moment,
  postponed,
  type StoredTask,
} from '../../record/work/stored-task.ts'
import { type Commit, executionOf, type Supervisor, TaskAttempt } from './task-attempt.ts'
import { STOP_GRACE_MS } from './task-runs.ts'
import type { TaskSlots } from './task-slots.ts'
import type { Lane, Tasks } from '../../record/work/tasks.ts'

export interface TaskHost extends Worker {
  /**
   * Runs due reminders before a task's commit. Returns false if the reminders took a second or more and the node is
   * leaving.
   */
  runReminders(entity: StoredEntity, arrivedAt: number): Promise<boolean>
}

/**
 * Runs one entity's tasks. Only the tasks' commits go through the entity's mailbox.
 *
 * The start of an attempt is stored before the attempt runs. An attempt ends if its task run is canceled or replaced,
 * or if the `StoredEntity` is discarded, as after a failed write. So an attempt cannot commit after a cancellation or
 * an unconfirmed write.
 */
export class TaskDriver implements Supervisor {
  readonly #actor: TaskHost
  readonly #attempts = new Map<StoredTask, TaskAttempt>()
  /** For each task that is waiting for a task slot, a function that cancels the wait. */
  readonly #waits = new Map<Lane, () => void>()
  /** Each task's pending store read or crash guard check. The task starts no run until that finishes. */
  readonly #busy = new Map<Lane, Promise<void>>()
  /** Task runs that were checked with the crash guard, which blamed them for no new crash. */
  readonly #cleared = new WeakSet<StoredTask>()
  /**
   * The errors of commits that the store refused, by task id. Each counts as a task failure after the entity reloads.
   */
  readonly #refused = new Map<string, Failure>()
  #commits: Commit[] = []
  #committing: TaskAttempt | undefined
  #hasTurn = false
  #entity: StoredEntity | undefined
  #timerAt = Infinity
  #cancelTimer: (() => void) | undefined
  #isStopped = false

  constructor(actor: TaskHost) {
    this.#actor = actor
  }

  get hasWork(): boolean {
    return this.#attempts.size + this.#waits.size + this.#busy.size > 0
  }

  plan(entity: StoredEntity): void {
    const { tasks } = entity.record
    if (tasks === undefined || this.#isStopped) return
    if (entity.failure !== undefined) return this.#lost(entity, entity.failure)
    this.#entity = entity
    for (const lane of tasks.lanes.values()) {
      for (const task of lane.ended.splice(0)) this.#end(task, 'its run was cancelled or replaced')
      if (lane.runs.dueAt > entity.now()) this.#waits.get(lane)?.()
      this.#advance(entity, lane, false)
    }
    const now = entity.now()
    const { renewAt, dueAt } = tasks
    if (renewAt <= now) entity.changed()
    this.#setTimer(Math.min(renewAt > now ? renewAt : Infinity, dueAt > now ? dueAt : Infinity))
  }

  reads(): Promise<unknown> {
    return Promise.all(this.#busy.values())
  }

  enqueue(commit: Commit): void {
    this.#commits.push(commit)
    this.#askForTurn()
  }

  async turn(): Promise<void> {
    try {
      const [commit] = this.#commits
      if (commit !== undefined) await this.#prepare(commit)
      if (commit !== undefined && commit === this.#commits[0]) await this.#apply(commit)
    } finally {
      this.#committing = undefined
      this.#hasTurn = false
      this.#askForTurn()
    }
  }

  fail(attempt: TaskAttempt, error: unknown): void {
    if (attempt.hasEnded) return
    // Do not count this error against the task, because shutdown closes connections and so causes errors.
    if (this.#isLeaving) return this.#interrupt(attempt, 'the node is leaving')
    const { entity, task } = attempt
    const failure = toFailure(error)
    attempt.recording?.ended(failure, entity, error)
    this.#end(task, `it has failed: ${failure.message}`)
    const err = failure.kind === 'Other' ? error : undefined
    this.#countFailure(entity, task, failure, err)
    this.#actor.plan()
  }

  /** Interrupts the attempts, and stores that their runs are due again, unless the entity can no longer write. */
  stop(): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#cancelTimer?.()
    if (this.#waits.size > 0) this.#entity?.changed()
    for (const leave of this.#waits.values()) leave()
    for (const attempt of this.#attempts.values())
      this.#interrupt(attempt, 'the entity is stopping or moving to another node')
  }

  get #isLeaving(): boolean {
    return this.#actor.environment.system.coordinatedShutdown.reason !== undefined
  }

  get #moment(): Moment {
    const { timers, system } = this.#actor.environment
    return { now: timers.now(), jitter: system.platform.random.next() }
  }

  #lost(entity: StoredEntity, failure: Reply): void {
    if (entity !== this.#entity) return
    this.#entity = undefined
    const { hasWork } = this
    const reason = failure.type === 'Retry' ? failure.reason : (failure as Failure).message
    for (const leave of this.#waits.values()) leave()
    for (const task of this.#attempts.keys()) this.#end(task, reason)
    this.#cancelTimer?.()
    this.#timerAt = Infinity
    if (!hasWork) return
    // If the reload fails, the scheduler wakes the entity when the task lease expires.
    const reload = (): void => void this.#actor.ready().catch(() => {})
    this.#cancelTimer = runOutsideAsyncContext(() =>
      this.#actor.environment.timers.after(RELOAD_MS, reload),
    )
  }

  #setTimer(at: number): void {
    const { timers } = this.#actor.environment
    if (at >= this.#timerAt || at > timers.now() + SOON_MS) return
    this.#cancelTimer?.()
    this.#timerAt = at
    this.#cancelTimer = runOutsideAsyncContext(() =>
      timers.after(at - timers.now(), () => {
        this.#timerAt = Infinity
        this.#actor.plan()
      }),
    )
  }

  /** Starts as many of a task's due runs as possible. `isReserved` means that the caller has reserved a task slot. */
  #advance(entity: StoredEntity, lane: Lane, isReserved: boolean): void {
    const { environment, definition } = this.#actor
    const slots = environment.taskSlots.get(definition.name)?.get(lane.name) as TaskSlots
    const declared = definition.tasks.get(lane.name)
    while (this.#mayAdvance(entity, lane)) {
      const now = entity.now()
      const page = lane.pageFor(now)
      const task = lane.isInherited ? undefined : lane.next(now)
      if (page !== undefined) this.#await(lane, () => this.#read(entity, lane, page))
      else if (task === undefined) this.#recover(entity, lane)
      else if (declared === undefined) this.#postponeUnknown(entity, task)
      else if (isSuspect(task, environment.system.uid) && !this.#cleared.has(task))
        this.#await(lane, () => this.#askGuard(entity, lane, task, declared))
      else if (isExhausted(task, declared.attempts)) this.#exhausted(entity, task, declared)
      else if (isReserved || slots.tryReserve()) {
        isReserved = false
        this.#beginRun(entity, lane, task, slots)
      } else this.#waitForSlot(entity, lane, slots)
    }
    if (isReserved) slots.giveBack()
  }

  #mayAdvance(entity: StoredEntity, lane: Lane): boolean {
    if (lane.dueAt > entity.now() || entity.failure !== undefined || this.#busy.has(lane))
      return false
    return !this.#isStopped && !this.#isLeaving && !this.#actor.environment.isInSetup
  }

  #await(lane: Lane, read: () => Promise<unknown>): void {
    const reading = runOutsideAsyncContext(() =>
      read().then(() => {
        this.#busy.delete(lane)
        this.#actor.plan()
      }),
    )
    this.#busy.set(lane, reading)
  }

  async #read(entity: StoredEntity, lane: Lane, page: Page): Promise<void> {
    await entity.readTaskPage(lane, page)
    // If no run was due after all, write the entity to correct its stored due time.
    if (lane.dueAt > entity.now()) entity.changed()
  }

  /** Reschedules the attempts that an earlier load of the entity left running, on this node or another. */
  #recover(entity: StoredEntity, lane: Lane): void {
    const { aliveAt } = entity.record.tasks as Tasks
    for (const task of lane.takeInherited()) {
      const refusal = this.#refused.get(task.callId)
      const isOwn = task.node === this.#actor.environment.system.uid
      if (refusal !== undefined) this.#countFailure(entity, task, refusal, undefined)
      else if (isOwn) this.#put(entity, interrupted(task, entity.now()))
      else this.#countCrash(entity, crashed(task, aliveAt, this.#moment, lane.committedAt))
      this.#refused.delete(task.callId)
    }
    entity.changed()
  }

  #countCrash(entity: StoredEntity, task: StoredTask): void {
    this.#put(entity, task)
    if (!keepsCrashing(task)) return
    const pauseMs = Math.max(task.dueAt - entity.now(), 0)
    entity.log.warn(
      { task: task.name, key: task.key, crashes: task.streak, pauseMs },
      'task was running during repeated node crashes; it will be retried. Check whether it exhausts memory',
    )
  }

  #postponeUnknown(entity: StoredEntity, task: StoredTask): void {
    const reason = `${this.#actor.definition.name} declares no task ${task.name}; add it under tasks, or drop this run`
    this.#report(entity, this.#put(entity, postponed(task, reason, this.#moment)), undefined)
  }

  async #askGuard(
    entity: StoredEntity,
    lane: Lane,
    task: StoredTask,
    { attempts }: CheckedTask,
  ): Promise<void> {
    try {
      const blame = await this.#actor.environment.guard.blame(executionOf(entity, task))
      const isNew = blame && blame.at !== task.blamedAt && blame.at >= task.at - SKEW_MS
      if (!isNew) this.#cleared.add(task)
      else if (lane.runs.has(task) && entity.failure === undefined)
        this.#report(
          entity,
          this.#put(entity, blamed(task, attempts, blame, this.#moment)),
          undefined,
        )
    } catch (error) {
      entity.discard({ type: 'Retry', reason: reasonOf(error) })
    }
  }

  #exhausted(entity: StoredEntity, task: StoredTask, declared: CheckedTask): void {
    const handler = declared.failed
    if (handler === undefined) return void this.#put(entity, givenUp(task, entity.now()))
    const attempt = this.#begin(entity, task, declared)
    void runOutsideAsyncContext(() =>
      this.#supervise(attempt, () =>
        attempt.commit((self) => handler(self, toError(task.error as Failure), task.key)),
      ),
    )
  }

  #waitForSlot(entity: StoredEntity, lane: Lane, slots: TaskSlots): void {
    let isCancelled = false
    const leave = (): void => {
      isCancelled = true
      slots.cancel(grant)
      lane.isWaiting = false
      this.#waits.delete(lane)
    }
    // Defer to a microtask, so that this code does not run inside the entity that freed the task slot.
    const grant = (): void =>
      void runOutsideAsyncContext(async () => {
        await Promise.resolve()
        if (isCancelled) return slots.giveBack()
        leave()
        this.#advance(entity, lane, true)
        this.#actor.plan()
      })
    if (!slots.wait(grant)) return this.#defer(entity, lane, slots)
    lane.isWaiting = true
    this.#waits.set(lane, leave)
  }

  #defer(entity: StoredEntity, lane: Lane, slots: TaskSlots): void {
    lane.deferredUntil = slots.book(this.#moment)
    entity.changed()
  }

  #beginRun(entity: StoredEntity, lane: Lane, task: StoredTask, slots: TaskSlots): void {
    const { definition, environment } = this.#actor
    const { timers } = environment
    const state = entity.record.state ?? definition.initialState
    const free = slots.take(state.length, entity.now())
    if (free === undefined) {
      slots.giveBack()
      return this.#defer(entity, lane, slots)
    }
    const attempt = this.#begin(entity, task, definition.task(task.name))
    void runOutsideAsyncContext(async () => {
      const returned = environment.taskRuns.add(attempt)
      let cancel: (() => void) | undefined
      // Free the task slot after a grace period, even if the task ignores its abort signal.
      const abandoned = new Promise<void>((resolve) =>
        attempt.signal.addEventListener('abort', () => {
          const graceMs = this.#isLeaving ? STOP_GRACE_MS : GRACE_MS
          if (attempt.outcome === undefined) cancel = timers.after(graceMs, resolve, resolve)
        }),
      )
      await Promise.race([this.#supervise(attempt, () => attempt.run(state)), abandoned])
      returned()
      cancel?.()
      free(timers.now())
    })
  }

  #begin(entity: StoredEntity, task: StoredTask, { attempts }: CheckedTask): TaskAttempt {
    const { uid } = this.#actor.environment.system
    const running = this.#put(entity, begun(task, attempts, uid, entity.now()))
    const attempt = new TaskAttempt(this, entity, running, {
      isFinal: isExhausted(task, attempts),
      isFollowed: isSuspect(task, uid),
    })
    this.#attempts.set(running, attempt)
    return attempt
  }

  /** Runs a task's code once the start of its attempt is stored. Resolves when the code has settled. */
  async #supervise(attempt: TaskAttempt, code: () => Promise<unknown>): Promise<void> {
    const { timers } = this.#actor.environment
    const { entity, task, definition, isFinal } = attempt
    await entity.durable()
    while (timers.mustYield() && !timers.isStopped) await timers.yield()
    if (attempt.hasEnded) return void (attempt.outcome = 'Returned')
    const { timeoutMs } = definition
    if (timeoutMs !== undefined && !isFinal) {
      const message = `task ${task.name} of ${entity.storeId} did not finish within its timeout of ${timeoutMs} ms`
      const cancel = timers.after(timeoutMs, () =>
        this.fail(attempt, new TroupeError('TASK_TIMED_OUT', message)),
      )
      attempt.signal.addEventListener('abort', cancel)
    }
    try {
      await code()
      attempt.outcome = 'Returned'
    } catch (error) {
      attempt.outcome = { error }
    }
    this.#conclude(attempt)
  }

  #conclude(attempt: TaskAttempt): void {
    const { outcome, pending, hasEnded } = attempt
    if (hasEnded || outcome === undefined || pending > 0) return
    if (outcome === 'Returned') this.#finish(attempt)
    else this.fail(attempt, outcome.error)
  }

  #finish({ entity, task, isFinal, recording }: TaskAttempt): void {
    recording?.ended(NOTHING)
    this.#end(task, 'its run has finished')
    entity.record.tasks?.remove(task)
    entity.changed()
    if (!isFinal) this.#actor.environment.metrics.tasks++
    this.#actor.plan()
  }

  #interrupt({ entity, task, hasEnded }: TaskAttempt, reason: string): void {
    if (hasEnded) return
    this.#end(task, reason)
    const next = interrupted(task, entity.now())
    // Delay the retry, because the interruption's cause may persist. Skip the delay if the entity is stopping.
    this.#put(entity, this.#isStopped ? next : { ...next, dueAt: entity.now() + RELOAD_MS })
  }

  #countFailure(entity: StoredEntity, task: StoredTask, failure: Failure, err: unknown): void {
    const declared = this.#actor.definition.task(task.name)
    const next = this.#put(
      entity,
      failed(task, declared.attempts, failure, this.#moment, withCause(failure, err).message),
    )
    this.#report(entity, next, err)
    // Run the `failed` handler immediately, because it needs no task slot.
    if (isExhausted(next, declared.attempts) && !isExhausted(task, declared.attempts))
      this.#exhausted(entity, next, declared)
  }

  #report({ log }: StoredEntity, task: StoredTask, err: unknown): void {
    const { definition, environment } = this.#actor
    const { name, key, failures, lastError: reason } = task
    const declared = definition.tasks.get(name)
    const fields = { task: name, key, failures, reason, ...(err !== undefined && { err }) }
    environment.metrics.taskFailures++
    if (declared === undefined || !isExhausted(task, declared.attempts))
      log.warn(fields, 'task failed; it will be retried')
    else if (declared.failed !== undefined)
      log.warn(fields, 'task has no attempts left; its failed handler runs until it succeeds')
    else log.error(fields, 'task has no attempts left; retry or drop it with troupe work')
  }

  #put(entity: StoredEntity, task: StoredTask): StoredTask {
    entity.record.tasks?.put(task)
    entity.changed()
    return task
  }

  /** Ends a task's attempt. None of its commits is applied from now on. */
  #end(task: StoredTask, reason: string): void {
    const attempt = this.#attempts.get(task)
    if (attempt === undefined) return
    this.#attempts.delete(task)
    attempt.end(reason)
    if (this.#committing === attempt) attempt.entity.running?.interrupt(reason)
    if (attempt.pending === 0) return
    const { refusal } = attempt
    for (const commit of this.#commits) if (commit.attempt === attempt) commit.reject(refusal)
    this.#commits = this.#commits.filter((commit) => commit.attempt !== attempt)
  }

  #askForTurn(): void {
    if (this.#hasTurn || this.#commits.length === 0) return
    this.#hasTurn = true
    runOutsideAsyncContext(() => tellIgnoringCapacity(this.#actor.self, COMMIT))
  }

  /** Waits until the commit can run. Its task attempt may end meanwhile. */
  async #prepare({ attempt, arrivedAt }: Commit): Promise<void> {
    const { timers } = this.#actor.environment
    const { entity } = attempt
    if (entity.isSaturated) await entity.durable()
    if (entity.record.freshAt <= arrivedAt && !(await this.#actor.runReminders(entity, arrivedAt)))
      this.#interrupt(attempt, 'the node is leaving')
    while (timers.mustYield() && !timers.isStopped) await timers.yield()
  }

  async #apply(commit: Commit): Promise<void> {
    const { attempt } = commit
    const { entity, task } = attempt
    this.#commits.shift()
    this.#committing = attempt
    const settle = await runCommit(commit)
    this.#committing = undefined
    const tasks = entity.record.tasks as Tasks
    // Set `committedAt` before applying the change, so that one write stores both.
    tasks.lane(task.name).committedAt = entity.now()
    const applied = settle()
    attempt.pending--
    if (applied.type === 'Ended') {
      this.#interrupt(attempt, applied.reason)
      commit.reject(attempt.refusal)
      return this.#actor.plan()
    }
    const { writes } = tasks
    entity.whenDurable((failure) => {
      if (failure === undefined)
        return applied.type === 'Applied'
          ? commit.resolve(applied.result)
          : commit.reject(applied.error)
      if (failure.type === 'Failure') this.#refused.set(task.callId, failure)
      const isInDoubt = applied.type === 'Applied' && tasks.isInDoubt(writes)
      commit.reject(isInDoubt ? unconfirmed(attempt) : attempt.refusal)
    })
    // If the task's `run` function has already returned, it cannot catch the commit's error, so fail the attempt.
    if (applied.type === 'Threw' && attempt.outcome === 'Returned')
      this.fail(attempt, applied.error)
    if (applied.type === 'Applied' && attempt.isFinal && !attempt.hasEnded) this.#finish(attempt)
    this.#conclude(attempt)
  }
}

/** Creates the error for an unconfirmed commit. CALL_ENDED would wrongly imply that the commit was not applied. */
function unconfirmed({ entity, task }: TaskAttempt): Error {
  const message = `the store did not confirm a commit of task ${task.name} of ${entity.storeId}, which may or may not be applied; the attempt has ended, and the next one starts from the stored state`
  return new TroupeError('OUTCOME_UNKNOWN', message)
}

const COMMIT = { type: 'Commit' } as const
/**
 * A timer is set only for work due within this time. The value exceeds the task lease duration, so that each lease
 * renewal gets a timer.
 */
const SOON_MS = 20_000
const RELOAD_MS = 1_000
/**
 * How long an ended attempt keeps its task slot while its code still runs. During shutdown, `STOP_GRACE_MS` applies
 * instead.
 */
const GRACE_MS = 5_000
